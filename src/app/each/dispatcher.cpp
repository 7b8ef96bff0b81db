// SPDX-License-Identifier: MIT
#include "app/each/dispatcher.hpp"

#include "app/each/drain.hpp"
#include "app/each/item_marks.hpp"
#include "app/each/progress_line.hpp"
#include "app/each/workers.hpp"
#include "app/locking/overdue.hpp"
#include "app/wait/waiting.hpp"
#include "output/escape.hpp"
#include "supervise/guarded_command.hpp"
#include "util/command_line.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/join.hpp"

#include <map>
#include <set>

namespace klock {
namespace {

// After so many inspections that only find others at work, a call keeps to the budget of a waiter.
constexpr int k_eager_inspections = 8;

class Dispatcher {
 public:
  Dispatcher(const Batch& batch, const Context& context, SignalReader& signals, CallState& state)
      : batch_(batch), context_(reopen_context(context)), signals_(signals), state_(state) {}

  ExitResult run() {
    follow_schedule();
    // Other calls may have done the rest while our last items ran.
    if (signal_ == 0 && !error_) {
      schedule_.recount_all();
      follow_schedule();
      if (drained_by_) forget_drain_request();
    }
    ProgressLine::erase(context_.say, batch_.request);
    return conclude();
  }

 private:
  using Step = Schedule::Step;

  void follow_schedule() {
    for (;;) {
      take_signals();
      if (schedule_.has_read_marks()) state_.update(batch_, schedule_);
      const Step step = schedule_.next_step(BootClock::now());
      if (step.kind == Step::Kind::finish) return;
      // A step that a signal has interrupted comes again, unless the signal ends the call.
      if (const Status done = perform(step); !done && !is_raised(interrupt_)) on_error(done.error());
    }
  }

  Status perform(const Step& step) {
    if (step.kind == Step::Kind::read_marks) {
      return read_first_marks();
    } else if (step.kind == Step::Kind::inspect) {
      return inspect();
    } else if (step.kind == Step::Kind::start) {
      return start();
    } else if (step.kind == Step::Kind::next_pass) {
      schedule_.next_pass(BootClock::now());
    } else if (step.kind == Step::Kind::recount) {
      recount();
    } else {
      wait(step.until);
    }
    return {};
  }

  Status read_first_marks() {
    keep_connection();
    const Items items = schedule_.items_to_read();
    KLOCK_TRY(marks, read_all_marks(batch_, context_, items, interrupt_));
    for (std::size_t i = 0; i < items.size(); ++i)
      if (marks[i].has_earlier_pause) earlier_paused_.insert(items[i].data());
    if (can_extend_)
      if (Status extended = extend_marks(batch_, context_, marks, interrupt_); !extended) {
        if (extended.error().kind == ErrorKind::unreachable) return extended;
        can_extend_ = false;
        tell("the marks could not be extended: " + extended.error().what, {});
      }
    RefusedItems refused = find_refused_items(batch_, context_, items, marks);
    if (refused.error) add_refused(*std::move(refused.error), refused.positions.size());
    schedule_.on_marks(done_flags(marks), BootClock::now(), refused.positions);
    return {};
  }

  void add_refused(Error error, std::size_t count) {
    if (!refusal_) refusal_ = std::move(error);
    refused_ += count;
  }

  Status start() {
    if (!can_mark_) {
      KLOCK_TRY(markers, context_.store->markers());
      KLOCK_CHECK(markers->prepare_markers());
      can_mark_ = true;
    }
    // A new worker has missed the signals from before its fork, so it gets its item only in the next step.
    if (!workers_.has_idle()) return workers_.add();
    const std::string_view item = schedule_.start(random_below);
    // The first line of progress must come before anything that the command writes.
    show_progress();
    workers_.start(item);
    return {};
  }

