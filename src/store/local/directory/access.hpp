// SPDX-License-Identifier: MIT
// The modes, owners and dates of the local store's files. The umask is ignored, or one user's umask would
// decide for all.
#pragma once

#include "util/clock.hpp"

#include <sys/stat.h>

#include <array>
#include <optional>
#include <string>

namespace klock {

// The mode and owner of a new file. By default it is private, as in the default directories.
struct Access {
  struct Owner {
    uid_t user;
    gid_t group;
  };
  mode_t mode = 0600;
  std::optional<Owner> owner = {};  // nullopt: the file's creator stays its owner

  // Makes `owner` the owner of a file that we have created. Best effort.
  void hand_over(int fd) const;
};

// The access to a new file in a directory that the user has chosen: everyone who may use the directory may
// use the file. So a file that root creates gets the directory's owner and group.
Access access_in(const std::string& directory);

// The mode for a chosen directory that we create in `parent`. It is readable like the parent, and shared with
// the group if the parent is. It is never world-writable.
mode_t mode_of_directory_in(const std::string& parent);

// Calls mkdir(2) with exactly `mode`. An existing directory is a success. On false, errno has the reason.
bool make_directory(const std::string& path, mode_t mode);

// The wall-clock time at which `time` will have passed from now, in seconds since 1970.
time_t date_after(Duration time);
std::array<timespec, 2> times_ahead(time_t time);  // the times for utimensat(2) that date a file to `time`

// Sets a file's date to the future `time`. If `time` is past or the file is another user's, sets the date to
// the present and returns false.
bool date_file(int fd, time_t time);

// Whether the file belongs to this user or to root.
bool is_trusted(const struct stat& file);

}  // namespace klock
