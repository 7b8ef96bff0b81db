// SPDX-License-Identifier: MIT
#include "util/file_locks.hpp"

#include "util/fd.hpp"
#include "util/number.hpp"
#include "util/procfs.hpp"
#include "util/split.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <cstdio>

namespace klock {
namespace {

constexpr std::size_t k_largest_listing = std::size_t{64} << 20;

std::string descriptor_info(pid_t pid, int fd) {
  const std::string process = pid == 0 ? "self" : std::to_string(pid);
  return read_small_file("/proc/" + process + "/fdinfo/" + std::to_string(fd), k_largest_listing);
}

template <class Number>
Number number_after(std::string_view text, std::string_view mark) {
  const std::size_t at = text.rfind(mark);
  return at == text.npos ? 0 : leading_number<Number>(text.substr(at + mark.size()));
}

// Locks are listed with the device of the mount. On btrfs and overlayfs stat(2) gives another one.
std::optional<dev_t> device_of_mount(int fd) {
  const std::string mount = std::to_string(number_after<int>(descriptor_info(0, fd), "mnt_id:\t")) + " ";
  for (const std::string& line : split_at(read_small_file("/proc/self/mountinfo", k_largest_listing), '\n')) {
    if (!line.starts_with(mount)) continue;
    if (const auto words = split_at(line, ' '); words.size() > 2)
      return makedev(leading_number<unsigned>(words[2]), number_after<unsigned>(words[2], ":"));
  }
  return std::nullopt;
}

}  // namespace

// A line is "1: FLOCK ADVISORY WRITE 4711 00:1a:5 0 EOF"; a waiter's has "->" after the number.
std::vector<FileLock> parse_file_locks(std::string_view text) {
  std::vector<FileLock> locks;
  for (const std::string& line : split_at(text, '\n')) {
    const std::vector<std::string> words = split_at(line, ' ');
    const auto kind = std::find(words.begin(), words.end(), "FLOCK");
    if (kind == words.begin() || words.end() - kind < 5) continue;
    locks.push_back({kind[4], leading_number<pid_t>(kind[3]), kind[2] == "READ", kind[-1] == "->"});
  }
  return locks;
}

std::string file_identity(const std::string& path) {
  const Fd file(open(path.c_str(), O_PATH | O_CLOEXEC));
  struct stat info {};
  if (!file || fstat(file.get(), &info) != 0) return {};
  const dev_t device = device_of_mount(file.get()).value_or(info.st_dev);
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%02x:%02x:", major(device), minor(device));
  return text.data() + std::to_string(info.st_ino);
}

std::vector<FileLock> locks_on(const std::string& file) {
  if (file.empty()) return {};
  std::vector<FileLock> locks = parse_file_locks(read_small_file("/proc/locks", k_largest_listing));
  std::erase_if(locks, [&](const FileLock& lock) { return lock.file != file; });
  return locks;
}

std::optional<FileLock> lock_of_descriptor(pid_t pid, int fd) {
  std::vector<FileLock> locks = parse_file_locks(descriptor_info(pid, fd));
  if (locks.empty()) return std::nullopt;
  return std::move(locks.front());
}

std::vector<FileLockUser> users_of(const std::string& file, pid_t pid) {
  const auto inode = number_after<ino_t>(file, ":");
  std::vector<FileLockUser> users;
  any_descriptor(pid, [&](const std::string& link) {
    // Only cached facts: the server of some other file may be down.
    struct statx info {};
    if (statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &info) == 0 && info.stx_ino != inode)
      return false;
    const int fd = number_after<int>(link, "/");
    if (auto lock = lock_of_descriptor(pid, fd); lock && lock->file == file)
      users.push_back({pid, fd, *std::move(lock)});
    return false;
  });
  return users;
}

std::vector<FileLockUser> users_of(const std::string& file) {
  std::vector<FileLockUser> users;
  if (file.empty() || !is_our_proc()) return users;
  for (const pid_t pid : all_processes())
    if (pid != getpid())
      for (FileLockUser& user : users_of(file, pid)) users.push_back(std::move(user));
  return users;
}

}  // namespace klock
