// SPDX-License-Identifier: MIT
#include "app/wait/wait_progress.hpp"

#include "config/values/duration.hpp"
#include "output/display_width.hpp"
#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "util/text/unicode.hpp"
#include "util/text/wall_time.hpp"

#include <unistd.h>

namespace klock {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration k_silent = milliseconds(500);
constexpr std::string_view k_clear_line = "\r\033[K";

void draw(std::string_view text) {
  // A write error is ignored: the wait goes on without its progress line.
  if (write(STDERR_FILENO, text.data(), text.size()) < 0) return;
}

// Describes `holder` briefly, as the progress line must fit the width of the terminal.
std::string brief(const Holder& holder) {
  if (holder.foreign) return describe_holder(holder);
  std::string text = describe_process(holder.who);
  const std::string since = holder.since_wall_ms > 0 ? local_time(holder.since_wall_ms) : std::string();
  constexpr std::size_t k_date = 11;
  const bool today = holder.held && *holder.held < std::chrono::hours(24) && since.size() > k_date;
  if (!since.empty()) text += " since " + (today ? since.substr(k_date) : since);
  if (const std::string left = unrenewed_time_left(holder); !left.empty()) text += ", " + left;
  if (!holder.who.message.empty()) text += ": " + escape_text(holder.who.message, 500);
  return text;
}

std::string waited_for(const Busy& busy, bool on_terminal) {
  if (busy.cooldown) return "the end of --min-hold";
  if (!busy.holder) return "an unknown holder";
  return on_terminal ? brief(*busy.holder) : describe_holder(*busy.holder);
}

}  // namespace

WaitProgress::WaitProgress(const Context& context, std::string name, Instant since)
    : context_(context),
      name_(std::move(name)),
      since_(since),
      on_terminal_(!context.say.quiet() && isatty(STDERR_FILENO) == 1) {}

WaitProgress::~WaitProgress() {
  if (shown_) draw(k_clear_line);
}

Instant WaitProgress::operator()(const Busy& busy) {
  if (!busy.why_polling.empty() && !std::exchange(polling_told_, true)) {
    if (std::exchange(shown_, false)) draw(k_clear_line);
    context_.tell(name_, busy.why_polling + ", so klock looks again and again until it is free",
                  context_.command("doctor") + " shows why");
  }
  if (!on_terminal_ && !context_.say.verbose()) return k_never;
  const std::string holder = waited_for(busy, on_terminal_);
  if (!on_terminal_) {
    const std::string& id = busy.holder ? busy.holder->id : holder;
    if (id != last_holder_)
      context_.explain(name_, "waiting for " + holder + ", " + std::to_string(busy.ahead) + " before us");
    last_holder_ = id;
    return k_never;
  }
  const Instant now = BootClock::now();
  if (now - since_ < k_silent) return since_ + k_silent;
  const auto waited = std::chrono::floor<seconds>(now - since_);
  std::string line = "klock: " + escape_text(name_) + ": waiting " + format_duration(waited) + ", position " +
                     std::to_string(busy.ahead + 1) + ": " + holder;
  draw(std::string(k_clear_line).append(first_bytes(line, terminal_size(STDERR_FILENO).width - 1)));
  shown_ = true;
  return now + seconds(1);
}

}  // namespace klock
