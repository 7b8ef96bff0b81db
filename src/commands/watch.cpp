// SPDX-License-Identifier: MIT
// `klock watch`: shows the locks on a live screen, or prints one snapshot of that screen.
#include "app/context.hpp"
#include "app/reports/batch_lookup.hpp"
#include "app/wait/waiting.hpp"
#include "commands/commands.hpp"
#include "output/stdout.hpp"
#include "output/watch/screen.hpp"
#include "output/watch/watch_frame.hpp"
#include "supervise/suspension.hpp"
#include "supervise/terminal.hpp"
#include "util/exit_status.hpp"
#include "util/interrupt_set.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

namespace klock {
namespace {

// The bytes of one key may arrive apart; an ESC with nothing after it for this long is the Esc key.
constexpr Duration k_escape_patience = std::chrono::milliseconds(100);

// The pause after a key has interrupted a query, so that fast typing does not flood the store.
constexpr Duration k_quiet = std::chrono::milliseconds(200);

// An invocation stores its report only every ten seconds.
constexpr Duration k_batches_interval = std::chrono::seconds(5);

// Only a lock with shared holds can be a batch that is under way.
std::vector<LockState> shared_locks(const std::vector<LockState>& states) {
  std::vector<LockState> shared;
  for (const LockState& state : states)
    if (std::ranges::any_of(state.holders, [](const Holder& one) { return one.shares && !one.in_slot; }))
      shared.push_back(state);
  return shared;
}

WatchPicture picture_of(std::vector<LockState> states, const Context& context, std::string stale_read = {}) {
  return {std::move(states), context.store->describe(), wall_ms(), 0, {}, std::move(stale_read)};
}

// The live screen. A key or signal interrupts a query, so that the screen reacts at once even if the store is
// slow.
class Watch {
 public:
  Watch(const WatchRequest& request, const Context& context, SignalReader& signals)
      : request_(request), context_(context), signals_(signals) {
    view_.sort = request.sort;
    context.store->allow_stale_reads([this](const Error& stale_read) { stale_read_ = stale_read.what; });
  }

  // Returns when a key, a signal or an error ends the watch. The destructor restores the terminal.
  Result<ExitResult> run() {
    auto states = context_.store->list(request_.pattern, context_.deadline(), {signals_.fd()});
    if (const int signal = signal_to_end()) return interruption(signal);
    if (!states) return Unexpected(std::move(states).error());
    take_picture(*std::move(states), {signals_.fd()});
    schedule_poll({signals_.fd()});
    KLOCK_CHECK(listen());
    for (;;) {
      if (const int signal = signal_to_end()) return interruption(signal);
      // In the background we suspend ourselves, like any process that wants the terminal. Afterwards the loop
      // checks the signals again, as a fatal signal may have come with the SIGCONT.
      if (!shown_ && !in_foreground() && suspend_like(SIGTTOU)) continue;
      KLOCK_CHECK(show());
      KLOCK_TRY(go_on, wait_and_act());
      if (!go_on) return ExitResult{k_exit_ok};
    }
  }

 private:
  Status listen() {
    signals_.watch_all();
    KLOCK_TRY(suspension, Suspension::open());
    suspension_.emplace(std::move(suspension));
    for (InterruptSet* set : {&signals_only_, &keys_and_signals_}) {
      KLOCK_CHECK(set->add(signals_.fd()));
      if (suspension_->fd() >= 0) KLOCK_CHECK(set->add(suspension_->fd()));
    }
    return keys_and_signals_.add(STDIN_FILENO);
  }

  // Handles the pending signals, including Ctrl-Z. Returns the signal that ends the watch, or 0 if there is
  // none.
  int signal_to_end() {
    for (;;) {
      while (const auto info = signals_.take()) {
        const int signal = static_cast<int>(info->ssi_signo);
        if (ends_waiting(signal)) return signal;
        // Other programs may have used the terminal while we were suspended.
        if (signal == SIGCONT) shown_ = false;
      }
      if (!suspension_ || !suspension_->take()) return 0;
      screen_.leave();
      shown_ = false;
      suspension_->stop();
    }
  }

  Status show() {
    if (!shown_) KLOCK_CHECK(screen_.enter());
    shown_ = true;
    const ScreenSize size = screen_size();
    const WatchFrame frame = watch_frame(picture_, view_, size.width, size.height);
    view_.top = frame.top;
    reach_ = frame.reach;
    return screen_.draw(frame.lines, keys_and_signals_.interrupt());
  }

