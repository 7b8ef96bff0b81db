// SPDX-License-Identifier: MIT
#include "app/holds/hold_ending.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_least_patience = std::chrono::minutes(10);
constexpr Duration k_release_in_background = std::chrono::seconds(10);
// A try that is under way when the store returns sends its first packet again within half of its time. The
// time that waiters leave for a late mark covers that, a pause and a login.
constexpr Duration k_longest_try_of_mark = std::chrono::seconds(5);
// A signal may come by chance, as when a caller stops its nested run, and must not leave the lock taken for
// the rest of the lease.
constexpr Duration k_try_after_signal = Milliseconds(300);
constexpr Instant k_at_once{};

Instant end_of(Duration time, Instant begin) {
  return time == Duration::max() ? k_never : begin + time;
}

}  // namespace

void EndPlan::add_survivors(const std::string& warning, const std::optional<StopRequest>& request) {
  if (warning.empty()) return;
  end.reason += "; " + warning;
  if (request) survivors = {*request, warning};
}

bool earns_mark(const CommandOutcome& outcome) {
  return outcome.wait_status == 0 && outcome.passed_on == 0 && outcome.stopped == StopCause::none &&
         outcome.lost.empty();
}

EndPlan plan_end(const CommandOutcome& outcome, bool wants_mark, const Settings& settings) {
  const bool marks = wants_mark && earns_mark(outcome);
  EndPlan plan{.end = {.kind = EventKind::released,
                       .reason = describe_end(outcome),
                       .succeeded = result_of(outcome) == RunResult::succeeded && marks == wants_mark},
               .mark = marks ? EndPlan::Mark::earned : EndPlan::Mark::none,
               .flushes = marks && settings.sync.value,
               .has_worked = true};
  plan.add_survivors(outcome.survivor, outcome.lost.empty() ? outcome.stop_request : std::nullopt);
  return plan;
}

EndPlan plan_mark(EndPlan::Mark mark, MarkNote note, bool flushes) {
  return {{.note = std::move(note)}, EndPlan::Hold::none, mark, flushes};
}

Patience Patience::of(const Settings& settings) {
  const std::optional<Duration>& wait = settings.wait.value;
  const bool waits_for_ever = settings.if_unavailable.value == IfUnavailable::wait && !wait;
  return {settings.store_timeout.value,
          waits_for_ever ? Duration::max() : std::max(k_least_patience, wait.value_or(Duration()))};
}

Patience Patience::in_background(const Settings& settings) {
  Patience patience = of(settings);
  patience.release = k_release_in_background;
  patience.despite_signal = patience.request;
  return patience;
}

HoldEnding::HoldEnding(EndPlan plan, const Patience& patience, Instant lease_end, Instant now)
    : plan_(std::move(plan)), patience_(patience), lease_end_(lease_end) {
  if (plan_.flushes)
    step_ = Step::flush;
  else if (!plan_.survivors)
    begin_release(now);
}

HoldEnding::Next HoldEnding::next(Instant now) {
  if (step_ == Step::release && now >= limit()) {
    outcome_.release = HoldOutcome::Release::unconfirmed;
    end_release(now);
  }
  if (step_ == Step::add_mark && now >= limit()) {
    outcome_.mark = HoldOutcome::Mark::missing;
    step_ = Step::finish;
  }
  if (step_ != Step::release && step_ != Step::add_mark) return {step_};
  if (now < not_before_) return {Step::wait, std::min(not_before_, limit())};
  if (step_ == Step::add_mark) return {step_, std::min(limit(), now + k_longest_try_of_mark)};
  if (plan_.hold == EndPlan::Hold::held && now >= lease_end_) {
    plan_.hold = EndPlan::Hold::lost;
    plan_.end.reason = k_lease_ended_first;
    outcome_.release = HoldOutcome::Release::lease_over;
  }
  const bool is_lost = plan_.hold == EndPlan::Hold::lost;
  return {step_, std::min(limit(), is_lost ? now + Hold::k_time_to_log_loss : lease_end_)};
}

// Until when the user is willing to wait for an earned mark; see Patience::of().
Instant HoldEnding::end_of_wait_for_mark() const {
  const Instant end_of_patience = end_of(patience_.mark, release_begun_);
  if (signals_ == 0) return end_of_patience;
  if (signals_ == 1) return std::min(end_of_patience, lease_end_);
  return k_at_once;
}

// When the release is given up, or a mark that has no more time than that.
Instant HoldEnding::limit_of_release() const {
  Instant limit = end_of(patience_.release, release_begun_);
  // A hold whose lease is over gets only a first try, which logs its loss.
  const bool is_first_try = step_ != Step::add_mark && tries_ == 0;
  if (!is_first_try) limit = std::min(limit, lease_end_);
  // A release that is to set an earned mark outlasts the cutoff for as long as that mark would.
  if (owes_mark()) return std::min(limit, std::max(cutoff_, end_of_wait_for_mark()));
  return std::min(limit, cutoff_);
}

// When the present step is given up.
Instant HoldEnding::limit() const {
  if (step_ == Step::add_mark && owes_mark()) return std::max(least_for_mark_, end_of_wait_for_mark());
  return limit_of_release();
}

