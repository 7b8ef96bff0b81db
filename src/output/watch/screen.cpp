// SPDX-License-Identifier: MIT
#include "output/watch/screen.hpp"

#include "util/environment.hpp"
#include "util/signal_set.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <string_view>

namespace klock {
namespace {

// k_enter switches to the alternate screen, hides the cursor and turns line wrapping off. k_leave undoes
// that.
constexpr const char* k_enter = "\033[?1049h\033[?25l\033[?7l";
constexpr const char* k_leave = "\033[0m\033[?7h\033[?25h\033[?1049l";
// How long enter() and leave() wait if the terminal's buffer is full.
constexpr Duration k_write_timeout = std::chrono::seconds(2);

// Restores the terminal's settings. SIGTTOU is blocked, as it would stop us if we are in the background by
// now.
void restore(const termios& before) {
  const Blocked blocked(only(SIGTTOU));
  tcsetattr(STDIN_FILENO, TCSANOW, &before);
}

// To avoid flicker, each line is written over the old line, and then the rest of the old line is cleared. A
// line that reaches the right edge is not cleared, as that would erase its last character.
std::string compose(const std::vector<FrameLine>& lines, std::size_t width, bool colour) {
  std::string text = "\033[H";
  for (const FrameLine& line : lines) {
    if (&line != &lines.front()) text += "\r\n";
    const bool strong = line.strong && colour;
    text.append(strong ? "\033[7m" : "").append(line.text).append(strong ? "\033[0m" : "");
    if (display_width(line.text) < width) text += "\033[K";
  }
  return text;
}

}  // namespace

ScreenSize screen_size() {
  if (const ScreenSize size = terminal_size(STDOUT_FILENO, {0, 0}); size.width > 0 && size.height > 0)
    return size;
  const auto width = leading_number<unsigned short>(variable_text("COLUMNS"));
  return width > 0 ? ScreenSize{.width = width} : ScreenSize();
}

// Opens the terminal anew for non-blocking writes, because O_NONBLOCK on standard output would affect other
// processes too. If that fails, as after su, standard output is used instead, and a write may block.
Screen::Screen()
    : own_output_(open("/proc/self/fd/1", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)),
      output_(own_output_ ? own_output_.get() : STDOUT_FILENO) {
  const char* const no_colour = getenv("NO_COLOR");
  colour_ = no_colour == nullptr || *no_colour == '\0';
}

Status Screen::enter() {
  if (!before_) {
    termios now{};
    if (tcgetattr(STDIN_FILENO, &now) != 0)
      return system_failure("cannot read the terminal's settings", errno);
    before_ = now;
  }
  termios raw = *before_;
  raw.c_iflag &= ~static_cast<tcflag_t>(IXON | IXOFF);  // Ctrl-S must not freeze the output
  raw.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO | IEXTEN);
  raw.c_cc[VMIN] = 1;
  raw.c_cc[VTIME] = 0;
  if (tcsetattr(STDIN_FILENO, TCSANOW, &raw) != 0) return system_failure("cannot set the terminal", errno);
  return write(k_enter, BootClock::now() + k_write_timeout, {});
}

void Screen::leave() {
  if (!before_) return;
  // There is nowhere to report a failure.
  static_cast<void>(write(k_leave, BootClock::now() + k_write_timeout, {}));
  restore(*before_);
  before_.reset();
}

Status Screen::draw(const std::vector<FrameLine>& lines, Interrupt interrupt) {
  return write(compose(lines, screen_size().width, colour_), k_never, interrupt);
}

Status Screen::write(const std::string& text, Instant deadline, Interrupt interrupt) {
  for (std::string_view rest = text; !rest.empty();) {
    const ssize_t wrote = ::write(output_, rest.data(), rest.size());
    if (wrote >= 0) {
      rest.remove_prefix(static_cast<std::size_t>(wrote));
      continue;
    }
    if (errno == EINTR) continue;
    if (errno != EAGAIN) return system_failure("cannot write to the terminal", errno);
    if (wait_ready(output_, POLLOUT, deadline, interrupt) != Ready::descriptor) return {};
  }
  return {};
}

Result<std::string> Screen::read_input() {
  std::array<char, 1024> bytes;
  for (;;) {
    const ssize_t got = read(STDIN_FILENO, bytes.data(), bytes.size());
    if (got > 0) return std::string(bytes.data(), static_cast<std::size_t>(got));
    if (got < 0 && errno == EINTR) continue;
    return system_failure("the terminal is gone", got == 0 ? EIO : errno);
  }
}

}  // namespace klock
