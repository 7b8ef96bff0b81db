// SPDX-License-Identifier: MIT
#pragma once

#include "app/settings_list.hpp"
#include "config/settings.hpp"
#include "holder/hold_environment.hpp"
#include "lease/lock_store.hpp"
#include "output/message.hpp"

#include <memory>
#include <optional>
#include <string>

namespace klock {

// What every subcommand needs first.
struct Context {
  Settings settings;
  Messenger say{0};
  std::unique_ptr<LockStore> store;
  SettingsList settings_list = {};
};

// Resolves the settings and makes the store (which touches nothing yet).
Result<Context> open_context(const RawValues& flags, std::string_view subcommand);

// The local store, with the same event logging as the store of `context`.
std::unique_ptr<LockStore> open_host_store(const Context& context);

// The store that replaces that of `context`. Precondition: local or unlocked.
std::unique_ptr<LockStore> open_fallback_store(const Context& context, Fallback fallback);

// Tells what went wrong and returns its exit status. Mistakes of usage and configuration are told even under
// -q.
int report_failure(const Messenger& say, const std::string& name, const std::string& store,
                   const Error& error);

// The same before there are settings: -q is taken from the flags.
int report_failure(const RawValues& flags, const std::string& name, const Error& error);

// For an empty answer, which may only mean that the wrong store was asked: says `what` and names the store.
// Only if the output goes to a terminal, or with -v.
void tell_nothing_found(const Context& context, const std::string& name, const std::string& what);

// The time a command other than `run` gives the store for one answer.
Instant store_deadline(const Settings& settings);

// The number of --signal. Errors: usage or config, by its origin.
Result<int> stop_signal(const Settings& settings);

// user@host of this process, for orders to others.
std::string who_am_i();

// See Lease::unwritten; nothing is told if `why` is empty, nor a second time. Main thread only.
void tell_unwritten(const Context& context, const std::string& name, const std::string& why);

// Reports that, and any other flaw of a lease that is still usable.
void tell_flaws(const Context& context, const std::string& name, const Lease& lease);

// For subcommands that only show what the store has: a server that may be out of date, such as a replica, is
// read all the same, and the user is told so, once. `subject`: what the message begins with.
void allow_stale_reads(const Context& context, const std::string& subject);

}  // namespace klock
