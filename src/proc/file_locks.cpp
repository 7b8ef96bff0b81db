// SPDX-License-Identifier: MIT
#include "proc/file_locks.hpp"

#include "proc/mounts.hpp"
#include "proc/procfs.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <set>

namespace klock {
namespace {

constexpr std::size_t k_largest_listing = std::size_t{64} << 20;
constexpr std::size_t k_most_listings = 4;
constexpr int k_low_descriptors = 1024;
constexpr Duration k_quick_search_time = std::chrono::milliseconds(100);

// A `pid` of 0 is this process.
std::string descriptor_path(pid_t pid, const char* directory, int fd) {
  const std::string file = directory + ("/" + std::to_string(fd));
  return pid == 0 ? "/proc/self/" + file : in_proc(pid, file);
}

std::string descriptor_info(pid_t pid, int fd) {
  return read_small_file(descriptor_path(pid, "fdinfo", fd), k_largest_listing);
}

bool shows_byte(const std::string& info, off_t byte) {
  return info.find(" " + std::to_string(byte) + " ") != std::string::npos;
}

// Uses only cached attributes: the descriptor may be for a file on a network server that is down.
bool may_lead_to(const std::string& link, ino_t inode) {
  struct statx info {};
  if (statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &info) != 0) return errno != ENOENT;
  return info.stx_ino == inode;
}

}  // namespace

// A line is "1: FLOCK ADVISORY WRITE 4711 00:1a:5 0 EOF"; a waiter's has "->" after the number.
std::vector<FileLock> parse_file_locks(std::string_view text) {
  std::vector<FileLock> locks;
  // Most lines of a busy host are byte locks, which are not worth splitting.
  for (std::size_t at = text.find("FLOCK"); at != text.npos; at = text.find("FLOCK", text.find('\n', at))) {
    const std::size_t start = text.rfind('\n', at) + 1;
    const std::vector<std::string> words = split_at(text.substr(start, text.find('\n', at) - start), ' ');
    const auto kind = std::find(words.begin(), words.end(), "FLOCK");
    if (kind == words.begin() || words.end() - kind < 5) continue;
    locks.push_back({kind[4], leading_number<pid_t>(kind[3]), kind[2] == "READ", kind[-1] == "->"});
  }
  return locks;
}

std::string file_identity(const std::string& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return {};
  const auto mount = mount_of(path);  // /proc lists locks with the device of the mount
  const dev_t device = mount ? mount->device : info.st_dev;
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%02x:%02x:", major(device), minor(device));
  return text.data() + std::to_string(info.st_ino);
}

dev_t device_of(const std::string& path) {
  struct statx info {};
  if (statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, 0, &info) != 0) return 0;
  return makedev(info.stx_dev_major, info.stx_dev_minor);
}

std::optional<std::vector<FileLock>> locks_on(const std::string& file) {
  const Fd list(file.empty() ? -1 : open("/proc/locks", O_RDONLY | O_CLOEXEC));
  if (!list) return std::nullopt;
  std::vector<FileLock> locks = parse_file_locks(read_all(list.get(), k_largest_listing));
  std::erase_if(locks, [&](const FileLock& lock) { return lock.file != file; });
  return locks;
}

std::optional<FileLock> lock_of_descriptor(pid_t pid, int fd) {
  std::vector<FileLock> locks = parse_file_locks(descriptor_info(pid, fd));
  if (locks.empty()) return std::nullopt;
  locks.front().device = device_of(descriptor_path(pid, "fd", fd));
  return std::move(locks.front());
}

bool is_descriptor_shown(int fd) {
  return !descriptor_info(0, fd).empty();
}

bool is_unlocked_with_byte(const FileLockUser& user, off_t byte) {
  const std::string text = user.pid != 0 ? descriptor_info(user.pid, user.fd) : "";
  return shows_byte(text, byte) && parse_file_locks(text).empty();
}

bool has_byte_lock(const FileLockUser& user, off_t byte) {
  return shows_byte(descriptor_info(user.pid, user.fd), byte);
}

bool has_byte_lock_from(int fd, off_t first) {
  return std::ranges::any_of(split_at(descriptor_info(0, fd), '\n'), [first](const std::string& line) {
    const std::vector<std::string> words = split_at(line, ' ');
    return line.starts_with("lock:") && words.size() > 2 &&
           leading_number<off_t>(words[words.size() - 2]) >= first;
  });
}

std::vector<FileLock> locks_of_process(pid_t pid) {
  std::vector<FileLock> locks;
  any_descriptor(pid, [&](const std::string& link) {
    if (link.ends_with('.')) return false;
    if (auto lock = lock_of_descriptor(pid, number_after<int>(link, "/"))) locks.push_back(*std::move(lock));
    return false;
  });
  return locks;
}

std::vector<FileLockUser> users_of(const std::string& file, pid_t pid, Descriptors which) {
  const auto inode = number_after<ino_t>(file, ":");
  std::vector<FileLockUser> users;
  any_descriptor(pid, [&](const std::string& link) {
    const int fd = number_after<int>(link, "/");
    if (which == Descriptors::low && fd >= k_low_descriptors) return true;  // /proc lists them in order
    if (!may_lead_to(link, inode)) return false;
    if (auto lock = lock_of_descriptor(pid, fd); lock && lock->file == file)
      users.push_back({pid, fd, *std::move(lock)});
    return false;
  });
  return users;
}

std::vector<FileLockUser> users_of(const std::string& file, Descriptors which, int likely_fd) {
  std::vector<FileLockUser> users;
  if (file.empty() || !is_our_proc()) return users;
  const auto inode = number_after<ino_t>(file, ":");
  const Instant hurry_at = which == Descriptors::low ? BootClock::now() + k_quick_search_time : k_never;
  const auto visit = [&](pid_t pid) {
    if (BootClock::now() < hurry_at)
      for (FileLockUser& user : users_of(file, living_thread_of(pid), which))
        users.push_back(std::move(user));
    else if (may_lead_to(descriptor_path(pid, "fd", likely_fd), inode))
      if (auto lock = lock_of_descriptor(pid, likely_fd); lock && lock->file == file)
        users.push_back({pid, likely_fd, *std::move(lock)});
  };
  // A user may fork and end before we reach it, so a search without a result goes on with the new processes.
  std::set<pid_t> seen{getpid()};
  for (std::size_t pass = 0, known = 0; pass < k_most_listings && users.empty() && known < seen.size();
       ++pass) {
    known = seen.size();
    for (const pid_t pid : all_processes())
      if (seen.insert(pid).second) visit(pid);
  }
  return users;
}

}  // namespace klock
