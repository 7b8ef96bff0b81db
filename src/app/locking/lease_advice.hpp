// SPDX-License-Identifier: MIT
// The texts about a lease in trouble that a run, a batch and the keeper share.
#pragma once

#include "app/context.hpp"
#include "app/warning.hpp"
#include "lease/renewer.hpp"

#include <string>

namespace klock {

inline constexpr char k_reclaimed_text[] =
    "its record was missing from the store and has been restored; klock has found no trace of an exclusive "
    "hold meanwhile";

// Warns that a lease is not renewed while klock is suspended, unless stderr is full. `until` is when the work
// is stopped, or else the lock is lost.
void tell_of_suspension(const Context& context, const std::string& name, Instant until);

// For --on-lost warn. `why` is the description of the loss.
Warning warn_of_ignored_loss(const std::string& why);
// `countdown` says what happens if the lease is not renewed.
Warning warn_of_trouble(const Trouble& trouble, const std::string& countdown);
inline constexpr char k_recovered_text[] = "the lease is renewed again";

// Returns a hint such as "trying again; if that fails, WHAT in 4.9s". `when` is the time at which `what` will
// happen.
std::string describe_countdown(const std::string& what, Instant when);

// Returns advice for a user whose work was stopped by an outage: a longer --ttl, and the outage that a job
// survives with it.
// A hold that `has_joined` another may also have ended because nobody renews that one.
std::string advise_longer_lease(const Settings& settings, bool has_joined);

// The longest outage that a running job survives. From one second on, it is rounded down to whole seconds.
std::chrono::milliseconds survived_outage(const Settings& settings);

}  // namespace klock
