// SPDX-License-Identifier: MIT
// Where the local store keeps the data that must survive a reboot: log, statistics, records and marks.
#pragma once

#include "util/result.hpp"

#include <sys/types.h>

#include <ctime>
#include <optional>
#include <string>

namespace klock {

struct StateDirectory {
  // A lock directory that the user has chosen holds that data too.
  StateDirectory(std::string chosen) : path(std::move(chosen)) {}  // NOLINT(google-explicit-constructor)
  static StateDirectory of_one_user(std::string path, std::optional<time_t> announced = {});

  std::string path;       // empty: this user has no place; see no_state_directory()
  bool is_chosen = true;  // false: the directory and its files are one user's alone
  // The date of its announcement (accounts.hpp), if it had one when it was looked up.
  std::optional<time_t> announced = {};
};

// The state directory of the default store, by the rules under "State directories" in klock-stores(7). It
// need not exist yet. Creates nothing.
StateDirectory default_state_directory();
// Its first choice for this process, whose user is `uid`; "" if neither XDG_STATE_HOME nor HOME is an
// absolute path. Touches no file.
std::string usual_state_directory(uid_t uid);

// Whether `path` is below /tmp, /var/tmp or $TMPDIR. Such a directory is never announced.
bool is_temporary_directory(const std::string& path);

// Checks that we may write to the state directory `path`, or create it. Errors: refused.
Status check_state_directory(const std::string& path);
// The error for an empty StateDirectory::path. Its kind is `refused`.
Unexpected<Error> no_state_directory();

// Creates the directory `path` for this user alone, and its missing parents. On false, errno has the reason.
bool make_private_directories(const std::string& path);

}  // namespace klock
