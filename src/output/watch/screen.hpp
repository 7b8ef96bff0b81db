// SPDX-License-Identifier: MIT
// Full-screen use of the terminal, for `klock watch`.
#pragma once

#include "output/display_width.hpp"
#include "output/watch/watch_frame.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <termios.h>

#include <optional>
#include <string>
#include <vector>

namespace klock {

// The columns and lines of the terminal on standard output. Without a terminal the size is 80 x 24, except
// that the variable COLUMNS may set the width.
ScreenSize screen_size();

// Controls the terminal on standard input and output. After enter(), it shows the alternate screen without a
// cursor, and reads each key at once, without echo. Ctrl-C and similar keys still send their signals. leave()
// and the destructor restore the terminal. Use it from one thread only.
// Precondition: standard input and output are terminals, and this process is in the foreground.
class Screen {
 public:
  Screen();
  ~Screen() { leave(); }
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  // Takes over the terminal. Call it again after leave(), or after this process was stopped and other
  // programs may have used the terminal. Errors: system.
  Status enter();
  // Restores the terminal to its state before enter(). If nobody reads the terminal's output, gives up
  // switching the screen back after 2 s, and restores only the termios settings. Does nothing if the terminal
  // is not taken over.
  void leave();

  // Shows the lines in one write. If the terminal's buffer is full, waits for room. If the interrupt is
  // raised during that wait, returns with only a part shown. Errors: system, also if the terminal is gone.
  Status draw(const std::vector<FrameLine>& lines, Interrupt interrupt);

  // Returns the bytes that were typed, and blocks until there is at least one. Errors: system, also if the
  // terminal is gone.
  Result<std::string> read_input();

 private:
  Status write(const std::string& text, Instant deadline, Interrupt interrupt);

  Fd own_output_;
  int output_;
  bool colour_;
  std::optional<termios> before_;
};

}  // namespace klock
