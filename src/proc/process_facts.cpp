// SPDX-License-Identifier: MIT
#include "proc/process_facts.hpp"

#include "proc/procfs.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/system_calls.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>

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

Presence read_facts(pid_t pid, ProcessFacts& facts) {
  const Fd file(open(in_proc(pid, "stat").c_str(), O_RDONLY | O_CLOEXEC));
  std::array<char, 2048> buffer;
  const ssize_t size = file ? TEMP_FAILURE_RETRY(read(file.get(), buffer.data(), buffer.size())) : -1;
  // With hidepid=1 a hidden process gives EPERM, and with hidepid=2 ENOENT.
  if (size <= 0)
    return size == 0 || errno == ENOENT || errno == ESRCH || errno == EPERM ? Presence::gone
                                                                            : Presence::unknown;
  const std::string_view text(buffer.data(), static_cast<std::size_t>(size));
  // The name may contain anything, parentheses too.
  const std::size_t name_at = text.find('(') + 1;
  const std::size_t name_end = text.rfind(')');
  if (name_end == std::string::npos) return Presence::unknown;
  std::vector<std::string_view> rest;
  rest.reserve(50);
  for (std::size_t at = text.find(' ', name_end); at != text.npos; at = text.find(' ', at + 1))
    rest.push_back(text.substr(at + 1));
  if (rest.size() < 32) return Presence::unknown;
  // The fields are numbered as in proc(5).
  const auto field = [&](std::size_t number) { return leading_number<std::int64_t>(rest[number - 3]); };
  facts.pid = pid;
  facts.name = text.substr(name_at, name_end - name_at);
  facts.state = rest[0][0];
  facts.parent = static_cast<pid_t>(field(4));
  facts.group = static_cast<pid_t>(field(5));
  facts.session = static_cast<pid_t>(field(6));
  facts.threads = field(20);
  facts.only_forked = (field(9) & 0x40) != 0;                      // PF_FORKNOEXEC
  facts.is_exiting = (field(9) & 0x4) != 0 && facts.threads <= 1;  // PF_EXITING
  facts.started = from_kernel(std::chrono::milliseconds(field(22) * 1000 / sysconf(_SC_CLK_TCK)));
  facts.ignored = static_cast<std::uint64_t>(field(33));
  facts.caught = static_cast<std::uint64_t>(field(34));
  facts.wait_status = facts.is_dead() && rest.size() >= 50 ? static_cast<int>(field(52)) : 0;
  return Presence::there;
}

std::optional<ProcessFacts> facts_of(pid_t pid) {
  ProcessFacts facts;
  if (read_facts(pid, facts) != Presence::there) return std::nullopt;
  return facts;
}

std::optional<Duration> processor_time_of(pid_t pid) {
  clockid_t clock{};
  timespec used{};
  if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0) return std::nullopt;
  return std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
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

std::vector<ProcessFacts> ancestors_below(const ProcessFacts& top) {
  std::vector<ProcessFacts> ancestors;
  if (top.pid == 0 || !is_our_proc()) return ancestors;
  for (pid_t pid = getppid(); pid != top.pid; pid = ancestors.back().parent) {
    auto next = facts_of(pid);
    if (!next || next->started < top.started) return {};
    ancestors.push_back(*std::move(next));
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
  return !is_same_process(process, *now) || now->is_dead();
}

std::vector<ProcessFacts> those_that_live_on(std::vector<ProcessFacts> processes, Duration time) {
  const Instant limit = BootClock::now() + time;
  for (;; sleep_until(BootClock::now() + std::chrono::milliseconds(2), {})) {
    std::erase_if(processes, has_ended);
    if (processes.empty() || BootClock::now() >= limit) return processes;
  }
}

void await_rest(const std::vector<ProcessFacts>& processes, Instant limit) {
  const auto is_running = [](const ProcessFacts& one) {
    const auto now = facts_of(one.pid);
    return now && (now->state == 'R' || now->state == 'D');
  };
  while (BootClock::now() < limit && std::ranges::any_of(processes, is_running))
    sleep_until(BootClock::now() + std::chrono::milliseconds(2), {});
}

}  // namespace klock
