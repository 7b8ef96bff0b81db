// SPDX-License-Identifier: MIT
#include "app/locking/lease_advice.hpp"

#include "config/values/duration.hpp"
#include "lease/lease_times.hpp"
#include "output/human_time.hpp"
#include "util/signal_set.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// The shortest outage that the advised ttl must survive. It is enough for a restart of the server, and for a
// failover with the default settings.
constexpr Duration k_usual_outage = std::chrono::seconds(90);

}  // namespace

Warning warn_of_ignored_loss(const std::string& why) {
  return {"the lease is lost: " + why + "; the command keeps running (--on-lost warn)", {}};
}

Warning warn_of_trouble(const Trouble& trouble, const std::string& countdown) {
  if (trouble.deadline == k_never) return {trouble.error.what, "trying again"};
  return {"the lease can't be renewed just now: " + trouble.error.what, countdown};
}

void tell_of_suspension(const Context& context, const std::string& name, Instant until) {
  const Instant now = BootClock::now();
  if (until == k_never || until <= now) return;
  // A full pipe, whose reader is suspended too, must not keep the user from getting a prompt.
  if (wait_ready(STDERR_FILENO, POLLOUT, now, {}) != Ready::descriptor) return;
  const Blocked blocked(only(SIGTTOU));  // the shell may have the terminal back already
  context.tell(
      name, "suspended, so the lease of " + format_duration(context.settings.ttl.value) + " is not renewed",
      "continue within " + human_duration(std::chrono::floor<Milliseconds>(until - now)) + " (fg), or " +
          (context.settings.on_lost.value == OnLost::stop ? "the command is killed" : "the lock is lost"));
}

std::string describe_countdown(const std::string& what, Instant when) {
  const Duration left = std::chrono::floor<std::chrono::milliseconds>(when - BootClock::now());
  return "trying again; if that fails, " + what + " in " + format_duration(std::max(left, Duration::zero()));
}

std::string advise_longer_lease(const Settings& settings, bool has_joined) {
  if (has_joined)
    return "extend the outer hold in time with 'klock renew', or after an outage give both holds a longer "
           "--ttl";
  const Duration ttl = settings.ttl.value;
  // The default kill-after shrinks to fit a short lease, so calculate with the value that it would have under
  // the longer lease.
  const Duration kill_after = std::max<Duration>(settings.kill_after.value, std::chrono::seconds(5));
  const Duration longer = ttl_to_survive(std::max(k_usual_outage, 2 * ttl), kill_after);
  const Duration survived = std::chrono::floor<std::chrono::seconds>(survivable_outage(longer, kill_after));
  return "the lease was " + format_duration(ttl) + ": with --ttl " + format_duration(longer) +
         " a job survives " + format_duration(survived) + " without the store";
}

std::chrono::milliseconds survived_outage(const Settings& settings) {
  const Duration exact = survivable_outage(settings.ttl.value, kill_after_within_lease(settings));
  if (exact < std::chrono::seconds(1)) return std::chrono::floor<std::chrono::milliseconds>(exact);
  return std::chrono::floor<std::chrono::seconds>(exact);
}

}  // namespace klock
