// SPDX-License-Identifier: MIT
#include "app/each/progress_line.hpp"

#include "output/display_width.hpp"
#include "output/human_time.hpp"
#include "util/environment.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <unistd.h>

namespace klock {
namespace {

constexpr Duration k_redraw_interval = Milliseconds(500);
constexpr Duration k_line_interval = std::chrono::seconds(5);
constexpr char k_erase_line[] = "\r\033[K";

bool redraws_progress(const EachRequest& request) {
  return (request.output || request.output_dir) && variable_text("TERM") != "dumb";
}

void write_progress(const std::string& text) {
  const pid_t foreground = tcgetpgrp(STDERR_FILENO);
  if (foreground > 0 && foreground != getpgrp()) return;
  if (wait_ready(STDERR_FILENO, POLLOUT, {}, {}) != Ready::descriptor) return;
  [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, text.data(), text.size());
}

}  // namespace

bool speaks_to_terminal(const Messenger& say) {
  return !say.quiet() && isatty(STDERR_FILENO) == 1;
}

std::string progress_text(const ItemCounts& counts, std::optional<Milliseconds> remaining) {
  std::string text = std::to_string(counts.done) + " done, " + std::to_string(counts.running) + " running, " +
                     std::to_string(counts.failed) + " failed, " + std::to_string(counts.left) + " left";
  return remaining ? text + ", about " + human_duration(std::chrono::ceil<std::chrono::seconds>(*remaining))
                   : text;
}

ProgressLine::ProgressLine(const Messenger& say, const EachRequest& request)
    : request_(request), due_(speaks_to_terminal(say) ? Instant() : k_never) {}

Instant ProgressLine::update(const ItemCounts& counts, const std::optional<Estimate>& estimate) {
  const Instant now = BootClock::now();
  const auto remaining = estimate ? estimate->remaining_at(boot_ms(now)) : std::nullopt;
  const Instant lapse = remaining ? Instant(Milliseconds(estimate->until_ms)) : k_never;
  if (counts == shown_ && remaining.has_value() == shows_time_) return lapse;
  if (now < due_) return due_;
  const std::string text = progress_text(counts, remaining);
  std::string line = "klock: " + about(request_.name, text, {}, {});
  if (redraws_progress(request_)) {
    const std::size_t width = terminal_size(STDERR_FILENO).width;
    if (display_width(line) > width) line = text.substr(0, width);
    // After a full line, whatever else is written to the terminal begins on the next line.
    write_progress(k_erase_line + line.append(width - display_width(line), ' '));
    due_ = now + k_redraw_interval;
  } else {
    write_progress(line + '\n');
    due_ = now + k_line_interval;
  }
  shown_ = counts;
  shows_time_ = remaining.has_value();
  return lapse;
}

void ProgressLine::erase(const Messenger& say, const EachRequest& request) {
  if (redraws_progress(request) && speaks_to_terminal(say)) write_progress(k_erase_line);
}

}  // namespace klock
