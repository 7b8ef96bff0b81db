// SPDX-License-Identifier: MIT
#include "app/each/holds/pipelined_holds.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>

#include <cerrno>

namespace klock {
namespace {

constexpr Duration k_check_interval = Milliseconds(500);
// A removed lock file would let others in.
constexpr Duration k_file_check_interval = Milliseconds(100);
// Nothing is left to stop, and most such holds are released after the next flush.
constexpr Duration k_check_interval_after_end = Milliseconds(1500);
// Most flushes are over sooner, and a check would add half to the cost of their items.
constexpr Duration k_time_to_settle = Milliseconds(250);

// A hold that is due for a check. If a round cannot take all, the least go first.
struct DueCheck {
  enum class Rank { invocation, renewal, confirmation } rank;
  Instant since;
  HoldId id;
  bool renews;

  auto operator<=>(const DueCheck&) const = default;
};

}  // namespace

PipelinedHolds::PipelinedHolds(const Context& context, StoreAccess& access, const GuardedCommand* guard)
    : context_(context), access_(access), guard_(guard) {
  tries_.set_stop_margin(kill_after_within_lease(context.settings));
}

Status PipelinedHolds::open(Hold& hold, const Lease& lease) {
  has_requests_.reset(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (has_requests_) has_news_.reset(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (has_news_) interruption_.reset(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
  if (!interruption_) return system_failure("cannot prepare the renewal thread", errno);
  Entry& own = entries_[k_hold_of_invocation] = {{nullptr, nullptr, lease}, &hold};
  plan_renewal(own, first_renewal(lease, ttl_));
  next_check_ = BootClock::now() + k_file_check_interval;
  due_ = next_due();
  capacity_ = find_capacity();
  return {};
}

Status PipelinedHolds::start() {
  const int code = thread_.start([this] {
    while (!is_stopped_) {
      wait_ready(has_requests_.get(), POLLIN, due_, {});
      work();
    }
    const StoreTurn turn(access_, context_);
    if (!has_failed_) KeptConnection(*context_.store).end_round(true, turn.deadline(), {});
  });
  if (code == 0) return {};
  Error error = system_failure("cannot start the renewal thread", code).error;
  error.hint = k_thread_hint;
  return Unexpected(std::move(error));
}

void PipelinedHolds::stop(bool interrupts) {
  if (!thread_.is_joinable()) return;
  request([this] { is_stopped_ = true; });
  if (interrupts) arm_timer(interruption_.get(), BootClock::now());
  thread_.join();
}

void PipelinedHolds::request(std::function<void()> change, bool is_urgent) {
  Locked locked(mutex_);
  requests_.push_back(std::move(change));
  const bool wakes = is_urgent && !std::exchange(is_woken_, true);
  locked.unlock();
  if (wakes) eventfd_write(has_requests_.get(), 1);
}

void PipelinedHolds::take(std::vector<std::pair<HoldId, SharedClaim>> claims) {
  request([this, claims = std::move(claims)]() mutable { take_ = {std::move(claims)}; });
}

void PipelinedHolds::attach(HoldId id, Claim claim) {
  request([this, id, claim = std::move(claim)] {
    entries_[id] = {{std::make_shared<const Claim>(claim), context_.store->attach(claim)}};
    next_renewal_ = {};
  });
}

void PipelinedHolds::note_start(HoldId id) {
  const auto change = [this, id] {
    Hold& hold = *entries_.at(id).hold;
    static_cast<void>(hold.set_command_started(true));
    hold.do_deferred_work();
  };
  request(change, false);
}

void PipelinedHolds::note_end(HoldId id) {
  const auto change = [this, id] {
    entries_.at(id).has_ended = true;
    entries_.at(id).check_from = BootClock::now() + k_check_interval_after_end;
  };
  request(change, false);
}

void PipelinedHolds::settle(std::vector<HoldId> ids) {
  request([this, ids = std::move(ids)] {
    const Instant due = BootClock::now() + k_time_to_settle;
    for (const HoldId id : ids)
      if (Entry& entry = entries_.at(id); !entry.is_settled) entry.check_from = due;
    next_check_ = std::min(next_check_, due);
  });
}

void PipelinedHolds::expire(HoldId id) {
  request([this, id] { lose(id, {.why = tries_.why_expired(), .expired = true}); });
}

void PipelinedHolds::end(HoldId id, HoldEnding ending) {
  request([this, id, ending = std::move(ending)]() mutable {
    auto node = entries_.extract(id);
    if (!node) return tell(id, HoldOutcome{});  // a take that has failed did not get this lock
    Entry& entry = node.mapped();
    ending.on_renewed(entry.lock.lease.deadline);
    if (entry.is_settled) ending.on_settled();
    if (entry.loss) ending.on_lost(*entry.loss);
    endings_.add(id, std::move(entry.lock), std::move(ending));
  });
}

void PipelinedHolds::end_unheld(HoldId id, Claim claim, HoldEnding ending, bool has_started) {
  request([this, id, claim = std::move(claim), ending = std::move(ending), has_started] {
    entries_.erase(id);
    auto hold = ending.plan().hold == EndPlan::Hold::none ? nullptr : context_.store->attach(claim);
    if (hold) static_cast<void>(hold->set_command_started(has_started));
    endings_.add(id, {std::make_shared<const Claim>(claim), std::move(hold)}, ending);
  });
}

void PipelinedHolds::on_signal() {
  request([this] { endings_.on_signal(); });
  hurry(context_.settings.store_timeout.value);
}

void PipelinedHolds::hurry(Duration time) {
  arm_timer(interruption_.get(), BootClock::now() + time);
  request([this, time] {
    arm_timer(interruption_.get(), k_never);
    hurry_ = std::min(time, hurry_.value_or(time));
    endings_.hurry(*hurry_);
  });
}

std::vector<HoldNews> PipelinedHolds::take_news() {
  eventfd_t count = 0;
  eventfd_read(has_news_.get(), &count);
  const Locked locked(mutex_);
  if (!news_.empty()) capacity_ = published_capacity_;
  return std::exchange(news_, {});
}

void PipelinedHolds::publish_news() {
  if (round_news_.empty()) return;
  const StoreCapacity capacity = find_capacity();
  Locked locked(mutex_);
  published_capacity_ = capacity;
  std::ranges::move(std::exchange(round_news_, {}), std::back_inserter(news_));
  locked.unlock();
  eventfd_write(has_news_.get(), 1);
}

StoreCapacity PipelinedHolds::find_capacity() const {
  return {size_.get(), rate_.renewable_locks(), context_.store->diagnostics().free_space(),
          entries_.size() - 1 + endings_.count_holds()};
}

Instant PipelinedHolds::due() {
  const Locked locked(mutex_);
  return is_woken_ ? Instant() : due_;
}

void PipelinedHolds::work() {
  const StoreTurn turn(access_, context_);
  eventfd_t count = 0;
  eventfd_read(has_requests_.get(), &count);
  Locked locked(mutex_);
  const auto requests = std::exchange(requests_, {});
  is_woken_ = false;
  locked.unlock();
  if (const Instant now = BootClock::now(); due_ != Instant() && now >= due_) tries_.note_wake_up(now, due_);
  for (const auto& change : requests) change();
  if (const Instant now = BootClock::now(); !is_stopped_ && now >= next_due()) perform_round(now);
  publish_news();
  due_ = next_due();
}

Instant PipelinedHolds::next_due() {
  if (has_failed_) return not_before_;
  return take_ ? Instant() : std::min({next_check_, next_renewal_, endings_.times().due});
}

void PipelinedHolds::plan_renewal(Entry& entry, Instant time) {
  entry.renew_at = time;
  next_renewal_ = std::min(next_renewal_, time);
}

void PipelinedHolds::lose(HoldId id, Lost loss) {
  Entry& entry = entries_.at(id);
  if (entry.loss) return;
  entry.loss = loss;
  if (!entry.is_settled) tell(id, std::move(loss));
}

Instant PipelinedHolds::end_of_request(Instant now) {
  const Entry& own = entries_.at(k_hold_of_invocation);
  const Instant lease_end = own.lock.lease.deadline;
  const bool has_lease = !own.loss && lease_end != k_never && now < lease_end;
  const Instant end = has_lease ? tries_.end_of_try(now, lease_end) : context_.deadline();
  return hurry_ ? std::min(end, std::max(now + *hurry_, endings_.times().limit)) : end;
}

void PipelinedHolds::perform_request(Round& round) {
  const std::size_t locks = round.request.size();
  const auto kind = round.request.only_reads() ? LinkRate::Kind::read : LinkRate::Kind::write;
  const Instant begun = BootClock::now();
  std::exchange(round.request, {}).perform(round.deadline, round.interrupt);
  if (has_leases_ && locks > 0 && !round.has_failed) rate_.note(kind, locks, BootClock::now() - begun);
}

void PipelinedHolds::perform_round(Instant now) {
  Round round{now, end_of_request(now), Interrupt{interruption_.get()}, !has_leases_};
  const bool checks_all = has_failed_ || now >= std::min(next_check_, next_renewal_);
  bool has_more_checks = false;
  Checks checks = checks_all ? choose_checks(now, has_more_checks) : Checks();
  const std::size_t most = size_.get();
  const std::size_t count =
      std::max({checks.size(), take_ ? take_->claims.size() : 0, std::min(endings_.size(), most)});
  // A large request may run out of time, which must not cost the invocation its lease. If the renewal fails,
  // the rest gets no new time.
  const std::pair own_renewal(k_hold_of_invocation, Hold::Extend::yes);
  if (has_leases_ && count > RequestSize::k_few && std::erase(checks, own_renewal) > 0) {
    add_check(round, own_renewal.first, own_renewal.second);
    perform_request(round);
    if (!round.has_failed) round.deadline = end_of_request(round.begun = BootClock::now());
  }
  const bool tells_of_size = has_leases_ && !round.has_failed;

  for (const auto& [id, extend] : checks) add_check(round, id, extend);
  if (take_) add_take(round);
  endings_.add_releases(round, most);
  perform_request(round);
  if (take_) answer_take();
  endings_.complete(round, most);
  for (auto& [id, outcome] : endings_.take_finished()) tell(id, std::move(outcome));
  if (tells_of_size)
    size_.note(count, BootClock::now() - round.begun, round.deadline - round.begun, round.has_failed);
  publish_news();

  const Instant rested = KeptConnection(*context_.store).end_round(false, round.deadline, round.interrupt);
  const Instant end = BootClock::now();
  has_failed_ = round.has_failed;
  const Entry& own = entries_.at(k_hold_of_invocation);
  if (has_failed_)
    not_before_ = std::min(end + pauses_.next(), own.loss ? k_never : own.lock.lease.deadline);
  else
    pauses_.restart();
  if (!checks_all) return;
  // A slow store must leave time for the work.
  const Duration pause = std::max(check_interval(), 3 * (end - now));
  next_check_ = has_more_checks ? end : std::max(end + pause, rested);
  if (!has_leases_) show_descriptors();
}

// The more holds there are, the less often each is checked, so that the checks leave time for the work.
Duration PipelinedHolds::check_interval() const {
  return (has_leases_ ? k_check_interval : k_file_check_interval) *
         static_cast<int>(1 + entries_.size() / std::max(size_.get(), 4 * RequestSize::k_few));
}

// Renewals that are due soon come early, so that they share a round.
PipelinedHolds::Checks PipelinedHolds::choose_checks(Instant now, bool& has_more) {
  next_renewal_ = k_never;
  std::vector<DueCheck> due;
  for (auto& [id, entry] : entries_) {
    // After being suspended or frozen we must not assume that we still hold the lock.
    if (now >= entry.lock.lease.deadline) lose(id, {.why = tries_.why_expired(), .expired = true});
    if (entry.loss) continue;
    const bool is_item = id != k_hold_of_invocation;
    const bool renews = entry.renew_at <= now + renewal_interval(ttl_) / 4 || (has_failed_ && !is_item);
    if (!renews) next_renewal_ = std::min(next_renewal_, entry.renew_at);
    if (!renews && now < entry.check_from) continue;
    if (!is_item)
      due.push_back({DueCheck::Rank::invocation, now, id, renews});
    else if (renews)
      due.push_back({DueCheck::Rank::renewal, entry.renew_at, id, renews});
    else
      due.push_back({DueCheck::Rank::confirmation, entry.check_from, id, renews});
  }
  std::ranges::sort(due);
  has_more = due.size() > size_.get();
  due.resize(std::min(due.size(), size_.get()));
  Checks checks;
  for (const DueCheck& one : due)
    checks.emplace_back(one.id, one.renews || !has_leases_ ? Hold::Extend::yes : Hold::Extend::no);
  return checks;
}

void PipelinedHolds::add_check(Round& round, HoldId id, Hold::Extend extend) {
  round.request.check(*entries_.at(id).hold, extend, [this, &round, id, extend](Result<Renewal> renewal) {
    on_checked(round, id, extend, std::move(renewal));
  });
}

void PipelinedHolds::on_checked(Round& round, HoldId id, Hold::Extend extend, Result<Renewal> renewal) {
  Entry& entry = entries_.at(id);
  const bool is_own = id == k_hold_of_invocation;
  const bool extends = extend == Hold::Extend::yes;
  if (!renewal && is_own && tries_.note_try(round.begun, &renewal.error()))
    tell(id, Trouble{renewal.error(), entry.lock.lease.deadline});
  if (!renewal || std::holds_alternative<Interrupted>(*renewal)) {
    round.has_failed = true;
    return;
  }
  round.is_logged_in |= is_own;
  if (auto loss = loss_in(*renewal)) {
    if (extends) return lose(id, *std::move(loss));
    // Only a renewal restores a hold that the store has forgotten.
    return plan_renewal(entry, round.begun);
  }
  auto& renewed = std::get<Renewed>(*renewal);
  if (extends) {
    entry.lock.lease.deadline = renewed.deadline;
    // A round may send the renewal long after its begin, and counting from that would crowd a narrow link.
    const Lease as_renewed{
        .acquired_at = BootClock::now(), .deadline = renewed.deadline, .joined = entry.lock.lease.joined};
    plan_renewal(entry, first_renewal(as_renewed, ttl_));
  }
  if (is_own || (extends && has_leases_)) tell(id, Confirmed{entry.lock.lease.deadline});
  if (is_own && tries_.note_try(round.begun, nullptr)) tell(id, Recovered{});
  if (is_own && renewed.reclaimed) tell(id, Reclaimed{});
  entry.is_settled |= entry.has_ended && !renewed.stop;
  // The next check of all holds is not for this one, if it comes early.
  if (!is_own)
    entry.check_from =
        round.begun + std::max(check_interval(), entry.has_ended ? k_check_interval_after_end : Duration());
  if (renewed.stop && !entry.is_settled && !std::exchange(entry.is_asked, true))
    tell(id, StopAsked{*std::move(renewed.stop)});
}

void PipelinedHolds::add_take(Round& round) {
  const Status can_mark = can_mark_ ? Status() : context_.store->facets().marks->prepare_marks();
  can_mark_ = can_mark.has_value();
  if (!can_mark) take_->error = can_mark.error();
  for (std::size_t i = 0; can_mark && i < take_->claims.size(); ++i)
    round.request.attempt(
        *take_->acquisitions.emplace_back(context_.store->acquire(*take_->claims[i].second)),
        [this, &round, i](Result<Attempt> attempt) {
          on_attempt(round, i, std::move(attempt));
          // The local store releases one lock after another, and the workers need not wait
          // for that. With a server, the next take depends on the time of this round.
          if (!has_leases_ && i + 1 == take_->claims.size()) answer_take();
        });
}

void PipelinedHolds::on_attempt(Round& round, std::size_t index, Result<Attempt> attempt) {
  if (attempt && std::holds_alternative<Interrupted>(*attempt))
    attempt = failure(ErrorKind::unreachable, "interrupted");
  round.has_failed |= !attempt;
  if (!attempt && !take_->error) take_->error = attempt.error();
  if (attempt) take_->taken.push_back({*attempt});
  const Lease* const lease = attempt ? std::get_if<Lease>(&*attempt) : nullptr;
  const bool may_be_taken = !attempt && has_leases_ && is_transient(attempt.error().kind);
  if (lease == nullptr && !may_be_taken) return;
  auto& [id, claim] = take_->claims[index];
  Entry& entry = entries_[id] = {{std::move(claim), take_->acquisitions[index]->take_hold(),
                                  lease != nullptr ? *lease : Lease{.deadline = round.begun + ttl_}}};
  plan_renewal(entry, first_renewal(entry.lock.lease, ttl_));
  entry.check_from = round.begun + check_interval();
  if (lease != nullptr) take_->taken.back().descriptors = entry.hold->descriptors();
}

void PipelinedHolds::answer_take() {
  if (!take_->error && !has_leases_) show_new_descriptors(take_->taken);
  tell(k_no_hold, take_->error ? TakenLocks(Unexpected(*take_->error)) : std::move(take_->taken));
  take_.reset();
  publish_news();
}

void PipelinedHolds::show_descriptors() {
  std::vector<int> descriptors;
  for (const auto& [id, entry] : entries_)
    std::ranges::copy(entry.hold->descriptors(), std::back_inserter(descriptors));
  endings_.add_descriptors(descriptors);
  shown_ = entries_.size() + endings_.size();
  if (guard_ != nullptr) guard_->keep_open(descriptors);
}

// A thousand holds may be waiting for a flush, and sending them all after each take would be slow.
void PipelinedHolds::show_new_descriptors(const std::vector<TakenLock>& taken) {
  shown_ += taken.size();
  const std::size_t in_use = entries_.size() + endings_.size();
  const std::size_t most_released = in_use / 4;  // whose descriptors the guard may still have
  if (shown_ > in_use + most_released) return show_descriptors();
  std::vector<int> descriptors;
  for (const TakenLock& one : taken) std::ranges::copy(one.descriptors, std::back_inserter(descriptors));
  guard_->keep_open_too(descriptors);
}

}  // namespace klock
