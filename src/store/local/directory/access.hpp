// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"

#include <sys/stat.h>

#include <array>
#include <optional>
#include <string>

namespace klock {

// The modes, owners and dates of the local store's files. The umask is ignored, or one user's umask would
// decide for all.

// The mode and owner of a new file. By default it is private, as in the default directories.
struct Access {
  struct Owner {
    uid_t user;
    gid_t group;
  };
  mode_t mode = 0600;
  std::optional<Owner> owner = {};  // nullopt: its creator

  // Gives a file that we have made to its owner. Best effort.
  void hand_over(int fd) const;
};

// For a chosen directory: everyone who may use the directory may use the file. So root's files go to the
// directory's owner and group.
Access access_in(const std::string& directory);

// The mode for a chosen directory that we create in `parent`. It is readable like the parent, and shared with
// the group if the parent is. It is never world-writable.
mode_t mode_of_directory_in(const std::string& parent);

// mkdir(2), with exactly `mode`; true also if it is there. False: see errno.
bool make_directory(const std::string& path, mode_t mode);

// In seconds since 1970.
time_t date_after(Duration time);
std::array<timespec, 2> times_ahead(time_t time);  // for utimensat(2)

// Sets a file's date to the future `time`. False: `time` is past or the file is another user's, and the date
// is set to now.
bool date_file(int fd, time_t time);

// Whether it is this user's, or root's.
bool is_trusted(const struct stat& file);

}  // namespace klock
