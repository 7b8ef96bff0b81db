// SPDX-License-Identifier: MIT
#include "app/locking/pool.hpp"

#include "app/wait/waiting.hpp"
#include "util/random.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <new>
#include <numeric>
#include <set>
#include <utility>

namespace klock {
namespace {

constexpr std::size_t k_most_places = 4;
// The first waiter polls this often. Each waiter ahead adds as much, up to k_slowest_pool_poll, so that
// earlier waiters tend to come first and a crowd does not load the store.
constexpr Duration k_pool_poll = Milliseconds(200);
constexpr Duration k_slowest_pool_poll = Milliseconds(1000);
// One thread listens to its places in turn, to each for this long. A pass must be much shorter than the time
// after which a store passes over a silent waiter.
constexpr Duration k_listen_at_front = Milliseconds(15);
constexpr Duration k_listen_behind = Milliseconds(50);
// How often an item is tried in one attempt if it looks free again each time, because rivals have collided.
constexpr int k_tries_per_item = 3;
// After so many misses in one attempt, a run is in a crowd, and no longer keeps to the order of the list.
constexpr int k_misses_in_order = 5;
// Before it gives up, a run polls this many more times while a rival has not settled on its item.
constexpr int k_settle_polls = 5;
constexpr Duration k_settle_pause = Milliseconds(20);
// How long a queue must stand still before its place is moved. The time doubles with each move, so that a
// waiter ends up staying in a queue that moves, however slowly.
constexpr Duration k_first_patience = Milliseconds(500);
constexpr Duration k_leave_time = Milliseconds(500);

std::string holder_id(const LockState& state) {
  return state.holders.empty() ? "" : state.holders.front().id;
}

// Whether the item's holder may yet leave the item free.
bool is_unsettled(const LockState& state) {
  return std::ranges::any_of(state.holders, &Holder::is_unconfirmed);
}

bool has_long_queue(const LockState& state) {
  return state.waiters.size() >= k_brief_queue / 2;
}

// An item that is out of service is nobody's to share, even if our caller has its token.
bool is_out_of_service(const LockState& state) {
  return !state.holders.empty() && state.holders.front().who.maintenance;
}

}  // namespace

class Pool::Waiter final : public Acquisition {
 public:
  Waiter(Pool& pool, LockStore& store, Claim claim) : pool_(pool), store_(store), claim_(std::move(claim)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    const KeptConnection connection(store_);
    request_time_ = deadline - BootClock::now();
    interrupt_ = interrupt;
    if (is_offline()) make_places_due();  // one login serves them all
    auto end = try_all(enqueue);
    // A pause of its items may have cost us every place.
    while (enqueue && end && !*end && places_.empty() && !pause_) end = try_all(true);
    if (end && !*end && pause_) return Busy{.pause = pause_};
    if (end) return *end ? **std::move(end) : Attempt(describe_busy());
    if (is_raised(interrupt)) return Interrupted{};
    return fail(std::move(end).error());
  }

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    const Duration turn = front().busy.ahead == 0 ? k_listen_at_front : k_listen_behind;
    do {
      Place& place = places_[turns_++ % places_.size()];
      auto wake = place.acquisition->wait_for_change(
          places_.size() == 1 || is_offline() ? until : std::min(until, BootClock::now() + turn), interrupt);
      if (!wake) return fail(std::move(wake).error());
      if (*wake == Wake::changed) place.busy.retry_at = {};
      if (*wake != Wake::timeout) return wake;
    } while (BootClock::now() < until);
    return Wake::timeout;
  }

  void cancel(const WaitEnd& end, Instant deadline) override {
    if (trial_) trial_->acquisition->cancel(end, deadline);
    trial_.reset();
    for (const Place& place : std::exchange(places_, {}))
      if (place.acquisition) place.acquisition->cancel(end, deadline);
  }

  std::unique_ptr<Hold> take_hold() override { return winner_->take_hold(); }

 private:
  // Our claim for one item.
  struct Place {
    std::size_t item;
    std::unique_ptr<Acquisition> acquisition;
    Busy busy = {.retry_at = {}};         // the last answer; the next attempt is due at its `retry_at`
    Instant moved_at = BootClock::now();  // when we joined this queue, or last saw the item change hands
  };
  using End = Result<std::optional<Attempt>>;  // nullopt: busy

