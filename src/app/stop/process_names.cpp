// SPDX-License-Identifier: MIT
#include "app/stop/process_names.hpp"

#include "util/small_file.hpp"

#include <set>

namespace klock {

std::string name_process(pid_t pid) {
  std::string name = read_small_file("/proc/" + std::to_string(pid) + "/comm", 64);
  if (name.ends_with('\n')) name.pop_back();
  return "process " + std::to_string(pid) + (name.empty() ? "" : " (" + name + ")");
}

std::string describe_survivors(const std::vector<ProcessFacts>& processes) {
  constexpr std::size_t k_most_named = 4;
  std::set<pid_t> seen{processes.front().pid};
  std::string others;
  for (const ProcessFacts& one : processes)
    if (seen.insert(one.pid).second && seen.size() <= k_most_named)
      others += (others.empty() ? ", as does " : ", ") + name_process(one.pid);
  if (seen.size() > k_most_named) others += " and " + std::to_string(seen.size() - k_most_named) + " more";
  return name_process(processes.front().pid) + " goes on without the lock" + others;
}

}  // namespace klock