HoldEnd HoldEnding::end() const {
  if (plan_.hold == EndPlan::Hold::lost) return {EventKind::lost, plan_.end.reason};
  HoldEnd end = plan_.end;
  end.write_mark = plan_.mark != EndPlan::Mark::none;
  return end;
}

void HoldEnding::begin(Step step) {
  step_ = step;
  not_before_ = {};
  pauses_.restart();
}

// A quiet end has no reason of its own.
void HoldEnding::fail_work(const std::string& why) {
  plan_.mark = EndPlan::Mark::none;
  plan_.end.succeeded = false;
  if (std::exchange(plan_.end.is_quiet, false)) plan_.end.reason = why;
  if (step_ == Step::add_mark) step_ = Step::finish;
}

void HoldEnding::on_flushed(const Status& flushed, Instant now) {
  if (!flushed) {
    outcome_.flush_error = flushed.error();
    fail_work(flushed.error().what);
  }
  begin_release(now);
}

// A lease that has only run out was still good when the work ended. Any other loss may be older than that.
void HoldEnding::on_lost(const Lost& loss) {
  plan_.hold = EndPlan::Hold::lost;
  if (outcome_.is_settled || loss.expired || !plan_.has_worked) return;
  outcome_.was_lost = true;
  outcome_.loss = loss;
  fail_work("the lease was lost: " + describe_loss(loss));
}

void HoldEnding::on_other_lock_lost() {
  fail_work(plan_.end.reason);
}

void HoldEnding::begin_release(Instant now) {
  release_begun_ = now;
  // At a shutdown the store may be gone already, and the host must not wait for the end of the lease.
  if (signals_ > 0) cutoff_ = now + patience_.request;
  begin(Step::release);
  if (plan_.hold == EndPlan::Hold::none) end_release(now);
}

void HoldEnding::on_released(const ReleaseResult& released, Instant now) {
  const bool is_repeated = ++tries_ > 1;
  if (plan_.hold == EndPlan::Hold::lost) {
    if (outcome_.release != HoldOutcome::Release::lease_over) outcome_.release = HoldOutcome::Release::lost;
    return end_release(now);
  }
  if (released.status == Released::interrupted) return;
  outcome_.stop = released.stop;
  outcome_.reclaimed = released.reclaimed;
  const bool is_done = released.status == Released::done;
  if (plan_.has_worked && (released.is_assumed || (is_repeated && !is_done))) return begin(Step::verify);
  on_hold_ended(is_done, is_done && released.mark, now);
}

void HoldEnding::on_verified(bool shows_loss, bool has_mark, Instant now) {
  on_hold_ended(!shows_loss, !shows_loss && has_mark, now);
}

void HoldEnding::on_hold_ended(bool was_ours, bool has_mark, Instant now) {
  if (!was_ours) outcome_.release = HoldOutcome::Release::not_ours;
  outcome_.was_lost = !was_ours && plan_.has_worked && !outcome_.is_settled;
  if (has_mark && plan_.mark != EndPlan::Mark::none) outcome_.mark = HoldOutcome::Mark::with_release;
  if (has_mark || outcome_.was_lost) plan_.mark = EndPlan::Mark::none;
  end_release(now);
}

// An optional mark is not added once its lock is free, because somebody else may have had the lock since.
void HoldEnding::end_release(Instant now) {
  const bool is_store_away = outcome_.release == HoldOutcome::Release::unconfirmed;
  least_for_mark_ = is_store_away ? Instant() : now + patience_.request;
  const bool is_only_task = plan_.hold == EndPlan::Hold::none && plan_.mark == EndPlan::Mark::optional;
  begin(owes_mark() || is_only_task ? Step::add_mark : Step::finish);
}

void HoldEnding::on_mark_added() {
  plan_.mark = EndPlan::Mark::none;
  outcome_.mark = HoldOutcome::Mark::added;
  step_ = Step::finish;
}

void HoldEnding::on_error(const Error& error, bool takes_our_login, Instant now) {
  if (step_ == Step::release && plan_.hold == EndPlan::Hold::lost) return on_released({}, now);
  if (step_ == Step::release) ++tries_;
  outcome_.trouble = error.what;
  const bool is_outage = is_transient(error.kind) || (error.kind == ErrorKind::refused && !takes_our_login);
  if (is_outage) {
    not_before_ = now + pauses_.next();
  } else if (step_ == Step::release) {
    outcome_.release = HoldOutcome::Release::unconfirmed;
    end_release(now);
  } else {
    outcome_.mark = HoldOutcome::Mark::missing;
    step_ = Step::finish;
  }
}

void HoldEnding::on_signal(Instant now) {
  ++signals_;
  const Instant last_try = std::max(now + k_try_after_signal, release_begun_ + patience_.despite_signal);
  cutoff_ = std::min(cutoff_, tries_ == 0 || owes_mark() ? now + patience_.request : last_try);
  begin(step_);
}

void HoldEnding::hurry(Duration time, Instant now) {
  cutoff_ = std::min(cutoff_, now + time);
}

}  // namespace klock