  // Returns as soon as a step has got an item or was interrupted.
  End try_all(bool enqueue) {
    End end = trial_ ? ask_trial(enqueue) : End();
    if (!end || *end) return end;
    const auto is_due = [](const Place& place) { return BootClock::now() >= place.busy.retry_at; };
    if (!places_.empty() && (!enqueue || std::ranges::any_of(places_, is_due))) KLOCK_CHECK(read_pause());
    if (pause_) return End();
    end = ask_places(enqueue);
    if (!end || *end) return end;
    end = take_free_item(enqueue);
    if (!end || *end) return end;
    if (!pause_ && pool_.are_all_items_paused()) pause_ = pool_.states_.front().pause;
    if (pause_) return End();
    if (enqueue) {
      if (!leaves_time_to_reclaim() || places_.empty()) {
        choose_places();
        move_stalled_place();
      }
      return ask_places(true);
    }
    // The log and the statistics know of a refusal only if an item was asked for.
    if (!has_asked_) trial_ = place_at(0);
    return trial_ ? ask_trial(false) : End();
  }

  void make_places_due() {
    for (Place& place : places_) place.busy.retry_at = {};
  }

  bool is_offline() const {
    return std::ranges::all_of(places_, [](const Place& place) { return place.busy.is_offline; });
  }

  // The store refuses only an item that is paused itself, and knows nothing of the pool.
  Status read_pause() {
    const Instant deadline = BootClock::now() + request_time_;
    if (is_blind_) {
      pause_ = store_.pause_of(claim_.lock, deadline).value_or(std::nullopt);
      return {};
    }
    KLOCK_CHECK(inspect_with_pool({}, deadline));
    return {};
  }

  // Reads the pool's own name together with `items`. A user may have the rights to the items alone.
  Result<std::vector<LockState>> inspect_with_pool(std::vector<LockName> items, Instant deadline) {
    items.push_back(claim_.lock);
    auto states = store_.inspect_each(items, deadline, interrupt_);
    items.pop_back();
    if (states) pause_ = states->back().pause;
    if (states || states.error().kind != ErrorKind::refused) return states;
    return store_.inspect_each(items, deadline, interrupt_);
  }

  // After an error any place may have lost its connection, so all are asked again.
  Unexpected<Error> fail(Error error) {
    make_places_due();
    return Unexpected(std::move(error));
  }

  Place place_at(std::size_t item) const {
    Claim claim = claim_;
    claim.lock = pool_.items_[item];
    claim.queues = std::min(pool_.items_.size(), k_most_places);
    return {item, store_.acquire(std::move(claim))};
  }

  bool leaves_time_to_reclaim() const { return BootClock::now() < reclaim_end_; }

  bool has_queues() const { return store_.capabilities().no_queue == nullptr; }
  bool joins_every_queue() const { return has_queues() && pool_.items_.size() <= k_most_places; }

  bool has_place(std::size_t item) const {
    return std::ranges::any_of(places_, [&](const Place& place) { return place.item == item; });
  }

  // The place with the fewest waiters ahead. There must be a place.
  const Place& front() const {
    return *std::ranges::min_element(places_, {}, [](const Place& place) { return place.busy.ahead; });
  }

  // Makes one attempt for one item. If that gets the item, leaves all other queues, which passes on whatever
  // they have granted us.
  End ask(Place& place, bool enqueue) {
    *pool_.asked_ = place.item;
    has_asked_ = true;
    KLOCK_TRY(outcome, place.acquisition->attempt(enqueue, BootClock::now() + request_time_, interrupt_));
    if (auto* busy = std::get_if<Busy>(&outcome)) {
      reclaim_end_ = std::max(reclaim_end_, busy->reclaim_end);
      pool_.states_.at(place.item).pause = busy->pause;
      if (busy->pause) place.acquisition->cancel({}, BootClock::now() + request_time_);
      place.busy = std::move(*busy);
      return std::nullopt;
    }
    if (std::holds_alternative<Lease>(outcome)) {
      winner_ = std::move(place.acquisition);
      trial_.reset();
      cancel({EventKind::gave_up, "it got " + pool_.asked().name},
             BootClock::now() + std::min(k_leave_time, claim_.ttl / 4));
    }
    return outcome;
  }