  // The workers get the other signals themselves, and pass them on.
  void take_signals() {
    while (const auto signal = signals_.take()) {
      const int number = static_cast<int>(signal->ssi_signo);
      if (number == k_stop_runs_signal)
        workers_.stop();
      else if (!asks_batch_to_end(number, item_signal_))
        continue;
      if (signal_ == 0) signal_ = number;
      schedule_.abort();
    }
  }

  void keep_connection() {
    if (!connection_) connection_.emplace(*context_.store);
    idle_at_ = BootClock::now() + k_batch_idle_time;
  }

  Status inspect() {
    keep_connection();
    const Items items = schedule_.items_to_inspect();
    auto inspection = inspect_items(batch_, context_, items, interrupt_, drain_request_);
    // A user's rights may leave out the key of the request. The step then comes again, without that key.
    if (!inspection && inspection.error().kind == ErrorKind::refused &&
        std::exchange(drain_request_, std::nullopt))
      return {};
    KLOCK_TRY(found, std::move(inspection));
    for (std::size_t i = 0; i < found.states.size(); ++i) {
      const ItemMark& mark = found.marks[i];
      is_list_known_ |= mark.name || found.locks[i].occupancy != Occupancy::free;
      if (mark.name && !mark.is_done) other_marks_[items[i].data()] = mark.since_wall_ms;
      if (found.states[i] == ItemState::pending && earlier_paused_.contains(items[i].data())) {
        KLOCK_TRY(marks, read_all_marks(batch_, context_, {items[i]}, interrupt_));
        if (marks.front().has_earlier_pause) found.states[i] = ItemState::paused;
      }
      // A run joins the hold of its caller.
      if (found.states[i] == ItemState::running && is_among(found.locks[i].holders, callers_))
        found.states[i] = ItemState::pending;
      if (found.states[i] == ItemState::running && schedule_.waits_for_others())
        check_overdue(found.locks[i]);
    }
    schedule_.on_states(found.states, found.calls, BootClock::now());
    if (found.pause) {
      pause_ = found.pause;
      schedule_.halt();
    }
    if (found.is_drained) drain();
    const bool has_work = std::ranges::count(found.states, ItemState::pending) > 0;
    if (!has_work) on_store_works();
    idle_inspections_ = !has_work && !schedule_.is_first_pass() ? idle_inspections_ + 1 : 0;
    if (idle_inspections_ > k_eager_inspections)
      schedule_.put_off_next_pass(connection_->rest(context_.deadline(), interrupt_));
    else
      connection_->keep_to_budget(context_.deadline(), interrupt_);
    return {};
  }

  // The request holds even if its sender cannot be read.
  void drain() {
    schedule_.halt();
    const auto& [lock, key] = *drain_request_;
    const auto request = context_.store->facets().markers->marker(lock, key, context_.deadline());
    drained_by_ = request && *request ? (*request)->who : ProcessInfo();
  }

  // A request that stays expires, and concerns no other call.
  void forget_drain_request() const {
    const auto& [lock, key] = *drain_request_;
    static_cast<void>(context_.store->facets().markers->clear_marker(lock, key, context_.deadline()));
  }

  // The work does not depend on a recount, so a failure only delays the counts.
  void recount() {
    const Items items = schedule_.items_to_recount(BootClock::now());
    if (items.empty()) return schedule_.on_recount({}, BootClock::now());
    keep_connection();
    if (const auto marks = read_new_marks(batch_, context_, items, interrupt_)) {
      schedule_.on_recount(done_flags(*marks), BootClock::now());
      if (!schedule_.is_recounting())
        schedule_.put_off_recount(connection_->rest(context_.deadline(), interrupt_));
    } else {
      connection_.reset();
      if (is_raised(interrupt_)) return;
      context_.explain(batch_.request.name, "cannot update its counts: " + marks.error().what);
      schedule_.put_off_recount(BootClock::now());
    }
    // A worker that has become idle must not wait for the rest of a long recount.
    wait({});
  }

  void check_overdue(const LockState& lock) {
    if (settings_.overdue.value > Duration::zero() && !overdue_.found() &&
        overdue_.check(context_, lock, Mode::exclusive))
      schedule_.end_with_this_pass();
  }

