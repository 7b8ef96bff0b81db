// SPDX-License-Identifier: MIT
#include "proc/procfs.hpp"

#include "proc/process_facts.hpp"
#include "util/fd.hpp"
#include "util/files/directory.hpp"
#include "util/files/same_inode.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstdlib>

namespace klock {

const std::string& boot_id() {
  static const std::string id = [] {
    const std::string text = read_small_file("/proc/sys/kernel/random/boot_id", 64);
    return text.substr(0, text.find('\n'));
  }();
  return id;
}

std::string in_proc(pid_t pid, std::string_view file) {
  return "/proc/" + std::to_string(pid) + "/" + std::string(file);
}

std::string link_target(const std::string& link) {
  std::array<char, PATH_MAX> target;
  const ssize_t size = readlink(link.c_str(), target.data(), target.size());
  return {target.data(), size > 0 ? static_cast<std::size_t>(size) : 0};
}

pid_t pid_in_proc() {
  std::array<char, 16> self{};
  return readlink("/proc/self", self.data(), self.size() - 1) > 0 ? to_number<pid_t>(self.data()).value_or(0)
                                                                  : 0;
}

bool is_our_proc() {
  // A sandbox may show /proc and deny all its files. Every process would then stay unknown for ever.
  static const bool is_denied = !Fd(open("/proc/self/stat", O_RDONLY | O_CLOEXEC)) && errno == EACCES;
  return !is_denied && pid_in_proc() == getpid();
}

bool shares_namespace(pid_t pid, const char* kind) {
  const std::string file = std::string("ns/") + kind;
  return is_same_inode("/proc/self/" + file, in_proc(pid, file));
}

bool is_initial_pid_namespace() {
  constexpr ino_t k_initial = 0xEFFFFFFC;  // PROC_PID_INIT_INO
  struct stat info {};
  return stat("/proc/self/ns/pid", &info) == 0 && info.st_ino == k_initial;
}

std::vector<UserRange> mapped_users() {
  std::vector<UserRange> ranges;
  for (const std::string& line : split_at(read_small_file("/proc/self/uid_map", std::size_t{1} << 20), '\n'))
    if (const std::vector<std::string> words = split_at(line, ' '); words.size() == 3)
      ranges.push_back({leading_number<uid_t>(words[0]), leading_number<uid_t>(words[1]),
                        leading_number<uid_t>(words[2])});
  return ranges;
}

pid_t parent_of(pid_t pid) {
  return facts_of(pid).value_or(ProcessFacts{}).parent;
}

std::vector<pid_t> all_processes() {
  std::vector<pid_t> pids;
  const Directory proc = open_directory("/proc");
  if (!proc) return pids;
  while (const dirent* entry = readdir(proc.get()))
    if (entry->d_name[0] >= '1' && entry->d_name[0] <= '9')
      pids.push_back(static_cast<pid_t>(std::strtol(entry->d_name, nullptr, 10)));
  return pids;
}

ProcessTree::ProcessTree() {
  static const bool lists_children = access("/proc/thread-self/children", R_OK) == 0;
  if (lists_children) return;
  for (const pid_t pid : all_processes()) by_parent_[parent_of(pid)].push_back(pid);
}

std::vector<pid_t> ProcessTree::children_of(pid_t parent) {
  if (!by_parent_.empty()) return by_parent_[parent];
  std::vector<pid_t> found;
  const std::string path = "/proc/" + std::to_string(parent) + "/task/";
  const auto add_children_of = [&](const std::string& thread) {
    const Fd list(open((path + thread + "/children").c_str(), O_RDONLY | O_CLOEXEC));
    for (const std::string& word : split_at(read_all(list.get(), std::size_t{1} << 20), ' '))
      found.push_back(leading_number<pid_t>(word));
    return static_cast<bool>(list);
  };
  const std::string main_thread = std::to_string(parent);
  const bool is_shown = add_children_of(main_thread);
  // A process that /proc hides lists no children, but those that /proc shows name it as their parent.
  if (!is_shown && getpgid(parent) >= 0) {  // 0: its group began outside of our pid namespace
    found = all_processes();
    std::erase_if(found, [&](pid_t pid) { return parent_of(pid) != parent; });
  }
  // The directory has two links, and one more for each thread.
  if (struct stat info{}; !is_shown || (stat(path.c_str(), &info) == 0 && info.st_nlink == 3)) return found;
  const Directory threads = open_directory(path);
  while (const dirent* entry = threads ? readdir(threads.get()) : nullptr)
    if (entry->d_name[0] != '.' && entry->d_name != main_thread) add_children_of(entry->d_name);
  return found;
}

pid_t living_thread_of(pid_t pid) {
  char first = 0;
  if (readlink(in_proc(pid, "cwd").c_str(), &first, 1) >= 0 || errno != ENOENT) return pid;
  const Directory threads = open_directory(in_proc(pid, "task"));
  while (const dirent* entry = threads ? readdir(threads.get()) : nullptr)
    if (const auto thread = leading_number<pid_t>(entry->d_name); thread != 0 && thread != pid) return thread;
  return pid;
}

bool any_descriptor(pid_t pid, const std::function<bool(const std::string& path)>& matches) {
  const std::string path = "/proc/" + std::to_string(pid) + "/fd/";
  const Directory listing = open_directory(path);
  if (!listing) return false;
  while (const dirent* entry = readdir(listing.get()))
    if (matches(path + entry->d_name)) return true;
  return false;
}

std::optional<long> open_flags_in(const std::string& info) {
  const auto at = info.find("flags:");
  return at == info.npos ? std::nullopt : std::optional(std::strtol(&info[at + 6], nullptr, 8));
}

bool may_share_cgroup(pid_t pid) {
  const std::string its = read_small_file(in_proc(pid, "cgroup"), 4096);
  return its.empty() || its == read_small_file("/proc/self/cgroup", 4096);
}

ino_t pipe_at(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 && S_ISFIFO(info.st_mode) ? info.st_ino : 0;
}

}  // namespace klock
