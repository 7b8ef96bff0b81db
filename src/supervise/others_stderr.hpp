// SPDX-License-Identifier: MIT
#pragma once

#include "supervise/other_process.hpp"

namespace klock {

// The standard error of the process that has called us, for a message long after. We keep no pipe open
// meanwhile, as its reader waits for the end.
class OthersStderr {
 public:
  // Call it while our own standard error is still the inherited one. If that is a file, and the system does
  // not let us share the descriptors of `process`, it appends from now on, for `process` too. `process` must
  // outlive this.
  explicit OthersStderr(const OtherProcess& process);

  // Where the process writes now; a line does not block, and overwrites nothing. Invalid: the process itself
  // could not write there, or we cannot open it.
  Fd open() const;

 private:
  bool is_its(const Fd& file) const;
  bool is_open_to_write(const Fd& file) const;
  Fd open_anew() const;

  const OtherProcess& process_;
  const std::string proc_;
  Fd socket_;  // as inherited: a socket cannot be opened anew
};

}  // namespace klock