  // A trial that has failed stays, as the store may have given us the item without our hearing of it.
  // A run that goes on waiting joins the queue and leaves it, or the store would count the miss as a timeout.
  End ask_trial(bool enqueue) {
    End end = ask(*trial_, enqueue);
    if (!end || *end) return end;
    if (!is_blind_) snatched_.insert(trial_->item);
    if (enqueue)
      trial_->acquisition->cancel({EventKind::gave_up, "another run was faster"},
                                  BootClock::now() + request_time_);
    trial_.reset();
    return end;
  }

  End ask_places(bool enqueue) {
    for (Place& place : places_) {
      if (enqueue && BootClock::now() < place.busy.retry_at) continue;
      if (End end = ask(place, enqueue); !end || *end) return end;
    }
    std::erase_if(places_, [&](const Place& place) { return !enqueue || place.busy.pause; });
    return std::nullopt;
  }

  // Tries the items that look free. Rivals go through the same list, so it polls again after a miss, but not
  // before the misses have taken as long as a poll.
  End take_free_item(bool enqueue) {
    std::vector<int> tries(pool_.items_.size());
    std::set<std::size_t> missed;  // since the last poll
    Instant next_poll{};
    for (int polls = 0;;) {
      auto item = BootClock::now() < next_poll ? next_to_try(tries, missed, enqueue) : std::nullopt;
      if (!item) {
        KLOCK_CHECK(poll());
        next_poll = BootClock::now() + poll_time_;
        missed.clear();
        item = next_to_try(tries, missed, enqueue);
      }
      if (item) {
        // Only a place in a queue can show that the item is free because the store has lost data.
        if (claim_.reclaim && !places_.empty() && !leaves_time_to_reclaim())
          if (End end = ask(places_.front(), true); !end || *end) return end;
        if (leaves_time_to_reclaim()) return std::nullopt;
        ++tries[*item];
        missed.insert(*item);
        trial_ = place_at(*item);
        if (End end = ask_trial(enqueue); !end || *end) return end;
        continue;
      }
      if (enqueue || polls++ == k_settle_polls || std::ranges::none_of(pool_.states_, is_unsettled))
        return std::nullopt;
      if (!sleep_until(BootClock::now() + k_settle_pause, interrupt_)) return Attempt(Interrupted{});
    }
  }

  std::optional<std::size_t> next_to_try(const std::vector<int>& tries, const std::set<std::size_t>& missed,
                                         bool enqueue) const {
    const std::vector<LockState>& states = pool_.states_;
    // Of several items that our callers hold, we join the one that they took last.
    for (auto token = claim_.ancestors.rbegin(); token != claim_.ancestors.rend() && !has_asked_; ++token)
      for (std::size_t item = 0; item < states.size(); ++item)
        if (is_among(states[item].holders, {*token})) return item;
    // Each waiter begins at another item, or a crowd would collide at one item after the other.
    std::size_t first = places_.empty() ? 0 : front().busy.ahead;
    if (!is_blind_ && std::reduce(tries.begin(), tries.end()) >= k_misses_in_order)
      first = random_below(states.size());
    for (std::size_t step = 0; step < states.size(); ++step) {
      const std::size_t item = (first + step) % states.size();
      const LockState& state = states[item];
      if (enqueue && !state.waiters.empty() && !may_have_frozen_waiters(item)) continue;
      const int most = state.waiters.empty() && !is_blind_ ? k_tries_per_item : 1;
      if (is_open(state) && tries[item] < most && !has_place(item) && !missed.contains(item)) return item;
    }
    return std::nullopt;
  }

  bool is_open(const LockState& state) const {
    return !pause_ && !state.pause && (state.occupancy == Occupancy::free || has_room(state, claim_));
  }

  // An open item with waiters is worth one try if they may be frozen, unless we join them anyway. Mostly it
  // is just changing hands, and the tries of a crowd would delay that until all items look open. So the
  // further back we are, the longer we have to see it open.
  bool may_have_frozen_waiters(std::size_t item) const {
    const auto since = open_since_.find(item);
    if (joins_every_queue() || places_.empty() || since == open_since_.end()) return false;
    return BootClock::now() >=
           since->second + k_pool_poll * static_cast<Duration::rep>(front().busy.ahead + 1);
  }