  Instant show_progress() { return progress_.update(schedule_.counts(), schedule_.estimate()); }

  void wait(Instant until) {
    if (BootClock::now() >= idle_at_) connection_.reset();
    if (connection_) until = std::min(until, idle_at_);
    if (schedule_.has_read_marks()) until = std::min(until, show_progress());
    workers_.wait(until, {[this] { schedule_.on_attempted(); },
                          [this](std::string_view item, const ItemResult& result) { on_end(item, result); }});
  }

  void on_end(std::string_view item, const ItemResult& result) {
    schedule_.on_end(item, result.end, BootClock::now());
    if (result.end == ItemEnd::refused)
      add_refused(*result.error, 1);
    else if (result.error)
      on_error(*result.error);
    else if (result.end != ItemEnd::untried)
      on_store_works();
    const auto other_mark = other_marks_.extract(item.data());
    if (result.end == ItemEnd::failed)
      state_.add_failure(batch_, schedule_, context_.store->describe(), item, result,
                         other_mark ? other_mark.mapped() : 0);
    if ((result.end == ItemEnd::changed || result.end == ItemEnd::missing) &&
        (!first_changed_ || is_earlier_item(item, first_changed_->first)))
      first_changed_ = {item, result.end};
    if (result.end == ItemEnd::rewritten) rewritten_.push_back(item);
  }

  void on_error(const Error& error) {
    connection_.reset();
    const Instant now = BootClock::now();
    const Instant since = away_since_.value_or(now);
    const WaitPolicy policy = wait_policy(settings_, since);
    // A call that waits for others' items outlasts a short outage, as any waiter does.
    const bool waits =
        policy.waits_for_store || (!schedule_.is_first_pass() && now < since + policy.reconnect);
    if (!waits || !is_transient(error.kind) || now >= policy.limit) {
      if (!error_ || error.kind == ErrorKind::unmarked) error_ = error;
      return schedule_.abort();
    }
    schedule_.put_off_requests(std::min(now + outage_pauses_.next(), policy.limit));
    if (!std::exchange(away_since_, since) && policy.waits_for_store) tell(error.what, "waiting for it");
  }

  void on_store_works() {
    outage_pauses_.restart();
    if (std::exchange(away_since_, std::nullopt) && settings_.if_unavailable.value == IfUnavailable::wait)
      tell("the store is back", {});
  }

  void tell(const std::string& what, const std::string& hint) const {
    ProgressLine::erase(context_.say, batch_.request);
    context_.tell(batch_.request.name, what, hint);
  }

  void tell_of_left_items(std::size_t left) const {
    std::vector<std::string> causes;
    std::string hint = "--dry-run shows which";
    if (!rewritten_.empty()) {
      const std::size_t others = rewritten_.size() - 1;
      causes.push_back(quoted_item(rewritten_.front()) + " has changed during its command" +
                       (others == 0 ? "" : ", like " + std::to_string(others) + " more"));
      hint = "such a file gets no mark, so the next call runs its command again";
    }
    if (first_changed_) {
      const auto& [item, end] = *first_changed_;
      causes.push_back(quoted_item(item) + (end == ItemEnd::missing ? " is missing" : " has changed"));
      hint = "list the files anew, and start klock each again";
    }
    if (drained_by_) {
      const std::string reason = escape_text(drained_by_->message, 500);
      causes.push_back("drained by " + describe_process(*drained_by_) +
                       (reason.empty() ? "" : ": " + reason));
      hint = "leave them to other calls, or start klock each again";
    }
    if (pause_) {
      causes.push_back(describe_pause(*pause_));
      hint = "after '" + context_.command("resume") + "', start klock each again";
    }
    if (refusal_) {
      causes.push_back(refusal_->what +
                       (refused_ == 1 ? "" : ", like " + std::to_string(refused_ - 1) + " more"));
      hint = refusal_->hint.text;
    }
    if (schedule_.has_most_failures()) {
      causes.push_back("--max-failures " + std::to_string(*batch_.request.max_failures) + " is reached");
      hint = "mend what has failed, and start klock each again";
    }
    tell(std::to_string(left) + (left == 1 ? " item is left: " : " items are left: ") +
             (causes.empty() ? "busy or paused" : join(causes, ", and ")),
         hint);
  }

