// SPDX-License-Identifier: MIT
#include "store/local/directory/state_directory.hpp"

#include "store/local/directory/access.hpp"
#include "store/local/directory/accounts.hpp"
#include "store/local/directory/file_system.hpp"
#include "util/environment.hpp"
#include "util/files/may_access.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace klock {
namespace {

// A failing disk or server does not make a directory absent.
bool is_absent(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) != 0 && (errno == ENOENT || errno == ENOTDIR || errno == EACCES);
}

// On false, errno has the reason.
bool may_write_or_create(std::string path) {
  if (path.empty()) return false;
  for (struct stat info{}; !path.empty() && lstat(path.c_str(), &info) != 0 && errno == ENOENT;)
    path.resize(path.rfind('/'));
  return may_access(path + "/.", W_OK | X_OK);
}

}  // namespace

StateDirectory StateDirectory::of_one_user(std::string path, std::optional<time_t> announced) {
  StateDirectory state(std::move(path));
  state.is_chosen = false;
  state.announced = announced;
  return state;
}

std::string usual_state_directory(uid_t uid) {
  if (uid == 0) return "/var/lib/klock";
  if (const std::string state = variable_text("XDG_STATE_HOME"); state.starts_with('/'))
    return state + "/klock";
  const std::string home = variable_text("HOME");
  return home.starts_with('/') ? home + "/.local/state/klock" : "";
}

StateDirectory default_state_directory() {
  const std::string usual = usual_state_directory(geteuid());
  if (is_temporary_directory(usual)) return StateDirectory::of_one_user(usual);
  // A directory that has been announced keeps its marks even while it is absent.
  if (const auto date = date_of_announcement(usual); date || !is_absent(usual))
    return StateDirectory::of_one_user(usual, date);
  const std::string own = account_directory(geteuid()) + "/klock";
  const auto date = date_of_announcement(own);
  const bool has_account = date || (has_accounts() && check_own_account());
  const bool has_own = date || (has_account && !is_absent(own));
  // A sandbox may let a service write only to the usual one.
  if (may_write_or_create(usual) && !(has_own && may_write_or_create(own)))
    return StateDirectory::of_one_user(usual);
  return StateDirectory::of_one_user(has_own || (has_account && may_write_or_create(own)) ? own : "", date);
}

bool is_temporary_directory(const std::string& path) {
  std::string chosen = variable_text("TMPDIR");
  chosen.resize(chosen.find_last_not_of('/') + 1);
  return path.starts_with("/tmp/") || path.starts_with("/var/tmp/") ||
         (!chosen.empty() && path.starts_with(chosen + '/'));
}

Status check_state_directory(const std::string& path) {
  if (path.empty()) return no_state_directory();
  if (may_write_or_create(path)) return {};
  const int code = errno;
  const bool is_gone = is_absent(path);
  return unusable_default_store(
      {ErrorKind::refused,
       (is_gone ? "cannot create the state directory " : "cannot write to the state directory ") + path +
           ": " + std::strerror(code),
       code == EROFS ? "in a service, add that directory to ReadWritePaths"
       : is_gone     ? "mount or create it, or choose a directory with --url local:/DIR"
                     : "ask its owner, or choose another directory with --url local:/DIR"});
}

Unexpected<Error> no_state_directory() {
  KLOCK_CHECK(check_own_account());
  const std::string usual = usual_state_directory(geteuid());
  return unusable_default_store(
      {ErrorKind::refused,
       "this user has no state directory: " +
           (usual.empty() ? "HOME is not set" : usual + " cannot be created") + ", and " +
           k_accounts_directory + " cannot be used",
       std::string(is_read_only(k_accounts_directory) ? k_open_accounts : k_make_accounts) +
           "; or set XDG_STATE_HOME"});
}

bool make_private_directories(const std::string& path) {
  if (make_directory(path, 0700)) return true;
  if (errno != ENOENT) return false;
  // Root's missing parents are system directories such as /var/lib, which everybody must be able to read.
  const mode_t above = geteuid() == 0 ? 0755 : 0700;
  for (std::size_t slash = path.find('/', 1); slash != std::string::npos; slash = path.find('/', slash + 1))
    if (!make_directory(path.substr(0, slash), above)) return false;
  return make_directory(path, 0700);
}

}  // namespace klock
