// SPDX-License-Identifier: MIT
// The directory of the lock files: where it is, whether it can be trusted, and how keys map to file names.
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

// The object is immutable, and so safe to use from several threads.
class LockDirectory {
 public:
  // An empty `chosen` means this user's default directory (see local_store.hpp), which must belong to this
  // user alone. Its path depends on the rights in /run/lock, so the constructor checks those. `cross_user` is
  // the directory in which our locks exclude those of other lock directories (cross_user_lock.hpp); if it is
  // empty, they do not.
  explicit LockDirectory(const std::string& chosen, std::string cross_user = {});

  const std::string& path() const { return path_; }
  const std::string& cross_user() const { return cross_user_; }
  bool is_default() const { return ours_alone_; }
  std::string parent() const;
  std::string file_path(const std::string& key) const;
  Access access() const;  // the mode and owner for a new lock file

  // Call it before locking. Creates the directory if needed, and refuses one that cannot be trusted: see
  // check_file_system(); a default directory must also be ours, and not writable by others. Errors: refused,
  // system.
  Status prepare() const;

  // Call it before reading. Like prepare(), but creates nothing, and returns false if the directory is
  // missing.
  Result<bool> check() const;

  // Checks that we may write the lock file of `key`, or create it and the directory. Creates nothing. Errors:
  // refused, system.
  Status check_writable(const std::string& key) const;

  // For a directory that does not exist yet: checks the file system of its parent. Errors: refused.
  Status check_parent() const;

  // The advice for the user if a default directory cannot be created; empty: there is no special advice.
  std::string advice_to_create() const;

  // `error` concerns this directory or a file in it. For a default directory, see unusable_default_store().
  Unexpected<Error> unusable(Error error) const;

 private:
  Result<bool> check_present() const;
  Status create() const;
  Unexpected<Error> cannot_create(int code) const;
  Status check_owner() const;

  std::string path_;
  std::string cross_user_;
  bool ours_alone_ = false;
};

// Whether `chosen` means the default directory of some user: it is empty, or spells out such a directory's
// path, like /run/lock/klock-1000.
bool is_default_directory(const std::string& chosen);

// Whether a user other than root has a default directory below /run/lock.
bool has_directory_of_other_user();

// The file name of a lock is one path component of at most 255 bytes. A byte that is not a letter, a
// digit or one of "_-+@=:." becomes %XX, and so does a leading dot. A name that would be too long is cut, and
// gets "~" and a digest of the whole key. Every name ends in ".lock".
std::string lock_file_name(std::string_view key);

// The key that a file name encodes. Returns nullopt if the name is not a lock file's, or was shortened; only
// the records inside a file with a shortened name have its key.
std::optional<std::string> lock_file_key(std::string_view file_name);

bool is_lock_file_name(std::string_view file_name);

// Makes the error "<doing> <path>: <strerror(code)>". Its kind is `refused` if the cause is permissions, a
// read-only file system, or a symbolic link or directory in place of a file, and `system` otherwise.
Unexpected<Error> path_failure(const char* doing, const std::string& path, int code);

}  // namespace klock
