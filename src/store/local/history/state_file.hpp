// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <optional>
#include <string>

namespace klock {

// A file that all runs write to: the log, or the statistics. It lies in the lock directory that was chosen,
// where another program may have a file of the same name, or else in the state directory. Thread-safe.
class StateFile {
 public:
  // Whether a file that is not empty has klock's content.
  using IsOurs = bool (*)(const Fd& file, off_t size);

  // `chosen`: as for LockDirectory. `subject`: "log", for messages. Touches nothing.
  StateFile(const std::string& chosen, const char* name, const char* subject, IsOurs is_ours);

  const std::string& path() const { return path_; }  // empty: there is no place for it

  struct Opened {
    Fd file;
    off_t size;
  };
  // Opens it for reading and writing, with extra `flags`; creates it if needed (access.hpp). Does not follow
  // a link, nor block on a pipe. Errors: refused, also for a file that is not klock's; system.
  Result<Opened> open(int flags) const;

  // Whether there is nothing at `path`, or a file that open() would accept.
  bool may_replace(const std::string& path) const;

  // For the doctor: what keeps us, or others who share the directory, from writing to it. Creates nothing.
  std::optional<Finding> examine() const;

 private:
  Result<Opened> accept(Fd file) const;
  Fd make(int flags) const;

  bool is_private_;
  std::string directory_;
  std::string path_;
  const char* subject_;
  IsOurs is_ours_;
};

// Whether an eighth of the file system, or 16 MiB, is free. The rest is kept for lock files, which may be on
// the same file system.
bool has_room(const Fd& file);

}  // namespace klock
