// SPDX-License-Identifier: MIT
#include "proc/process_facts.hpp"

#include "proc/procfs.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/system_calls.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {

std::string ProcessFacts::path(std::string_view file) const {
  return in_proc(pid, file);
}

std::vector<std::string> ProcessFacts::words() const {
  return split_at(read_small_file(path("cmdline"), std::size_t{1} << 20), '\0');
}

bool ProcessFacts::is_hidden() const {
  char first = 0;
  return readlink(path("exe").c_str(), &first, 1) < 0 && errno == EACCES;
}

std::optional<ProcessFacts> facts_of(pid_t pid) {
  ProcessFacts facts;
  facts.pid = pid;
  const std::string text = read_small_file(facts.path("stat"), 2048);
  // The name may contain anything, parentheses too.
  const std::size_t name_at = text.find('(') + 1;
  const std::size_t name_end = text.rfind(')');
  if (name_end == std::string::npos) return std::nullopt;
  std::vector<std::string_view> rest;
  rest.reserve(50);
  for (std::size_t at = text.find(' ', name_end); at != text.npos; at = text.find(' ', at + 1))
    rest.push_back(std::string_view(text).substr(at + 1));
  if (rest.size() < 32) return std::nullopt;
  // The fields are numbered as in proc(5).
  const auto field = [&](std::size_t number) { return leading_number<std::int64_t>(rest[number - 3]); };
  facts.name = text.substr(name_at, name_end - name_at);
  facts.state = rest[0][0];
  facts.parent = static_cast<pid_t>(field(4));
  facts.threads = field(20);
  facts.only_forked = (field(9) & 0x40) != 0;                      // PF_FORKNOEXEC
  facts.is_exiting = (field(9) & 0x4) != 0 && facts.threads <= 1;  // PF_EXITING
  facts.started = from_kernel(std::chrono::milliseconds(field(22) * 1000 / sysconf(_SC_CLK_TCK)));
  facts.ignored = static_cast<std::uint64_t>(field(33));
  facts.caught = static_cast<std::uint64_t>(field(34));
  if (facts.state == 'Z' && rest.size() >= 50) facts.wait_status = static_cast<int>(field(52));
  return facts;
}

std::vector<ProcessFacts> ancestor_processes() {
  return ancestors_from(getppid());
}

std::vector<ProcessFacts> ancestors_from(pid_t parent) {
  std::vector<ProcessFacts> ancestors;
  if (!is_our_proc()) return ancestors;
  for (auto next = facts_of(parent); next; next = facts_of(next->parent)) {
    // If the supposed parent is younger than its child, the real parent has just ended and another process
    // has got its pid.
    if (!ancestors.empty() && next->started > ancestors.back().started) break;
    ancestors.push_back(*next);
  }
  return ancestors;
}

std::vector<ProcessFacts> child_processes(const ProcessFacts& parent) {
  std::vector<ProcessFacts> children;
  for (const pid_t pid : ProcessTree().children_of(parent.pid))
    if (auto facts = facts_of(pid); facts && facts->parent == parent.pid)
      children.push_back(*std::move(facts));
  return children;
}

std::vector<ProcessFacts> all_children(pid_t parent) {
  std::vector<ProcessFacts> children;
  if (!is_our_proc()) return children;
  for (const pid_t pid : ProcessTree().children_of(parent))
    children.push_back(facts_of(pid).value_or(ProcessFacts{.pid = pid, .parent = parent, .name = {}}));
  return children;
}

std::vector<ProcessFacts> all_descendants(pid_t ancestor) {
  std::vector<ProcessFacts> found = all_children(ancestor);
  for (std::size_t i = 0; i < found.size(); ++i)  // NOLINT(modernize-loop-convert): the list grows
    for (ProcessFacts& child : all_children(found[i].pid)) found.push_back(std::move(child));
  return found;
}

bool is_same_process(const ProcessFacts& one, const ProcessFacts& other) {
  return one.pid == other.pid && (one.state == 0 || other.state == 0 || one.started == other.started);
}

bool is_one_of(const std::vector<ProcessFacts>& processes, const ProcessFacts& process) {
  return std::ranges::any_of(processes,
                             [&](const ProcessFacts& one) { return is_same_process(one, process); });
}

bool has_ended(const ProcessFacts& process) {
  const auto now = facts_of(process.pid);
  // hidepid may hide even our own zombies.
  if (!now) return (kill(process.pid, 0) != 0 && errno == ESRCH) || is_our_zombie(process.pid);
  // A process whose main thread has ended looks like a zombie, but is alive while its other threads run.
  return !is_same_process(process, *now) || ((now->state == 'Z' || now->state == 'X') && now->threads <= 1);
}

std::vector<ProcessFacts> those_that_live_on(std::vector<ProcessFacts> processes, Duration time) {
  const Instant limit = BootClock::now() + time;
  for (;; sleep_until(BootClock::now() + std::chrono::milliseconds(2), {})) {
    std::erase_if(processes, has_ended);
    if (processes.empty() || BootClock::now() >= limit) return processes;
  }
}

}  // namespace klock
