// SPDX-License-Identifier: MIT
#include "proc/survivors.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/fd.hpp"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <set>

namespace klock {
namespace {

constexpr Duration k_poll_of_tails = std::chrono::milliseconds(20);

bool is_tail(const ProcessFacts& process, const ProcessFacts& starter, ino_t own_input) {
  if (process.session != starter.session || is_under_nohup(process, starter) ||
      is_background_job(process, starter))
    return false;
  const std::string input = process.path("fd/0");
  if (const ino_t pipe = pipe_at(input); pipe == 0 || pipe == own_input) return false;
  const Fd end(open(input.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  pollfd hung_up{end.get(), 0, 0};
  return poll(&hung_up, 1, 0) > 0;
}

}  // namespace

std::vector<ProcessFacts> outside_inner_runs(std::vector<ProcessFacts> processes,
                                             bool (*is_unrelated)(pid_t)) {
  std::set<pid_t> inner;
  for (const ProcessFacts& one : processes) {
    if (!is_klock(one) && !is_guard(one) && !is_keeper(one)) continue;
    inner.insert(one.pid);
    if (is_unrelated != nullptr && is_unrelated(is_guard(one) ? one.parent : one.pid)) continue;
    // The real flock(1) has no guard between itself and its command.
    if (is_klock(one) && std::ranges::none_of(all_children(one.pid), is_guard)) continue;
    for (const ProcessFacts& descendant : all_descendants(one.pid)) inner.insert(descendant.pid);
  }
  std::erase_if(processes, [&](const ProcessFacts& one) { return inner.contains(one.pid); });
  return processes;
}

std::vector<ProcessFacts> lasting_processes(const ProcessSearch& search, Duration time) {
  const Instant limit = BootClock::now() + time;
  for (std::set<pid_t> ended;;) {
    const bool is_late = !ended.empty() && BootClock::now() >= limit + k_time_to_end;
    std::vector<ProcessFacts> found = search();
    std::erase_if(found, [&](const ProcessFacts& one) { return ended.contains(one.pid); });
    if (found.empty() || is_late) return found;
    if (auto left = those_that_live_on(found, limit - BootClock::now()); !left.empty()) return left;
    for (const ProcessFacts& one : found) ended.insert(one.pid);
  }
}

void await_tails(const ProcessSearch& search, const ProcessFacts& starter, ino_t own_input, Duration time) {
  for (const Instant limit = BootClock::now() + time; BootClock::now() < limit;) {
    std::vector<ProcessFacts> tails = outside_inner_runs(search());
    std::erase_if(tails, [&](const ProcessFacts& one) { return !is_tail(one, starter, own_input); });
    if (tails.empty()) return;
    those_that_live_on(std::move(tails), k_poll_of_tails);
  }
}

}  // namespace klock