  // An item in whose queue we wait wakes us by itself, and its state is as long as its queue. So the further
  // back we are, the more rarely we read it; else the cost would grow with the square of the waiters. We read
  // it to find a place worth moving, so not at all if we are in every queue. An item with a long queue is
  // read as rarely, because it has enough takers.
  std::vector<std::size_t> items_to_poll() {
    const Instant now = BootClock::now();
    has_polled_all_ = places_.empty() || pool_.needs_ages_ ||
                      (!joins_every_queue() &&
                       now >= polled_all_at_ + k_pool_poll * static_cast<Duration::rep>(front().busy.ahead));
    if (has_polled_all_) polled_all_at_ = now;
    std::vector<std::size_t> items;
    for (std::size_t item = 0; item < pool_.items_.size(); ++item)
      if (has_polled_all_ || !(has_place(item) || has_long_queue(pool_.states_[item]))) items.push_back(item);
    return items;
  }

  // Keeps the state of an item, and notes whether the item has changed hands.
  void note_state(std::size_t item, LockState state) {
    const bool has_moved = !places_.empty() && holder_id(state) != holder_id(pool_.states_[item]);
    if (is_open(state))
      open_since_.emplace(item, BootClock::now());
    else
      open_since_.erase(item);
    pool_.states_[item] = std::move(state);
    if (!has_moved) return;
    const auto place = std::ranges::find(places_, item, &Place::item);
    if (place != places_.end())
      place->moved_at = BootClock::now();
    else
      missed_ = item;
  }

  Status poll() {
    const std::vector<std::size_t> items = is_blind_ ? std::vector<std::size_t>() : items_to_poll();
    if (items.empty()) return {};
    std::vector<LockName> locks;
    for (const std::size_t item : items) locks.push_back(pool_.items_[item]);
    const Instant begun = BootClock::now();
    auto states = inspect_with_pool(std::move(locks), begun + request_time_);
    // A user may have the right to take locks but not to inspect them. All items then look free.
    is_blind_ = !states && states.error().kind == ErrorKind::refused;
    if (is_blind_) {
      pool_.states_.assign(pool_.items_.size(), {});
      return read_pause();
    }
    KLOCK_CHECK(states);
    poll_time_ = BootClock::now() - begun;
    pool_.states_.resize(pool_.items_.size());
    for (std::size_t i = 0; i < items.size(); ++i) note_state(items[i], std::move(states->at(i)));
    for (const LockState& state : pool_.states_)
      if (is_out_of_service(state))
        std::erase_if(claim_.ancestors, [&](const Token& token) { return token.id() == holder_id(state); });
    return {};
  }

  // Chooses the queues to join. Items that have waiters come first, because polling would
  // never find them free. So do items that a rival has snatched, or a crowd would go on racing for them.
  // Without queues one place is enough, to show the wait in the log.
  void choose_places() {
    const std::size_t most = has_queues() ? k_most_places : 1;
    if (places_.size() == most) return;
    std::vector<std::size_t> items(pool_.items_.size());
    std::iota(items.begin(), items.end(), 0);
    const auto calm = std::stable_partition(items.begin(), items.end(), [this](std::size_t item) {
      return !pool_.states_[item].waiters.empty() || snatched_.contains(item);
    });
    // A crowd has to spread over all those queues.
    if (const auto contested = static_cast<std::size_t>(calm - items.begin()); contested > k_most_places)
      std::rotate(items.begin(), items.begin() + static_cast<std::ptrdiff_t>(random_below(contested)), calm);
    for (const std::size_t item : items)
      if (places_.size() < most && !has_place(item) && !pool_.states_[item].pause)
        places_.push_back(place_at(item));
  }

  // Leaves a queue that stands still for that of an item which has changed hands.
  void move_stalled_place() {
    Place& stalled = *std::ranges::min_element(places_, {}, &Place::moved_at);
    if (!has_queues() || !missed_ || !has_polled_all_ || BootClock::now() < stalled.moved_at + patience_)
      return;
    stalled.acquisition->cancel(
        {EventKind::gave_up, "it waits for " + pool_.items_[*missed_].name + " instead"},
        BootClock::now() + k_leave_time);
    stalled = place_at(*missed_);
    missed_.reset();
    patience_ *= 2;
  }