  int refuse_missing_files() const {
    const Error error{ErrorKind::no_file,
                      "no listed file exists, such as " + quoted_item(batch_.items.front()),
                      "with --changed, list each file by its path from the working directory"};
    state_.set_refusal(about(batch_.request.name, error, {}));
    return context_.fail(batch_.request.name, error);
  }

  ExitResult conclude() const {
    if (signal_ != 0) return interruption(signal_);
    if (error_) return {context_.fail(batch_.request.name, *error_)};
    const ItemCounts counts = schedule_.counts();
    if (refusal_) {
      tell_of_left_items(std::max(counts.left, refused_));
      if (counts.failed_here == 0) state_.drop_result();
      return {k_exit_refused};
    }
    if (batch_.are_all_files_missing() && !is_list_known_ && counts.done == 0 && !pause_ && !drained_by_)
      return {refuse_missing_files()};
    if (counts.left > 0 && overdue_.found()) return {overdue_.report(context_, batch_.request)};
    // -E 0 says that left items are no news. But work that was done and has no mark will be repeated.
    const bool tells = settings_.conflict_exit_code.value != k_exit_ok || context_.say.verbose() ||
                       schedule_.has_most_failures() || !rewritten_.empty();
    if (counts.left > 0 && tells) tell_of_left_items(counts.left);
    return {counts.failed_here > 0 ? k_exit_item_failed : counts.left > 0 ? k_exit_busy : k_exit_ok};
  }

  const Batch& batch_;
  const Context context_;
  const Settings& settings_ = context_.settings;
  SignalReader& signals_;
  CallState& state_;
  const Interrupt interrupt_{signals_.fd()};
  const int item_signal_ = stop_signal(settings_).value_or(SIGTERM);  // the call's plan has checked it
  const std::vector<Token> callers_ = ancestor_tokens();
  Schedule schedule_{batch_.items, batch_.request.parallel, settings_.wait.value,
                     batch_.request.max_failures};
  Workers workers_{batch_, context_, signals_};
  ProgressLine progress_{context_.say, batch_.request};

  std::optional<MarkerName> drain_request_ = drain_request(batch_.names.batch(), batch_.id);
  std::optional<KeptConnection> connection_;
  Instant idle_at_{};
  int idle_inspections_ = 0;
  std::optional<Instant> away_since_;
  Backoff outage_pauses_ = k_outage_pauses;
  bool can_mark_ = false;
  bool can_extend_ = true;
  bool is_list_known_ = false;                       // an inspected item had a mark, or was running
  std::map<const char*, std::int64_t> other_marks_;  // of the inspected items: see ItemFailure::mark_ms
  std::set<const char*> earlier_paused_;  // the items with ItemMark::has_earlier_pause at the start
  std::optional<std::pair<std::string_view, ItemEnd>> first_changed_;  // or missing
  Items rewritten_;
  std::optional<Error> refusal_;  // of the first item that is marked in another state directory
  std::size_t refused_ = 0;

  // Why the call ends early, in the order of precedence.
  int signal_ = 0;
  std::optional<Error> error_;
  Overdue overdue_;
  std::optional<Pause> pause_;
  std::optional<ProcessInfo> drained_by_;
};

}  // namespace

int dispatch_items(const Batch& batch, const Context& context, const SignalReader& signals,
                   CallState& state) {
  set_command_line("klock-dispatcher");
  auto reader = signals.reopen();
  if (!reader) return report_failure(context.say, batch.request.name, {}, reader.error());
  const ExitResult end = Dispatcher(batch, context, *reader, state).run();
  if (end.die_of != 0) die_of(end.die_of);
  return end.status;
}

}  // namespace klock
