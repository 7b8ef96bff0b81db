// SPDX-License-Identifier: MIT
// `klock list`: shows the locks that are held or waited for, one in each line.
#include "app/context.hpp"
#include "app/jobs/lock_pattern.hpp"
#include "commands/commands.hpp"
#include "output/display_width.hpp"
#include "output/escape.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/text/unicode.hpp"

#include <unistd.h>

namespace klock {
namespace {

// With --names, a name is cut after this many bytes. Only other programs write longer names.
constexpr std::size_t k_longest_shown = 800;

// Keeps only holds that have lasted for at least `age`, and only locks that have such holds. Cooldowns are
// always dropped. Returns how many holds were dropped because their age is unknown.
std::size_t keep_older(std::vector<LockState>& states, Duration age) {
  std::size_t unknown = 0;
  for (LockState& state : states)
    std::erase_if(state.holders, [&](const Holder& holder) {
      if (holder.cooldown) return true;
      if (!holder.held) ++unknown;
      return !holder.held || *holder.held < age;
    });
  std::erase_if(states, [](const LockState& state) { return state.holders.empty(); });
  return unknown;
}

// Says how many holds of unknown age were left out, but only if stderr is a terminal or with -v: a script
// wants just the holds that are known to be old.
void tell_unknown(const Context& context, std::size_t count) {
  if (count == 0 || (!context.say.verbose() && isatty(STDERR_FILENO) == 0)) return;
  const std::string holds = count == 1 ? "1 hold" : std::to_string(count) + " holds";
  context.tell("list", holds + " of unknown age left out", "see them with " + context.command("list"));
}

}  // namespace

int list(const ListRequest& request) {
  const auto context = open_context(request.flags, "list");
  if (!context) return report_failure(request.flags, "list", context.error());
  allow_stale_reads(*context, "list");
  auto states = list_matching(*context, request.pattern);
  if (!states) return context->fail("list", states.error());
  if (request.older_than) tell_unknown(*context, keep_older(*states, *request.older_than));
  if (states->empty() && !request.json && !request.names_only)
    tell_nothing_found(*context, request.pattern,
                       request.older_than        ? "no locks have been held for that long"
                       : request.pattern.empty() ? "no locks are held"
                                                 : "no locks of this name are held");
  std::string text;
  if (request.names_only)
    for (const LockState& state : *states)
      text += terminal_safe(first_bytes(state.lock.name, k_longest_shown)) + "\n";
  else
    text = request.json ? status_json(*states, context->store->url())
                        : list_text(*states, width_if_terminal(STDOUT_FILENO));
  if (const auto written = write_stdout(text); !written)
    return report_failure(context->say, "list", {}, written.error());
  return k_exit_ok;
}

}  // namespace klock