  Busy describe_busy() const {
    if (places_.empty()) return to_busy(pool_.states_.front());
    Busy busy = front().busy;
    for (const Place& place : places_) busy.retry_at = std::min(busy.retry_at, place.busy.retry_at);
    busy.is_offline = is_offline();
    if (busy.is_offline || places_.size() == pool_.items_.size()) return busy;
    // Polling a large pool in a slow store takes about a tenth of the time at most.
    const auto position = static_cast<int>(std::min<std::size_t>(busy.ahead, 10)) + 1;
    const Duration pause =
        is_blind_ ? k_slowest_pool_poll : std::max(k_pool_poll * position, poll_time_ * 10);
    busy.retry_at = std::min(busy.retry_at, BootClock::now() + std::min(pause, k_slowest_pool_poll));
    return busy;
  }

  Pool& pool_;
  LockStore& store_;
  Claim claim_;
  Duration request_time_{};  // these two are those of the current attempt
  Interrupt interrupt_;
  std::vector<Place> places_;       // the items in whose queues we wait
  std::optional<Place> trial_;      // an item that we try without joining its queue
  std::set<std::size_t> snatched_;  // the items that looked free, but whose trial has failed
  std::unique_ptr<Acquisition> winner_;
  std::optional<std::size_t> missed_;  // an item that has changed hands while we were not in its queue
  std::map<std::size_t, Instant> open_since_;  // the items that each poll since then has found open
  std::optional<Pause> pause_;                 // of the pool, or of all its items
  Duration patience_ = k_first_patience;
  Duration poll_time_{};  // how long the last poll took
  Instant polled_all_at_{};
  Instant reclaim_end_{};        // the latest Busy::reclaim_end
  bool has_polled_all_ = false;  // the last poll has also read the items of `places_`
  std::size_t turns_ = 0;
  bool has_asked_ = false;
  bool is_blind_ = false;
};

Result<std::unique_ptr<Pool>> Pool::make(const LockRequest& request, const Settings& settings) {
  if (request.items.empty()) return nullptr;
  auto pool = std::make_unique<Pool>();
  pool->needs_ages_ = settings.overdue.value != Duration::zero();
  std::set<std::string> keys;
  for (const std::string& item : request.items) {
    auto lock = make_lock_name(settings.prefix.value, request.name + ':' + item, {});
    if (!lock)
      return failure(ErrorKind::usage, "the item '" + item + "' of --one-of: " + lock.error().what,
                     lock.error().hint);
    if (!keys.insert(lock->key).second)
      return failure(ErrorKind::usage, "--one-of has the item '" + item + "' twice",
                     "for several holders of each item, add --slots");
    pool->items_.push_back(*std::move(lock));
  }
  KLOCK_TRY(asked, map_shared<std::atomic<std::size_t>>());
  pool->asked_ = std::move(asked);
  return pool;
}

std::unique_ptr<Acquisition> Pool::acquire(LockStore& store, Claim claim) {
  return std::make_unique<Waiter>(*this, store, std::move(claim));
}

bool Pool::are_all_items_paused() const {
  return !states_.empty() &&
         std::ranges::all_of(states_, [](const LockState& state) { return state.pause.has_value(); });
}

bool Pool::is_own(const Context& context, Claim claim, SelfDeadlockCheck& check) {
  if (is_not_own_ || states_.empty()) return false;
  const auto is_ours = [&](const LockState& state, SelfDeadlockCheck& with) {
    claim.lock = state.lock;
    return !is_out_of_service(state) && with.is_in_the_way(context, claim, to_busy(state));
  };
  // A check keeps its first finding, so to test every item each needs a copy of its own.
  const auto is_ours_too = [&](const LockState& state) {
    SelfDeadlockCheck copy = check;
    return is_ours(state, copy);
  };
  is_not_own_ = (claim.for_script && !std::ranges::all_of(states_, is_ours_too)) ||
                std::ranges::none_of(states_, [&](const LockState& state) { return is_ours(state, check); });
  return !is_not_own_;
}

bool Pool::is_overdue(const Context& context, Mode mode, Overdue& overdue, Busy& busy) const {
  if (context.settings.overdue.value == Duration::zero() || states_.empty()) return false;
  if (std::ranges::all_of(states_,
                          [&](const LockState& state) { return overdue.check(context, state, mode); }))
    return true;
  if (!busy.is_offline) busy.retry_at = std::min(busy.retry_at, overdue.next_check());
  return false;
}

}  // namespace klock
