// SPDX-License-Identifier: MIT
// Opens a file that all runs of the local store write to, such as the log or the statistics.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/local/directory/state_directory.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <optional>
#include <string>

namespace klock {

// The file lies in the state directory, or in the lock directory if the user chose one. In a chosen directory
// another program may have a file of the same name. Thread-safe.
class StateFile {
 public:
  // Whether a file that is not empty has klock's content.
  using IsOurs = bool (*)(const Fd& file, off_t size);

  // `subject` names the file in messages, such as "log". Touches no file.
  StateFile(const StateDirectory& directory, const char* name, const char* subject, IsOurs is_ours);

  const std::string& directory() const { return directory_; }
  const std::string& path() const { return path_; }  // empty: there is no directory for the file

  struct Opened {
    Fd file;
    off_t size;
  };
  // Opens the file for reading and writing, with extra `flags`, and creates it if needed (access.hpp). Does
  // not follow a link, nor block on a pipe. Errors: refused, also for a file that is not klock's; no_room;
  // system.
  Result<Opened> open(int flags) const;

  // The error for the errno `code` of a failed write. A full disk or quota gives no_room.
  Unexpected<Error> write_failure(int code) const;

  // Whether there is nothing at `path`, or a file that open() would accept.
  bool may_replace(const std::string& path) const;

  // For the doctor: what keeps us, or others who share the directory, from writing to the file. Creates
  // nothing.
  std::optional<Finding> examine() const;
  // For the doctor: a warning unless the file's file system has room (has_room()) and a free inode.
  std::optional<Finding> examine_room() const;

 private:
  Result<Opened> accept(Fd file) const;
  Fd make(int flags) const;

  bool is_private_;
  std::string directory_;
  std::string path_;
  const char* subject_;
  IsOurs is_ours_;
};

// Calls flock(2) with `kind`. Gives up after 200 ms, as whoever has the lock may be frozen. On false, errno
// has the reason.
bool lock_state_file(const Fd& file, int kind);

// Whether at least an eighth of the file system, or at least 16 MiB, is free; also true if that is unknown.
// Log and statistics leave that much for lock files, which may be on the same file system.
bool has_room(const Fd& file);

}  // namespace klock
