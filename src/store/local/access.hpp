// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"

#include <sys/stat.h>

#include <array>
#include <optional>
#include <string>

namespace klock {

// The modes, owners and dates of what the local store makes. The umask has no say: one user's would decide
// for all.

// Of a new file. As it stands: for this user alone, as in his default directories.
struct Access {
  struct Owner {
    uid_t user;
    gid_t group;
  };
  mode_t mode = 0600;
  std::optional<Owner> owner = {};  // nullopt: whoever makes it

  // Gives a file that we have made to its owner. Best effort.
  void hand_over(int fd) const;
};

// In a directory that was chosen: who may use the directory may use the file. So root's files go to the
// directory's owner and group.
Access access_in(const std::string& directory);

// Of a chosen directory that is made in `parent`: open to those who may read that, and shared with its group
// if it is a group's. Never for everybody to write.
mode_t mode_of_directory_in(const std::string& parent);

// mkdir(2), with exactly `mode`; true also if it is there. False: see errno.
bool make_directory(const std::string& path, mode_t mode);

// In seconds since 1970.
time_t date_after(Duration time);
std::array<timespec, 2> times_ahead(time_t time);  // for utimensat(2)

// Dates a file ahead to `time`. False: that is past, or the file is another user's; it
// is dated now then.
bool date_file(int fd, time_t time);

// Whether it is this user's, or root's.
bool is_trusted(const struct stat& file);

}  // namespace klock
