// SPDX-License-Identifier: MIT
#include "app/each/holds/pipelined_holds.hpp"

#include <poll.h>
#include <sys/eventfd.h>

#include <cerrno>
#include <tuple>

namespace klock {
namespace {

constexpr Duration k_check_interval = Milliseconds(500);
// A removed lock file would let others in.
constexpr Duration k_file_check_interval = Milliseconds(100);
// Nothing is left to stop, and most such holds are released after the next flush.
constexpr Duration k_check_interval_after_end = Milliseconds(1500);
constexpr Duration k_time_to_settle = Milliseconds(20);

}  // namespace

struct PipelinedHolds::Round {
  // Whether a request that has failed with `why` is worth another try.
  bool is_outage(const Error& why) const {
    return is_transient(why.kind) || is_raised(interrupt) ||
           (why.kind == ErrorKind::refused && !is_logged_in);
  }

  Instant begun, deadline;
  Interrupt interrupt;
  bool is_logged_in;  // as far as this round has shown
  bool checks_all = false, has_more_checks = false, has_failed = false, has_marked = false;
  std::vector<std::pair<HoldId, Hold::Extend>> checks = {};
  std::vector<HoldId> releases = {};
  std::vector<std::unique_ptr<Acquisition>> attempts = {};
};

PipelinedHolds::PipelinedHolds(const Context& context, StoreAccess& access, const GuardedCommand* guard)
    : context_(context), access_(access), guard_(guard) {
  tries_.set_stop_margin(kill_after_within_lease(context.settings));
}

Status PipelinedHolds::start(Hold& hold, const Lease& lease) {
  for (Fd* const event : {&has_requests_, &has_news_, &interrupted_}) {
    event->reset(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!*event) return system_failure("cannot prepare the renewal thread", errno);
  }
  note_lease(entries_[k_hold_of_call] = {nullptr, &hold, lease}, lease.deadline);
  next_renewal_ = entries_[k_hold_of_call].renew_at;
  next_check_ = BootClock::now() + k_file_check_interval;
  const int code = thread_.start([this] { run(); });
  if (code == 0) return {};
  Error error = system_failure("cannot start the renewal thread", code).error;
  error.hint = k_thread_hint;
  return Unexpected(std::move(error));
}

void PipelinedHolds::stop() {
  if (!thread_.is_joinable()) return;
  // A quick round is not interrupted, as that would cost the connection.
  request([this] { is_stopped_ = true; });
  thread_.join();
}

void PipelinedHolds::request(std::function<void()> change, bool is_urgent) {
  Locked locked(mutex_);
  requests_.push_back(std::move(change));
  const bool wakes = is_urgent && !std::exchange(is_woken_, true);
  locked.unlock();
  if (wakes) eventfd_write(has_requests_.get(), 1);
}

Result<std::vector<PipelinedHolds::Taken>> PipelinedHolds::take(
    std::vector<std::pair<HoldId, Claim>> claims) {
  const auto wanted = std::make_shared<Take>(Take{std::move(claims), {}});
  auto result = wanted->result.get_future();
  request([this, wanted] { take_ = std::move(*wanted); });
  return result.get();
}

void PipelinedHolds::attach(HoldId id, Claim claim) {
  request([this, id, claim = std::move(claim)] {
    entries_[id] = {context_.store->attach(claim)};
    next_renewal_ = {};
  });
}

void PipelinedHolds::note_start(HoldId id) {
  request(
      [this, id] {
        Hold& hold = *entries_.at(id).hold;
        static_cast<void>(hold.set_command_started(true));
        hold.do_deferred_work();
      },
      false);
}

void PipelinedHolds::note_end(HoldId id) {
  request(
      [this, id] {
        entries_.at(id).has_ended = true;
        entries_.at(id).check_from = BootClock::now() + k_check_interval_after_end;
      },
      false);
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
  request([this, id] { entries_.at(id).lease.deadline = next_check_ = not_before_ = {}; });
}

void PipelinedHolds::release(HoldId id, HoldEnd end) {
  request([this, id, end = std::move(end)] {
    const auto found = entries_.find(id);
    if (found == entries_.end()) return tell(id, HoldEnded{});
    found->second.end = end;
    releases_.push_back(id);
  });
}

void PipelinedHolds::add_marker(HoldId id, Claim claim, std::string note) {
  request([this, marker = LateMarker{id, std::move(claim), std::move(note)}] {
    late_markers_.push_back(marker);
  });
}

void PipelinedHolds::give_up() {
  const Locked locked(mutex_);
  eventfd_write(interrupted_.get(), 1);
  requests_.emplace_back([this] {
    eventfd_t count = 0;
    eventfd_read(interrupted_.get(), &count);
    for (const HoldId id : std::exchange(releases_, {})) {
      entries_.erase(id);
      tell(id, HoldEnded{});
    }
    const auto unconfirmed = failure(ErrorKind::unreachable, "the store has not confirmed it in time");
    for (const LateMarker& marker : std::exchange(late_markers_, {}))
      tell(marker.id, MarkerAdded{unconfirmed});
  });
  eventfd_write(has_requests_.get(), 1);
}

std::vector<HoldNews> PipelinedHolds::take_news() {
  eventfd_t count = 0;
  eventfd_read(has_news_.get(), &count);
  const Locked locked(mutex_);
  return std::exchange(news_, {});
}

void PipelinedHolds::publish_news() {
  if (round_news_.empty()) return;
  Locked locked(mutex_);
  std::ranges::move(std::exchange(round_news_, {}), std::back_inserter(news_));
  locked.unlock();
  eventfd_write(has_news_.get(), 1);
}

void PipelinedHolds::run() {
  while (!is_stopped_) {
    const Instant due = next_due();
    wait_ready(has_requests_.get(), POLLIN, due, {});
    const StoreTurn turn(access_, context_);
    eventfd_t count = 0;
    eventfd_read(has_requests_.get(), &count);
    Locked locked(mutex_);
    const auto requests = std::exchange(requests_, {});
    is_woken_ = false;
    locked.unlock();
    for (const auto& change : requests) change();
    const Instant now = BootClock::now();
    if (!is_stopped_ && now >= next_due()) {
      if (due != Instant()) tries_.note_wake_up(now, due);
      perform_round(now);
    }
    publish_news();
  }
  const StoreTurn turn(access_, context_);
  if (!has_failed_) KeptConnection(*context_.store).end_round(true, turn.deadline(), {});
}

Instant PipelinedHolds::next_due() const {
  if (has_failed_) return not_before_;
  return take_ || !releases_.empty() || !late_markers_.empty() ? Instant()
                                                               : std::min(next_check_, next_renewal_);
}

// An ancestor renews a joined hold with its own ttl, so the interval follows from the time that is left.
void PipelinedHolds::note_lease(Entry& entry, Instant deadline) const {
  entry.lease.deadline = deadline;
  const Instant now = BootClock::now();
  entry.renew_at = deadline == k_never ? k_never
                   : entry.lease.joined
                       ? now + std::max<Duration>(renewal_interval(deadline - now), k_time_to_settle)
                       : lease_start(deadline, ttl_) + renewal_interval(ttl_);
}

void PipelinedHolds::lose(HoldId id, Entry& entry, Lost lost) {
  entry.is_lost = true;
  if (!entry.is_settled && !entry.end) tell(id, std::move(lost));
}

Instant PipelinedHolds::end_of_request(Instant now) const {
  const Entry& call = entries_.at(k_hold_of_call);
  const bool has_lease = !call.is_lost && call.lease.deadline != k_never && now < call.lease.deadline;
  return has_lease ? tries_.end_of_try(now, call.lease.deadline) : context_.deadline();
}

// A large request may run out of time, which must not cost the call its lease. If the renewal fails, the rest
// gets no new time.
void PipelinedHolds::renew_call_first(Round& round) {
  if (round.checks.empty() || round.checks.front() != std::pair(k_hold_of_call, Hold::Extend::yes)) return;
  round.checks.erase(round.checks.begin());
  entries_.at(k_hold_of_call).hold->announce_check(Hold::Extend::yes);
  check(round, k_hold_of_call, Hold::Extend::yes);
  if (!round.has_failed) round.deadline = end_of_request(round.begun = BootClock::now());
}

void PipelinedHolds::perform_round(Instant now) {
  Round round{now, end_of_request(now), Interrupt{interrupted_.get()}, !has_leases_};
  round.checks_all = has_failed_ || now >= std::min(next_check_, next_renewal_);
  if (round.checks_all) choose_checks(round);
  const std::size_t count =
      std::max({round.checks.size(), take_ ? take_->claims.size() : 0,
                std::min(std::max(releases_.size(), late_markers_.size()), size_.get())});
  if (has_leases_ && count > RequestSize::k_few) renew_call_first(round);
  const bool tells_of_size = has_leases_ && !round.has_failed;
  announce(round);
  for (const auto& [id, extend] : round.checks) check(round, id, extend);
  std::optional<Result<std::vector<Taken>>> taken;
  if (take_) taken = finish_take(round);
  if (taken && *taken && !has_leases_) show_new_descriptors(**taken);
  if (taken) std::exchange(take_, {})->result.set_value(*std::move(taken));
  for (const HoldId id : round.releases) finish_release(round, id);
  if (round.has_marked) context_.store->facets().markers->flush_markers();
  add_late_markers(round);
  if (tells_of_size)
    size_.note(count, BootClock::now() - round.begun, round.deadline - round.begun, round.has_failed);
  published_size_ = size_.get();
  publish_news();

  const Instant rested = KeptConnection(*context_.store).end_round(false, round.deadline, round.interrupt);
  const Instant end = BootClock::now();
  has_failed_ = round.has_failed;
  const Entry& call = entries_.at(k_hold_of_call);
  if (has_failed_)
    not_before_ = std::min(end + pauses_.next(), call.is_lost ? k_never : call.lease.deadline);
  else
    pauses_.restart();
  if (!round.checks_all) return;
  // A slow store must leave time for the work.
  const Duration pause = std::max(check_interval(), 3 * (end - now));
  next_check_ = round.has_more_checks ? end : std::max(end + pause, rested);
  if (!has_leases_) show_descriptors();
}

// The more holds there are, the less often each is checked, so that the checks leave time for the work.
Duration PipelinedHolds::check_interval() const {
  return (has_leases_ ? k_check_interval : k_file_check_interval) *
         static_cast<int>(1 + entries_.size() / std::max(size_.get(), 4 * RequestSize::k_few));
}

// Renewals that are due soon come early, so that they share a round. If a round cannot take all that is due,
// the call's own hold comes first, then the renewals, and then the checks that have waited longest.
void PipelinedHolds::choose_checks(Round& round) {
  const Instant now = round.begun;
  next_renewal_ = k_never;
  std::vector<std::tuple<bool, bool, Instant, HoldId>> due;
  for (auto& [id, entry] : entries_) {
    // After being suspended or frozen we must not assume that we still hold the lock.
    if (!entry.is_lost && now >= entry.lease.deadline) lose(id, entry, {tries_.why_expired(), {}, {}, true});
    if (entry.is_lost || entry.end) continue;
    const bool is_item = id != k_hold_of_call;
    const bool renews = entry.renew_at <= now + renewal_interval(ttl_) / 4 || (has_failed_ && !is_item);
    if (!renews) next_renewal_ = std::min(next_renewal_, entry.renew_at);
    if (renews || now >= entry.check_from)
      due.emplace_back(is_item, !renews, renews ? entry.renew_at : entry.check_from, id);
  }
  std::ranges::sort(due);
  round.has_more_checks = due.size() > size_.get();
  due.resize(std::min(due.size(), size_.get()));
  for (const auto& [is_item, only_confirms, since, id] : due)
    round.checks.emplace_back(id, only_confirms && has_leases_ ? Hold::Extend::no : Hold::Extend::yes);
}

void PipelinedHolds::announce(Round& round) {
  const Instant now = round.begun;
  for (const auto& [id, extend] : round.checks) entries_.at(id).hold->announce_check(extend);
  for (; !releases_.empty() && round.releases.size() < size_.get(); releases_.pop_front()) {
    Entry& entry = entries_.at(round.releases.emplace_back(releases_.front()));
    entry.is_lost |= now >= entry.lease.deadline;
    if (entry.is_lost) entry.end = HoldEnd{EventKind::lost, entry.end->reason};
    entry.hold->announce_release(*entry.end);
  }
  if (!take_) return;
  for (const auto& [id, claim] : take_->claims)
    round.attempts.emplace_back(context_.store->acquire(claim))
        ->begin(false, round.deadline, round.interrupt);
}

void PipelinedHolds::check(Round& round, HoldId id, Hold::Extend extend) {
  Entry& entry = entries_.at(id);
  auto renewal = entry.hold->check(extend, round.deadline, round.interrupt);
  const bool is_call = id == k_hold_of_call;
  round.has_failed |= !renewal || std::holds_alternative<Interrupted>(*renewal);
  if (!renewal && is_call && tries_.note_try(round.begun, &renewal.error()))
    tell(id, Trouble{renewal.error(), entry.lease.deadline});
  if (!renewal || std::holds_alternative<Interrupted>(*renewal)) return;
  round.is_logged_in |= is_call;
  if (auto lost = loss_in(*renewal)) {
    if (extend == Hold::Extend::yes) return lose(id, entry, *std::move(lost));
    next_renewal_ = entry.renew_at = {};  // only a renewal restores a hold that the store has forgotten
    return;
  }
  auto& renewed = std::get<Renewed>(*renewal);
  if (extend == Hold::Extend::yes) {
    note_lease(entry, renewed.deadline);
    next_renewal_ = std::min(next_renewal_, entry.renew_at);
  }
  if (is_call || (extend == Hold::Extend::yes && has_leases_)) tell(id, Confirmed{entry.lease.deadline});
  if (is_call && tries_.note_try(round.begun, nullptr)) tell(id, Recovered{});
  if (is_call && renewed.reclaimed) tell(id, Reclaimed{});
  entry.is_settled |= entry.has_ended && !renewed.stop;
  // The next check of all holds is not for this one, if it comes early.
  if (!is_call)
    entry.check_from =
        round.begun + std::max(check_interval(), entry.has_ended ? k_check_interval_after_end : Duration());
  if (renewed.stop && !entry.is_settled && !std::exchange(entry.is_asked, true))
    tell(id, StopAsked{*std::move(renewed.stop)});
}

// A release that was sent twice cannot tell whether the first has written the marker, so that is left open.
void PipelinedHolds::finish_release(Round& round, HoldId id) {
  Entry& entry = entries_.at(id);
  auto released = entry.hold->release(*entry.end, round.deadline, round.interrupt);
  const bool is_unanswered =
      released ? released->status == Released::interrupted : round.is_outage(released.error());
  round.has_failed |= is_unanswered;
  if (is_unanswered && !entry.is_lost) {
    entry.is_repeated = true;
    return releases_.push_back(id);
  }
  HoldEnded ended;
  if (released && !entry.is_lost) {
    const bool is_ours = released->status == Released::done;
    ended.is_marked = entry.end->write_marker && is_ours && released->marker && !released->is_assumed;
    ended.was_lost = !is_ours && !entry.is_repeated && !entry.is_settled;
    ended.stop = std::move(released->stop);
  }
  round.has_marked |= ended.is_marked;
  entries_.erase(id);
  tell(id, std::move(ended));
}

Result<std::vector<PipelinedHolds::Taken>> PipelinedHolds::finish_take(Round& round) {
  std::vector<Taken> taken;
  std::optional<Error> error;
  for (std::size_t i = 0; i < round.attempts.size(); ++i) {
    auto attempt = round.attempts[i]->attempt(false, round.deadline, round.interrupt);
    if (attempt && std::holds_alternative<Interrupted>(*attempt))
      attempt = failure(ErrorKind::unreachable, "interrupted");
    if (!attempt && !error) error = attempt.error();
    const Lease* const lease = attempt ? std::get_if<Lease>(&*attempt) : nullptr;
    if (attempt) taken.push_back({*attempt});
    // An attempt without an answer may have taken the lock.
    if (lease == nullptr && (attempt || !has_leases_ || !is_transient(attempt.error().kind))) continue;
    Entry& entry = entries_[take_->claims[i].first] = {round.attempts[i]->take_hold()};
    if (lease != nullptr) entry.lease = *lease;
    note_lease(entry, lease != nullptr ? lease->deadline : round.begun + ttl_);
    entry.check_from = round.begun + check_interval();
    next_renewal_ = std::min(next_renewal_, entry.renew_at);
    if (lease != nullptr) taken.back().descriptors = entry.hold->descriptors();
  }
  round.has_failed |= error.has_value();
  if (error) return Unexpected(*std::move(error));
  return taken;
}

void PipelinedHolds::add_late_markers(Round& round) {
  if (late_markers_.empty()) return;
  const auto some = std::span(late_markers_).first(std::min(late_markers_.size(), size_.get()));
  std::vector<NewMarker> markers;
  for (const auto& [id, claim, note] : some) markers.push_back({claim, note});
  const Status added =
      context_.store->facets().markers->add_markers(markers, round.deadline, round.interrupt);
  const bool is_unanswered = !added && round.is_outage(added.error());
  round.has_failed |= is_unanswered;
  if (is_unanswered) return;
  for (const LateMarker& marker : some) tell(marker.id, MarkerAdded{added});
  late_markers_.erase(late_markers_.begin(), late_markers_.begin() + std::ssize(some));
}

void PipelinedHolds::show_descriptors() {
  std::vector<int> descriptors;
  for (const auto& [id, entry] : entries_)
    std::ranges::copy(entry.hold->descriptors(), std::back_inserter(descriptors));
  shown_ = entries_.size();
  if (guard_ != nullptr) guard_->keep_open(descriptors);
}

// A thousand holds may be waiting for a flush, and sending them all after each take would slow the call down.
void PipelinedHolds::show_new_descriptors(const std::vector<Taken>& taken) {
  shown_ += taken.size();
  if (4 * shown_ > 5 * entries_.size()) return show_descriptors();
  std::vector<int> descriptors;
  for (const Taken& one : taken) std::ranges::copy(one.descriptors, std::back_inserter(descriptors));
  guard_->keep_open_too(descriptors);
}

}  // namespace klock
