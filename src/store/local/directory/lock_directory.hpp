// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/directory/access.hpp"
#include "store/local/directory/file_system.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace klock {

// The directory of the lock files. It touches the file system only where a comment says so. Immutable: safe
// from several threads.
class LockDirectory {
 public:
  // `chosen` empty: the default directory of this user (see local_store.hpp); it must belong to us alone.
  // Which one that is depends on the rights in /run/lock, so this looks there.
  // `common`: where its users exclude those of other directories (cross_user_lock.hpp); empty: they do not.
  explicit LockDirectory(const std::string& chosen, std::string cross_user = {});

  const std::string& path() const { return path_; }
  const std::string& cross_user() const { return cross_user_; }
  bool is_default() const { return ours_alone_; }
  std::string parent() const;
  std::string file_path(const std::string& key) const;
  Access access() const;  // to a new lock file

  // Before something is locked: makes the directory if need be, and refuses one that cannot be trusted
  // (see check_file_system(); a default directory that others could write to).
  // Errors: refused, system.
  Status prepare() const;

  // Before something is looked at: false if there is no such directory. Creates nothing. Errors as above.
  Result<bool> check() const;

  // For a directory that is not there yet: looks whether its parent's file system will do. Errors: refused.
  Status check_parent() const;

  // What to do if a default directory cannot be made; empty: there is no special advice.
  std::string advice_to_create() const;

 private:
  Status create() const;
  Status check_owner() const;

  std::string path_;
  std::string cross_user_;
  bool ours_alone_ = false;
};

// Whether `chosen` means the default directory of some user: it is empty, or the path that messages show.
bool is_default_directory(const std::string& chosen);

// The file name of a lock: injective, one path component, at most 255 bytes. A byte that is not a letter, a
// digit or one of "_-+@=:." becomes %XX; a name that would be too long ends in "~" and a digest of the whole
// key instead.
std::string lock_file_name(std::string_view key);

// The key of a file name; nullopt: not a lock file, or shortened (then only the records inside know the key).
std::optional<std::string> lock_file_key(std::string_view file_name);

bool is_lock_file_name(std::string_view file_name);

// "<doing> <path>: <strerror(code)>"; refused when permissions or a read-only file system forbid it, else
// system.
tl::unexpected<Error> path_failure(const char* doing, const std::string& path, int code);

}  // namespace klock