  // Waits for a key, a signal or the next poll, and handles it. Returns false if a key asks to quit.
  Result<bool> wait_and_act() {
    const bool within_key = !input_.empty();
    const Instant until = within_key ? BootClock::now() + k_escape_patience : next_poll_;
    switch (wait_ready(STDIN_FILENO, POLLIN, until, signals_only_.interrupt())) {
      case Ready::interrupted:
        return true;
      case Ready::descriptor: {
        KLOCK_TRY(typed, screen_.read_input());
        input_ += typed;
        return handle_keys(false);
      }
      case Ready::timeout:
        break;
    }
    if (within_key) return handle_keys(true);
    KLOCK_CHECK(poll_store());
    return true;
  }

  bool handle_keys(bool complete) {
    while (const auto key = take_key(input_, complete))
      if (!press(view_, *key, reach_)) return false;
    return true;
  }

  Status poll_store() {
    stale_read_.clear();
    const Interrupt interrupt = keys_and_signals_.interrupt();
    auto states = context_.store->list(request_.pattern, context_.deadline(), interrupt);
    if (states) {
      take_picture(*std::move(states), interrupt);
    } else {
      if (is_raised(interrupt)) {
        next_poll_ = BootClock::now() + k_quiet;
        return {};
      }
      const ErrorKind kind = states.error().kind;
      if (!is_transient(kind) && kind != ErrorKind::system) return Unexpected(std::move(states).error());
      if (picture_.failed_wall_ms == 0) picture_.failed_wall_ms = wall_ms();
      picture_.failure = states.error().what;
    }
    schedule_poll(interrupt);
    return {};
  }

  void take_picture(std::vector<LockState> states, Interrupt interrupt) {
    Batches batches = std::move(picture_.batches);
    if (const auto shared = shared_locks(states); shared.empty()) {
      batches.clear();
    } else if (BootClock::now() >= next_batches_) {
      if (auto read = batches_of(context_, shared, interrupt); read || !is_raised(interrupt))
        batches = std::move(read).value_or(Batches());
      next_batches_ = BootClock::now() + k_batches_interval;
    }
    picture_ = picture_of(std::move(states), context_, stale_read_);
    picture_.batches = std::move(batches);
  }

  // The user's interval applies even if each poll needs a login.
  void schedule_poll(Interrupt interrupt) {
    connection_.rest(context_.deadline(), interrupt);
    next_poll_ = BootClock::now() + request_.interval;
  }

  const WatchRequest& request_;
  const Context& context_;
  const KeptConnection connection_{*context_.store};
  SignalReader& signals_;
  std::optional<Suspension> suspension_;
  InterruptSet signals_only_;
  InterruptSet keys_and_signals_;
  Screen screen_;
  bool shown_ = false;
  WatchView view_;
  WatchReach reach_;
  WatchPicture picture_;
  std::string stale_read_;  // why the last poll may be out of date; empty if it is not
  Instant next_poll_{};
  Instant next_batches_{};
  std::string input_;  // the bytes of a key that is not complete yet
};

int watch_live(const WatchRequest& request) {
  auto signals = SignalReader::open();
  if (!signals) return report_failure(request.flags, "watch", signals.error());
  const auto context = open_context(request.flags, "watch");
  if (!context) return report_failure(request.flags, "watch", context.error());
  const auto end = Watch(request, *context, *signals).run();
  if (!end) return context->fail("watch", end.error());
  if (end->die_of != 0) die_of(end->die_of);
  return end->status;
}

Result<WatchPicture> read_picture(const Context& context, const std::string& pattern) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(states, context.store->list(pattern, context.deadline(), {}));
  WatchPicture picture = picture_of(std::move(states), context);
  if (auto batches = batches_of(context, shared_locks(picture.states), {}))
    picture.batches = *std::move(batches);
  else
    tell_of_unread_reports(context, "watch", batches.error());
  return picture;
}

int watch_once(const WatchRequest& request) {
  const auto context = open_context(request.flags, "watch");
  if (!context) return report_failure(request.flags, "watch", context.error());
  allow_stale_reads(*context, "watch");
  const auto picture = read_picture(*context, request.pattern);
  if (!picture) return context->fail("watch", picture.error());
  WatchView view;
  view.sort = request.sort;
  if (const auto written = write_stdout(watch_text(*picture, view, screen_size().width)); !written)
    return report_failure(context->say, "watch", {}, written.error());
  return k_exit_ok;
}

}  // namespace

int watch(const WatchRequest& request) {
  if (request.once) return watch_once(request);
  if (isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1) return watch_live(request);
  return report_failure(request.flags, "watch",
                        {ErrorKind::usage, "standard input and output are not a terminal",
                         "to print the locks once, use --once or 'klock list'"});
}

}  // namespace klock
