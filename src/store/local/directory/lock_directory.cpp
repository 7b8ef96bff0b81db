// SPDX-License-Identifier: MIT
#include "store/local/directory/lock_directory.hpp"

#include "proc/procfs.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "util/files/directory.hpp"
#include "util/files/may_access.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"
#include "util/text/percent.hpp"

#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>

namespace klock {
namespace {

constexpr char k_lock_place[] = "/run/lock";
constexpr char k_roots[] = "/run/lock/klock";
// The uid is appended to these two paths. The dot in ".klock-" keeps that directory apart from the lock
// files.
constexpr char k_users[] = "/run/lock/klock-";
constexpr char k_users_in_cross_user[] = "/run/lock/klock.all/.klock-";

// The lock directory under XDG_RUNTIME_DIR. Returns nullopt for root, if the variable is not an absolute
// path, or if it is the login session's /run/user/UID. Cron jobs do not see the session's directory, which
// would let a command run twice, and it is deleted with all its locks when the user logs out.
std::optional<std::string> runtime_directory(uid_t uid) {
  const char* runtime = std::getenv("XDG_RUNTIME_DIR");
  if (uid == 0 || runtime == nullptr || runtime[0] != '/' || runtime == "/run/user/" + std::to_string(uid))
    return std::nullopt;
  // su(1) leaves the variable of the former user's session.
  if (std::string_view(runtime).starts_with("/run/user/") && access(runtime, X_OK) != 0 && errno == EACCES)
    return std::nullopt;
  return std::string(runtime) + "/klock";
}

// Root of a user namespace that shares the host's /run/lock is an ordinary user there. If it made root's
// directory, the host's root would have to refuse that directory.
uid_t user_of_lock_place() {
  struct stat place {};
  if (geteuid() != 0 || stat(k_lock_place, &place) != 0 || place.st_uid == 0) return geteuid();
  for (const UserRange& range : mapped_users())
    if (range.inner == 0) return range.outer;
  return 0;
}

std::string default_directory() {
  if (auto runtime = runtime_directory(geteuid())) return *std::move(runtime);
  const uid_t uid = user_of_lock_place();
  const std::string id = std::to_string(uid);
  const std::string own = uid == 0 ? k_roots : k_users + id;
  // On Fedora and Alpine, users may not write to /run/lock. For a sandboxed service /run/lock is read-only,
  // and so is a directory that the same user has made there from outside the sandbox.
  const bool is_shut_out = !may_access(k_lock_place, W_OK | X_OK) && !may_access(own, W_OK | X_OK) &&
                           may_access(k_cross_user_directory, W_OK | X_OK);
  return is_shut_out ? k_users_in_cross_user + id : own;
}

constexpr std::string_view k_suffix = ".lock";
constexpr std::size_t k_name_max = 255;

std::string encode(std::string_view key) {
  std::string name = percent_encode_except(key, "_-+@=:.");
  if (name.starts_with('.')) name.replace(0, 1, percent_escape('.'));
  return name;
}

}  // namespace

Unexpected<Error> path_failure(const char* doing, const std::string& path, int code) {
  const std::string what = std::string(doing) + " " + path + ": " + std::strerror(code);
  if (code == EROFS && path.starts_with(k_roots)) return failure(ErrorKind::refused, what, k_make_writable);
  const bool refused = code == EACCES || code == EPERM || code == EROFS || code == ELOOP || code == EISDIR;
  return failure(refused ? ErrorKind::refused : ErrorKind::system, what,
                 refused ? "ask its owner, or choose another directory with --url local:/DIR" : "");
}

bool is_default_directory(const std::string& chosen) {
  if (chosen.empty()) return true;
  std::string path = chosen.substr(0, chosen.find_last_not_of('/') + 1);
  // Wherever there is a /run/lock, /var/lock is a link to it.
  if (path.starts_with("/var/lock/")) path.replace(0, 4, "/run");
  const auto is_one_of = [&](std::string_view users) {
    return path.starts_with(users) && to_number<uid_t>(std::string_view(path).substr(users.size()));
  };
  return path == k_roots || path == runtime_directory(geteuid()) || is_one_of(k_users) ||
         is_one_of(k_users_in_cross_user);
}

bool has_directory_of_other_user() {
  for (const std::string_view start : {k_users, k_users_in_cross_user}) {
    const std::string parent(start.substr(0, start.rfind('/') + 1));
    const Directory entries = open_directory(parent);
    for (const dirent* entry = nullptr; entries && (entry = readdir(entries.get())) != nullptr;) {
      const std::string path = parent + entry->d_name;
      if (path.starts_with(start) &&
          to_number<uid_t>(std::string_view(path).substr(start.size())).value_or(0) != 0)
        return true;
    }
  }
  return false;
}

LockDirectory::LockDirectory(const std::string& chosen, std::string cross_user)
    : path_(chosen.empty() ? default_directory() : chosen),
      cross_user_(std::move(cross_user)),
      ours_alone_(chosen.empty()) {
  while (path_.size() > 1 && path_.back() == '/') path_.pop_back();
}

std::string LockDirectory::file_path(const std::string& key) const {
  return path_ + "/" + lock_file_name(key);
}

Access LockDirectory::access() const {
  return ours_alone_ ? Access{} : access_in(path_);
}

Status LockDirectory::prepare() const {
  KLOCK_TRY(exists, check());
  if (exists) return {};
  if (const Status created = create(); !created) return unusable(created.error());
  KLOCK_TRY(made, check());
  if (!made) return unusable(path_failure("cannot use the lock directory", path_, ENOENT).error);
  return {};
}

Unexpected<Error> LockDirectory::unusable(Error error) const {
  return is_default() ? unusable_default_store(std::move(error)) : Unexpected(std::move(error));
}

Result<bool> LockDirectory::check() const {
  const auto exists = check_present();
  if (!exists) return unusable(exists.error());
  return *exists;
}

Result<bool> LockDirectory::check_present() const {
  struct statfs info {};
  if (statfs(path_.c_str(), &info) != 0) {
    if (errno == ENOENT) return false;
    return path_failure("cannot use the lock directory", path_, errno);
  }
  KLOCK_CHECK(check_file_system(path_, static_cast<std::uint32_t>(info.f_type), is_default()));
  if (ours_alone_) KLOCK_CHECK(check_owner());
  return true;
}

Status LockDirectory::check_writable(const std::string& key) const {
  KLOCK_TRY(exists, check());
  if (!exists) {
    if (const Status parent = check_parent(); !parent) return unusable(parent.error());
    // create() makes the parent of a default directory too.
    if (may_access(parent(), W_OK | X_OK) || (errno == ENOENT && ours_alone_ && geteuid() == 0)) return {};
    return unusable(cannot_create(errno).error);
  }
  const std::string file = file_path(key);
  if (may_access(file, R_OK | W_OK) || (errno == ENOENT && may_access(path_, W_OK | X_OK))) return {};
  return unusable(path_failure("cannot open", file, errno).error);
}

std::string LockDirectory::parent() const {
  return path_.substr(0, std::max<std::size_t>(path_.rfind('/'), 1));
}

Status LockDirectory::check_parent() const {
  struct statfs info {};
  if (statfs(parent().c_str(), &info) != 0) return {};  // creating the directory will report the error
  return check_file_system(parent(), static_cast<std::uint32_t>(info.f_type), is_default());
}

std::string LockDirectory::advice_to_create() const {
  if (!ours_alone_) return {};
  if (path_.starts_with(k_roots) && is_read_only(parent())) return k_make_writable;
  if (!path_.starts_with(k_users)) return {};
  return std::string("as root: install -d -m 1777 ") + k_cross_user_directory + "; or " + k_choose_another;
}

Status LockDirectory::create() const {
  KLOCK_CHECK(check_parent());
  if (ours_alone_) make_directory(parent(), 0755);  // a minimal container has no /run/lock
  if (make_directory(path_, ours_alone_ ? 0700 : mode_of_directory_in(parent()))) return {};
  return cannot_create(errno);
}

Unexpected<Error> LockDirectory::cannot_create(int code) const {
  auto failed = path_failure("cannot create the lock directory", path_, code);
  if (const auto advice = advice_to_create(); !advice.empty()) failed.error.hint = advice;
  return failed;
}

Status LockDirectory::check_owner() const {
  struct stat info {};
  if (lstat(path_.c_str(), &info) != 0) return path_failure("cannot use the lock directory", path_, errno);
  const char* fault = nullptr;
  if (!S_ISDIR(info.st_mode))
    fault = " is not a directory";
  else if (info.st_uid != geteuid())
    fault = " belongs to another user";
  else if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0)
    fault = " can be written to by others";
  if (fault != nullptr) return failure(ErrorKind::refused, path_ + fault, k_choose_another);
  return {};
}

std::string lock_file_name(std::string_view key) {
  constexpr std::size_t k_digest = 33;
  std::string name = encode(key);
  if (name.size() + k_suffix.size() > k_name_max) {
    name.resize(k_name_max - k_suffix.size() - k_digest);
    name += '~' + fnv_pair_hex(key);
  }
  return name.append(k_suffix);
}

bool is_lock_file_name(std::string_view file_name) {
  return file_name.size() > k_suffix.size() &&
         file_name.substr(file_name.size() - k_suffix.size()) == k_suffix;
}

std::optional<std::string> lock_file_key(std::string_view file_name) {
  if (!is_lock_file_name(file_name)) return std::nullopt;
  const std::string_view text = file_name.substr(0, file_name.size() - k_suffix.size());
  auto key = percent_decode(text);
  // A name that lock_file_name() would not have produced belongs to another program's file.
  if (!key || lock_file_name(*key) != file_name) return std::nullopt;
  return key;
}

}  // namespace klock
