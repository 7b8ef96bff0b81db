// SPDX-License-Identifier: MIT
#include "app/each/progress_line.hpp"

#include "output/display_width.hpp"
#include "output/human_time.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <unistd.h>

namespace klock {
namespace {

constexpr Duration k_redraw_interval = Milliseconds(500);

bool shows_progress(const Messenger& say) {
  return !say.quiet() && isatty(STDERR_FILENO) == 1;
}

void replace_line(const std::string& text) {
  const pid_t foreground = tcgetpgrp(STDERR_FILENO);
  if (foreground > 0 && foreground != getpgrp()) return;
  if (wait_ready(STDERR_FILENO, POLLOUT, {}, {}) != Ready::descriptor) return;
  const std::string line = "\r\033[K" + text;
  [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, line.data(), line.size());
}

}  // namespace

std::string progress_text(const ItemCounts& counts, const ItemCounts& first, Duration elapsed) {
  std::string text = std::to_string(counts.done) + " done, " + std::to_string(counts.running) + " running, " +
                     std::to_string(counts.failed) + " failed, " + std::to_string(counts.left) + " left";
  const std::size_t open = counts.running + counts.left;
  const std::size_t ended = first.running + first.left - open;
  if (ended == 0 || open == 0) return text;
  const auto rest =
      std::chrono::duration<double>(elapsed) * static_cast<double>(open) / static_cast<double>(ended);
  return text + ", about " + human_duration(std::chrono::ceil<std::chrono::seconds>(rest));
}

ProgressLine::ProgressLine(const Messenger& say, std::string name)
    : name_(std::move(name)), due_(shows_progress(say) ? Instant() : k_never) {}

Instant ProgressLine::update(const ItemCounts& counts) {
  const Instant now = BootClock::now();
  if (now < due_) return due_;
  if (!first_) {
    first_ = counts;
    begun_ = now;
  }
  const std::size_t width = terminal_size(STDERR_FILENO).width;
  const std::string text = progress_text(counts, *first_, now - begun_);
  std::string line = "klock: " + about(name_, text, {}, {});
  if (display_width(line) > width) line = text.substr(0, width);
  // The commands write to the terminal themselves. After a full line, their output begins on the next one.
  replace_line(line.append(width - display_width(line), ' '));
  due_ = now + k_redraw_interval;
  return due_;
}

void ProgressLine::finish(const ItemCounts& counts) const {
  if (first_) replace_line("klock: " + about(name_, progress_text(counts, counts, {}), {}, {}) + '\n');
}

void ProgressLine::erase(const Messenger& say) {
  if (shows_progress(say)) replace_line({});
}

}  // namespace klock
