// SPDX-License-Identifier: MIT
#include "store/local/directory/cross_user_directory.hpp"

#include "store/local/directory/file_system.hpp"
#include "util/files/change_owner.hpp"
#include "util/files/directory.hpp"
#include "util/files/may_access.hpp"
#include "util/files/same_inode.hpp"
#include "util/files/umask.hpp"
#include "util/random.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

namespace klock {
namespace {

constexpr mode_t k_cross_user_directory_mode = 01777;
constexpr mode_t k_cross_user_file_mode = 0444;
constexpr int k_read_only = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK;
constexpr int k_open_tries = 100;  // others may create and remove the same name meanwhile

// Gives the file to root, with `mode`. Best effort, as root in a container may lack the right.
void take_over(const Fd& fd, const struct stat& info, mode_t mode) {
  if (info.st_uid == 0 && (info.st_mode & 07777) == mode) return;
  if (info.st_uid == 0 || change_owner(fd.get(), 0, 0)) fchmod(fd.get(), mode);
}

Fd not_opened(int code) {
  errno = code;
  return {};
}

// For root only: opens an empty regular file and makes root its owner, or clears away anything else that has
// this name. The errno ENOENT tells the caller to try again.
Fd open_and_take_over(int parent, const std::string& name) {
  struct stat there {};
  if (fstatat(parent, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) != 0) return {};
  // A hard link may lead to any file of the system.
  if (S_ISREG(there.st_mode) && there.st_size == 0 && there.st_nlink <= 1) {
    Fd file(openat(parent, name.c_str(), k_read_only));
    // EWOULDBLOCK means that the owner blocks the file with a lease of fcntl(2); such a file is cleared away.
    if (!file && errno != EWOULDBLOCK) return {};
    if (file) {
      struct stat info {};
      if (fstat(file.get(), &info) != 0 || !is_same_inode(info, there)) return not_opened(ENOENT);
      take_over(file, info, k_cross_user_file_mode);
      return file;
    }
  }
  return not_opened(clear_away(parent, name, there) || errno == ENOENT ? ENOENT : EEXIST);
}

Fd open_regular(int parent, const std::string& name) {
  Fd file(openat(parent, name.c_str(), k_read_only));
  if (!file) return not_opened(errno == ELOOP || errno == ENXIO || errno == EACCES ? EEXIST : errno);
  struct stat info {};
  if (fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode)) return not_opened(EEXIST);
  return file;
}

}  // namespace

bool clear_away(int parent, const std::string& name, const struct stat& info) {
  const bool has_content = S_ISDIR(info.st_mode) || (S_ISREG(info.st_mode) && info.st_size > 0);
  if (!has_content) return unlinkat(parent, name.c_str(), 0) == 0;
  const std::string aside =
      name.substr(0, name.rfind('/') + 1) + ".not-klocks-" + std::to_string(random_below(UINT64_MAX));
  return renameat(parent, name.c_str(), parent, aside.c_str()) == 0;
}

Fd open_cross_user_directory(int parent, const std::string& name, Want want) {
  const bool as_root = want == Want::make && geteuid() == 0;
  for (int i = 0; i < k_open_tries; ++i) {
    Fd directory(openat(parent, name.c_str(), k_read_only | O_DIRECTORY));
    // The files can be opened by name even if the directory cannot be listed.
    if (!directory && errno == EACCES)
      directory.reset(openat(parent, name.c_str(), O_PATH | O_CLOEXEC | O_NOFOLLOW | O_DIRECTORY));
    struct stat info {};
    if (directory && as_root && fstat(directory.get(), &info) == 0)
      take_over(directory, info, k_cross_user_directory_mode);
    if (directory || want == Want::existing) return directory;
    if (errno == ENOENT) {
      const auto make = [&] { return mkdirat(parent, name.c_str(), k_cross_user_directory_mode); };
      if (without_umask(make) != 0 && errno != EEXIST) break;
    } else if (!as_root || errno != ENOTDIR) {
      break;
    } else if (fstatat(parent, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISDIR(info.st_mode)) {
      clear_away(parent, name, info);
    }
  }
  return {};
}

Fd open_cross_user_file(int parent, const std::string& name, Want want) {
  if (want == Want::existing) return open_regular(parent, name);
  for (int i = 0; i < k_open_tries; ++i) {
    // O_CREAT alone is refused on another user's file, even to root (fs.protected_regular).
    Fd file(without_umask([&] {
      return openat(parent, name.c_str(), k_read_only | O_CREAT | O_EXCL, k_cross_user_file_mode);
    }));
    if (file || errno != EEXIST) return file;
    file = geteuid() == 0 ? open_and_take_over(parent, name) : open_regular(parent, name);
    if (file || errno != ENOENT) return file;
  }
  return {};
}

bool leads_to(int parent, const std::string& name, const Fd& file) {
  struct stat there {};
  struct stat ours {};
  return fstatat(parent, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0 && fstat(file.get(), &ours) == 0 &&
         is_same_inode(there, ours);
}

std::vector<std::string> names_in(const Fd& directory, std::size_t most) {
  std::vector<std::string> names;
  if (!directory) return names;
  Fd own(openat(directory.get(), ".", k_read_only | O_DIRECTORY));
  const Directory entries(own ? fdopendir(own.get()) : nullptr);
  if (!entries) return names;
  own.release();
  for (const dirent* entry = nullptr; names.size() < most && (entry = readdir(entries.get())) != nullptr;)
    if (entry->d_name[0] != '.') names.emplace_back(entry->d_name);
  return names;
}

Finding examine_cross_user_directory(const std::string& path) {
  // Test flock(2) with an invalid descriptor: if the call is available, it fails with EBADF.
  if (flock(-1, LOCK_UN) != 0 && errno != EBADF)
    return {Severity::danger, "kernel locks",
            std::string("cannot call flock(2): ") + std::strerror(errno) + ": no lock can be taken",
            "allow it, or choose a directory with --url local:/DIR"};
  const std::string parent = path.substr(0, path.rfind('/'));
  struct stat info {};
  const bool exists = lstat(path.c_str(), &info) == 0;
  const bool root = geteuid() == 0;
  std::string fault;
  if (!exists) {
    if (!may_access(parent, W_OK | X_OK) && !(root && errno == ENOENT))
      fault = "cannot be created: " + std::string(std::strerror(errno));
  } else if (!S_ISDIR(info.st_mode)) {
    if (!root) fault = "is not a directory";
  } else if (!may_access(path, R_OK | W_OK | X_OK)) {
    fault = "cannot be used: " + std::string(std::strerror(errno));
  } else if (!root && (info.st_mode & S_IRWXO) != S_IRWXO) {
    fault = "is not accessible to them";
  }
  if (fault.empty()) return {Severity::ok, "other users", "excluded through " + path};
  std::string remedy = "as root, run any job with klock once";
  // install(1) would follow a symbolic link, and open its target to everybody.
  if (!exists || S_ISDIR(info.st_mode)) remedy += ", or: install -d -o root -m 1777 " + path;
  if (is_read_only(exists ? path : parent)) remedy = k_make_writable;
  return {Severity::warning, "other users", "other users are not excluded, as " + path + " " + fault, remedy};
}

}  // namespace klock
