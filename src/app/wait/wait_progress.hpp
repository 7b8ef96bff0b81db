// SPDX-License-Identifier: MIT
// Shows the user which holder klock is waiting for.
#pragma once

#include "app/context.hpp"
#include "lease/wait_loop.hpp"

#include <string>

namespace klock {

// If standard error is a terminal and -q is not given, it shows nothing for half a second, then one line that
// is kept up to date and removed in the end. Otherwise it prints one line for each holder, and only under -v.
// If klock has to poll the store, a message says so once.
class WaitProgress {
 public:
  WaitProgress(const Context& context, std::string name, Instant since);
  ~WaitProgress();
  WaitProgress(const WaitProgress&) = delete;
  WaitProgress& operator=(const WaitProgress&) = delete;

  // Serves as a WaitObserver: updates the display, and returns when to call it again.
  Instant operator()(const Busy& busy);

 private:
  const Context& context_;
  const std::string name_;
  const Instant since_;
  const bool on_terminal_;
  bool shown_ = false;
  bool polling_told_ = false;
  std::string last_holder_;
};

}  // namespace klock
