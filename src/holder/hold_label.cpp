// SPDX-License-Identifier: MIT
#include "holder/hold_label.hpp"

#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"
#include "util/backoff.hpp"
#include "util/files/file_limit.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/text/join.hpp"
#include "util/text/split.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string>

namespace klock {
namespace {

constexpr char k_shown_variables[] = "klock-variables";
constexpr std::size_t k_largest_environment = std::size_t{4} << 20;

constexpr char k_shown_ids[] = "KLOCK_IDS";

std::string name_for_command(pid_t guard) {
  return k_shown_variables + ('-' + std::to_string(guard));
}

void write_variables(Fd& file, const std::vector<std::string>& variables) {
  const std::string text = join(variables, std::string_view("\0", 1));
  const NoFileLimitSignal quiet;
  if (file && (pwrite(file.get(), text.data(), text.size(), 0) != std::ssize(text) ||
               ftruncate(file.get(), std::ssize(text)) != 0))
    file.reset();
}

std::string label_name(std::string_view id) {
  return "klock-hold-" + std::string(id);
}

// The name of the memory file at `path`, an entry of /proc/PID/fd; "" for any other file.
std::string memory_file_name(const std::string& path) {
  constexpr std::string_view k_start = "/memfd:";
  std::array<char, 128> buffer{};
  if (readlink(path.c_str(), buffer.data(), buffer.size() - 1) <= 0) return {};
  const std::string_view target(buffer.data());
  if (!target.starts_with(k_start)) return {};
  return std::string(target.substr(0, target.find(' ')).substr(k_start.size()));  // without "(deleted)"
}

// Returns the path in /proc of the process's memory file `name`, or "" if the process has no such file.
std::string find_memory_file(pid_t pid, const std::string& name) {
  std::string found;
  any_descriptor(pid, [&](const std::string& path) {
    if (memory_file_name(path) == name) found = path;
    return !found.empty();
  });
  return found;
}

// Returns the values of `variable` in an environment file, in reverse order, each followed by a space.
std::string values_in(const std::string& environment_path, std::string_view variable) {
  const std::string start = std::string(variable) + "=";
  std::string values;
  for (const std::string& entry : split_at(read_small_file(environment_path, k_largest_environment), '\0'))
    if (entry.starts_with(start)) values.insert(0, entry.substr(start.size()) + " ");
  return values;
}

}  // namespace

Fd label_hold(std::string_view id) {
  return Fd(memfd_create(label_name(id).c_str(), MFD_CLOEXEC));
}

bool has_hold_label(pid_t pid, std::string_view id) {
  return !find_memory_file(pid, label_name(id)).empty();
}

bool await_end_of_label(pid_t pid, std::string_view id, Instant limit, int pidfd) {
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(20));
       has_hold_label(pid, id);) {
    if (BootClock::now() >= limit) return false;
    sleep_until(BootClock::now() + pauses.next(), Interrupt{pidfd});
  }
  return true;
}

std::vector<pid_t> all_keepers() {
  std::vector<pid_t> keepers = all_processes();
  std::erase_if(keepers,
                [](pid_t pid) { return facts_of(pid).value_or(ProcessFacts{}).name != k_keeper_name; });
  return keepers;
}

std::set<std::string> kept_holds() {
  const std::string start = label_name({});
  std::set<std::string> ids;
  const auto add = [&](const std::string& path) {
    const std::string name = memory_file_name(path);
    return name.starts_with(start) && ids.insert(name.substr(start.size())).second;
  };
  for (const pid_t keeper : all_keepers()) any_descriptor(keeper, add);
  return ids;
}

bool is_under_hold(const std::string& environment, std::string_view id) {
  if (environment.find("KLOCK_TOKEN=" + std::string(id)) != std::string::npos) return true;
  const std::size_t held = environment.find("KLOCK_HELD=");
  if (held == std::string::npos) return false;
  const std::size_t end = environment.find('\0', held);
  return environment.substr(held, end - held).find(id) != std::string::npos;
}

bool runs_under_hold(pid_t pid, std::string_view id) {
  return is_under_hold(read_small_file(in_proc(pid, "environ"), k_largest_environment), id);
}

Fd show_variables(const std::vector<std::string>& variables) {
  Fd file(memfd_create(k_shown_variables, MFD_CLOEXEC));
  write_variables(file, variables);
  return file;
}

void show_variables_of_command(Fd& file, pid_t guard, std::vector<std::string> variables,
                               const std::vector<std::string>& ids) {
  if (!file) file.reset(memfd_create(name_for_command(guard).c_str(), MFD_CLOEXEC));
  variables.push_back(k_shown_ids + ('=' + join(ids, " ")));
  write_variables(file, variables);
}

bool is_beside_hold(const ProcessFacts& guard, std::string_view id) {
  const std::string ids = shown_below(guard, k_shown_ids);
  return !ids.empty() && ids.find(id) == std::string::npos;
}

std::string shown_below(const ProcessFacts& guard, std::string_view variable) {
  return shown_values(guard.parent, variable) +
         values_in(find_memory_file(guard.parent, name_for_command(guard.pid)), variable);
}

std::string shown_values(pid_t pid, std::string_view variable) {
  return values_in(find_memory_file(pid, k_shown_variables), variable);
}

std::string value_in_environment(pid_t pid, std::string_view variable) {
  const std::string value = values_in(in_proc(pid, "environ"), variable);
  return value.substr(0, value.rfind(' '));
}

std::string values_among_ancestors(std::string_view variable) {
  std::string values;
  // A guard's environment is that of its klock process, which is the next ancestor. So for a guard, read the
  // variables that its klock process has published instead.
  for (const ProcessFacts& ancestor : ancestor_processes())
    values.insert(0, ancestor.name == k_guard_name ? shown_below(ancestor, variable)
                                                   : values_in(ancestor.path("environ"), variable));
  return values;
}

}  // namespace klock
