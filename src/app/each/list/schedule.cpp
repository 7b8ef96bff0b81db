// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

#include <algorithm>
#include <numeric>
#include <span>

namespace klock {
namespace {

// An inspection also finds a pause, which has to take effect within a second.
constexpr Duration k_inspection_life = std::chrono::milliseconds(250);
// Likewise, while the invocation only waits for a retry or for its delay.
constexpr Duration k_idle_inspection_life = std::chrono::milliseconds(500);
// With a delay, locks are taken only for the starts within this time. The rest of the second is for the time
// that each start takes.
constexpr Duration k_time_ahead = k_longest_wait_for_worker / 2;
// Ready items wait so long for others that would share their command.
constexpr Duration k_longest_refill = k_longest_wait_for_worker * 3 / 4;
constexpr std::size_t k_least_window = 16;
constexpr Duration k_flush_interval = std::chrono::seconds(1);
// This bounds the work that an outage of the store and the death of the host repeat. It counts from the end
// of the flush, which a slow disk of another program may delay.
constexpr Duration k_longest_without_mark = std::chrono::seconds(2);
// The first recount comes in time for the first report.
constexpr Duration k_first_recount = std::chrono::milliseconds(1800);
constexpr Duration k_recount_interval = std::chrono::seconds(10);
constexpr Duration k_longest_recount = std::chrono::seconds(2);
constexpr Duration k_after_own_item = std::chrono::milliseconds(200);

ItemState state_after(ItemEnd end) {
  if (end == ItemEnd::done || end == ItemEnd::skipped) return ItemState::done;
  if (end == ItemEnd::untried) return ItemState::returning;
  return end == ItemEnd::failed ? ItemState::failed : ItemState::left;
}

}  // namespace

Schedule::Schedule(std::size_t items, const ScheduleLimits& limits)
    : size_(items), limits_(limits), tally_(items), window_(k_least_window) {}

Schedule::Step Schedule::next_step(Instant now) const {
  using enum Step::Kind;
  if (is_last_recount_) return {request_ != Request::none ? wait : is_recounting() ? recount : finish};
  Step step = next_step_of_work(now);
  if (unflushed_ > 0 && !is_flushing_) {
    const bool has_more =
        request_ != Request::none || (is_delayed(now) && !is_halted_ && (has_queue() || !ready_.empty()));
    const bool is_needed_now = step.kind == wait && commands_ == 0 && (!has_more || awaits_marks(now));
    // The rest of the room keeps the workers busy during the flush.
    const bool needs_room = has_queue() && unflushed_ >= room_for_locks();
    if (now >= next_flush_ || is_needed_now || needs_room) return {flush};
    step.until = std::min(step.until, next_flush_);
  }
  if (step.kind != wait || is_aborted_ || request_ != Request::none) return step;
  const Instant due = is_recounting() ? now : std::max(next_recount_, next_request_);
  return now >= due ? Step{recount} : Step{wait, std::min(step.until, due)};
}

bool Schedule::awaits_marks(Instant now) const {
  return !succeeded_.empty() && (keeps_order_of_marks() || now >= succeeded_.front().overdue_at);
}

std::size_t Schedule::most_ready_items(Instant now) const {
  if (!has_delay()) return SIZE_MAX;
  const Instant first = is_launching_ ? now + limits_.delay : std::max(now, next_start_);
  const Instant last = now + k_time_ahead;
  const std::size_t starts = first > last ? 0 : 1 + static_cast<std::size_t>((last - first) / limits_.delay);
  return (starts - std::min(starts, retries_.count_due(last))) * hold_limit_.items_of_command();
}

// How many further locks the limit allows. They and the ready items make whole commands.
std::size_t Schedule::room_for_locks() const {
  const std::size_t free = hold_limit_.locks() - std::min(held_, hold_limit_.locks());
  return free - std::min(free, (ready_.size() + free) % hold_limit_.items_of_command());
}

// With locks ahead, the invocation asks for more only when half of them are used, so that each request is for
// many.
std::size_t Schedule::wanted_locks(Instant now) const {
  const std::size_t of_command = hold_limit_.items_of_command();
  const std::size_t needed = (limits_.parallel - commands_) * of_command;
  const std::size_t ahead = std::min(ahead_.commands(), hold_limit_.locks_ahead() / of_command) * of_command;
  if (ready_.size() >= needed + (ahead + 1) / 2) return 0;
  const std::size_t most = std::min(needed + ahead, most_ready_items(now));
  return std::min({most - std::min(most, ready_.size()), room_for_locks(), hold_limit_.in_request()});
}

Instant Schedule::end_of_refill() const {
  return ready_.empty() ? k_never : ready_.front().since + k_longest_refill;
}

std::optional<Schedule::Step> Schedule::next_start(Instant now) const {
  if (is_stalled_ || awaits_marks(now) || is_delayed(now)) return std::nullopt;
  if (!ready_.empty() && commands_ < limits_.parallel) {
    const bool gets_more = !has_lost_item_ && now < end_of_refill() &&
                           (request_ == Request::take || (!queue_.empty() && wanted_locks(now) > 0));
    if (ready_.size() >= hold_limit_.items_of_command() || !gets_more) return Step{Step::Kind::start};
  }
  return retries_.find_due(now) ? std::optional(Step{Step::Kind::retry}) : std::nullopt;
}

// A pause or a drain must also end a wait that no request would interrupt.
Instant Schedule::next_idle_inspection() const {
  if (is_halted_ || !has_read_marks()) return k_never;
  const bool awaits_delay = has_delay() && has_queue() && commands_ < limits_.parallel &&
                            next_start_ > inspected_at_ + k_idle_inspection_life;
  return std::max(next_request_, std::min(retries_.next_inspection(),
                                          awaits_delay ? inspected_at_ + k_idle_inspection_life : k_never));
}

Schedule::Step Schedule::next_step_of_work(Instant now) const {
  using enum Step::Kind;
  if (retries_.find_ended(is_halted_)) return {give_up};
  const Instant stale_at = ready_.empty() ? k_never : ready_.front().since + k_longest_wait_for_worker;
  // The items of a take that is under way must not overtake those that we give back.
  if (!ready_.empty() && (is_halted_ || now >= stale_at))
    return {request_ == Request::take ? wait : give_back};
  if (const auto step = next_start(now)) return *step;
  const bool may_ask = request_ == Request::none && returning() == 0;
  const Instant inspect_at = may_ask ? next_idle_inspection() : k_never;
  Step step = may_ask ? next_request(now) : Step{wait};
  // On a distant store, an inspection is good for only one take.
  if (now >= inspect_at && step.kind != take) return {inspect};
  step.until = std::min({step.until, stale_at, inspect_at, retries_.next_due_after(now)});
  if (limits_.max_args > 1 && end_of_refill() > now) step.until = std::min(step.until, end_of_refill());
  for (const Instant time : {next_start_ - k_time_ahead, next_start_})
    if (has_delay() && time > now) step.until = std::min(step.until, time);
  return step;
}

Schedule::Step Schedule::next_request(Instant now) const {
  using enum Step::Kind;
  const auto from = [&](Instant time, Step::Kind kind) {
    return now >= time ? Step{kind} : Step{wait, time};
  };
  if (is_halted_) return {has_own_items() ? wait : finish};
  if (!has_read_marks()) return from(next_request_, read_marks);
  const bool is_blocked = is_stalled_ || (!keeps_order_of_marks() && awaits_marks(now));
  if (has_queue() && wanted_locks(now) > 0 && !is_blocked)
    return takeable_ > 0 && now < takeable_until_ ? Step{take} : from(next_request_, inspect);
  // A pause must keep the ready items from starting too.
  if (!ready_.empty()) return from(std::max(next_request_, takeable_until_), inspect);
  if (has_queue() || commands_ == limits_.parallel) return {wait};
  if (passed_over_.empty() || is_last_pass_) return {has_own_items() ? wait : finish};
  if (!has_own_items()) return from(std::min(next_pass_, limit_), next_pass);
  return limits_.patience == Duration::zero() ? Step{wait} : from(next_pass_, next_pass);
}

ItemCounts Schedule::counts() const {
  const std::size_t done = tally_.count(ItemState::done), failed = tally_.count(ItemState::failed);
  return {done, running(), failed, size_ - done - running() - failed, done_here_, failed_here_};
}

// This invocation will not wait for the marks of its failed items. The first item has had no delay, so the
// rate alone would promise too much.
std::optional<Estimate> Schedule::estimate() const {
  const ItemCounts items = counts();
  const Duration least_gap = limits_.delay / static_cast<Duration::rep>(limits_.max_args);
  if (is_halted_) return std::nullopt;
  return pace_.estimate(items.done + items.running + items.left, is_shared_ ? Duration() : least_gap);
}

std::vector<Items> Schedule::begin_reading_marks() {
  request_ = Request::read;
  return items_of_requests(first_unread_, size_);
}

void Schedule::on_marks(const std::vector<bool>& marked, Instant now, const std::set<std::size_t>& refused) {
  request_ = Request::none;
  for (std::size_t i = 0; i < marked.size(); ++i)
    if (marked[i])
      tally_.set(first_unread_ + i, ItemState::done);
    else if (!refused.contains(i))
      queue_.push_back(first_unread_ + i);
  first_unread_ += marked.size();
  if (!has_read_marks()) return;
  plan_recount(now, k_first_recount);
  note_counts(true, now);
}

void Schedule::requeue_given_back() {
  if (given_back_.empty()) return;
  std::ranges::sort(given_back_);
  const auto later = std::ranges::lower_bound(queue_, given_back_.back()) - queue_.begin();
  queue_.insert(queue_.begin(), given_back_.begin(), given_back_.end());
  const auto middle = queue_.begin() + std::ssize(std::exchange(given_back_, {}));
  std::inplace_merge(queue_.begin(), middle, middle + later);
}

Items Schedule::begin_inspection(Instant now) {
  requeue_given_back();
  request_ = Request::read;
  asked_at_ = now;
  Items items = inspected_retries_ = retries_.items();
  items.insert(items.end(), queue_.begin(),
               queue_.begin() + static_cast<std::ptrdiff_t>(std::min(window_, queue_.size())));
  return items;
}

// Nobody waits for a paused lock, so such an item stays among those that are left.
void Schedule::on_states(const std::vector<StoredState>& all, std::optional<Crowd> crowd, Instant now) {
  request_ = Request::none;
  inspected_at_ = now;
  for (std::size_t i = 0; i < inspected_retries_.size(); ++i)
    retries_.on_inspected(inspected_retries_[i], all[i] == StoredState::paused, now + k_idle_inspection_life);
  const auto states = std::span(all).subspan(inspected_retries_.size());
  inspection_time_ = now - asked_at_;
  Items pending;
  for (const StoredState state : states) {
    const ItemIndex item = queue_.front();
    queue_.pop_front();
    if (state == StoredState::pending) pending.push_back(item);
    if (state == StoredState::running) passed_over_.push_back(item);
    tally_.set(item, state == StoredState::done ? ItemState::done : ItemState::left);
  }
  queue_.insert(queue_.begin(), pending.begin(), pending.end());
  crowd_ = crowd.value_or(Crowd());
  is_shared_ = !crowd || crowd->size > 1;
  // During a long delay, another invocation may do all items between two inspections.
  const bool is_all_ours = !is_shared_ && !inspects_all_ && is_first_pass_ &&
                           pending.size() == states.size() && limits_.delay <= k_idle_inspection_life;
  takeable_ = is_all_ours ? queue_.size() : pending.size();
  // Items that are given back come first, and need an inspection of their own.
  if (returning() > 0 || !given_back_.empty()) takeable_ = 0;
  takeable_until_ = now + k_inspection_life;
  // The pause counts from the answer, or a slow store would get no rest.
  if (!is_first_pass_) next_pass_ = now + pauses_.next();
  // The window has room for what the other invocations do until the next inspection, and for three takes of
  // each.
  const std::size_t all_locks = crowd_.size * (limits_.parallel + ahead_.commands()) * limits_.max_args;
  window_ = is_all_ours ? 0
                        : std::clamp(2 * (states.size() - pending.size()) + 3 * all_locks, k_least_window,
                                     k_items_per_request);
  note_end_of_own_items(now);
  // A later pass that has covered every item without a mark is as good as a recount.
  const bool has_covered_all = !is_first_pass_ && queue_.empty() && tally_.count(ItemState::failed) == 0 &&
                               counts().left == passed_over_.size();
  if (has_covered_all) put_off_recount(now);
  note_counts(has_covered_all, now);
}

// Returns places in `queue_`. An invocation that has used up its own items helps out. The invocations share
// that work too. If they take locks ahead, the helpers begin at the far end, where they meet no owner.
std::vector<std::size_t> Schedule::choose_in_crowd(std::size_t count, const Choose& choose) {
  // An invocation that asked for more than its share of an inspection would keep racing with the others.
  count = std::min(count, std::max(limits_.parallel, k_items_per_request / (3 * crowd_.size)));
  std::vector<std::size_t> own, others;
  for (std::size_t place = 0; place < takeable_; ++place) {
    const ItemIndex item = queue_[place];
    if (item % crowd_.size == crowd_.rank)
      own.push_back(place);
    else if (item / crowd_.size % crowd_.size == crowd_.rank)
      others.push_back(place);
  }
  if (own.size() < 2 * count) takeable_until_ = {};
  if (ahead_.commands() > 0) std::ranges::reverse(others);
  own.insert(own.end(), others.begin(), others.end());
  own.resize(std::min(own.size(), count));
  if (own.empty()) {
    own.resize(std::min({count, takeable_, (ahead_.commands() + 1) * limits_.max_args}));
    std::iota(own.begin(), own.end(), choose(takeable_ - own.size() + 1));
  }
  std::ranges::sort(own);
  return own;
}

Items Schedule::begin_take(const Choose& choose, Instant now) {
  std::vector<std::size_t> places(std::min(wanted_locks(now), takeable_));
  std::iota(places.begin(), places.end(), 0);
  if (has_lost_race_ && crowd_.size > 1) places = choose_in_crowd(places.size(), choose);
  for (const std::size_t place : places) tally_.set(asked_.emplace_back(queue_[place]), ItemState::taken);
  const auto is_taken = [this](ItemIndex item) { return tally_.state_of(item) == ItemState::taken; };
  const auto end = queue_.begin() + static_cast<std::ptrdiff_t>(places.back() + 1);
  queue_.erase(std::remove_if(queue_.begin(), end, is_taken), end);
  takeable_ -= places.size();
  held_with_take_ = commands_ + (ready_.size() + places.size()) / hold_limit_.items_of_command();
  request_ = Request::take;
  asked_at_ = now;
  return asked_;
}

void Schedule::on_taken(const std::vector<std::optional<ItemEnd>>& ends, Instant now) {
  request_ = Request::none;
  const Items items = std::exchange(asked_, {});
  for (std::size_t i = 0; i < items.size(); ++i)
    if (!ends[i]) ready_.push_back({items[i], now});
  const bool has_all = std::ranges::none_of(ends, &std::optional<ItemEnd>::has_value);
  has_lost_item_ = !has_all;
  ahead_.on_taken(inspection_time_ + (now - asked_at_), held_with_take_, has_all,
                  !is_shared_ && !has_lost_race_);
  for (std::size_t i = 0; i < items.size(); ++i)
    if (ends[i]) end_turn(items[i], *ends[i], now);
}

Items Schedule::start(const std::function<bool(ItemIndex)>& fits) {
  Items items;
  const std::size_t most = hold_limit_.items_of_command();
  while (!ready_.empty() && items.size() < most && (fits(ready_.front().item) || items.empty())) {
    tally_.set(items.emplace_back(ready_.front().item), ItemState::running);
    ready_.pop_front();
  }
  ++commands_;
  has_lost_item_ = false;
  is_launching_ = has_delay();
  return items;
}

// The delay counts from the command's real start, which a look at its files may put off.
void Schedule::on_launch(bool has_started, Instant now) {
  is_launching_ = false;
  if (has_started) next_start_ = now + limits_.delay;
}

// The random part keeps items that have failed together from coming back together.
std::optional<Duration> Schedule::plan_retry(ItemIndex item, std::size_t attempts, const Choose& choose,
                                             Instant now) {
  if (is_halted_ || attempts > limits_.retries) return std::nullopt;
  Duration wait = Retries::wait_after(attempts, limits_.retry_delay);
  wait += Duration(choose(static_cast<std::uint64_t>(wait.count()) / 4 + 1));
  retries_.add(item, now + wait);
  return wait;
}

ItemIndex Schedule::retry(Instant now) {
  const ItemIndex item = retries_.find_due(now).value();
  retries_.remove(item);
  is_launching_ = has_delay();
  return item;
}

ItemIndex Schedule::give_up() {
  const ItemIndex item = retries_.find_ended(is_halted_).value();
  retries_.remove(item);
  return item;
}

void Schedule::on_command_end(std::optional<Duration> took) {
  --commands_;
  if (took) ahead_.on_command_end(*took);
}

void Schedule::on_success(ItemIndex item, Instant now) {
  tally_.set(item, ItemState::succeeded);
  succeeded_.push_back({item, now, limits_.flushes ? k_never : now + k_longest_without_mark});
  if (limits_.flushes) ++unflushed_;
}

Items Schedule::give_back() {
  Items items;
  for (const TimedItem& one : std::exchange(ready_, {}))
    tally_.set(items.emplace_back(one.item), ItemState::returning);
  ahead_.fall_back();
  return items;
}

void Schedule::on_returned(ItemIndex item) {
  tally_.set(item, ItemState::left);
  given_back_.push_back(item);
  takeable_ = 0;
}

void Schedule::begin_flush(Instant now) {
  unflushed_ = 0;
  is_flushing_ = true;
  next_flush_ = now + k_flush_interval;
}

void Schedule::on_flushed(Instant now) {
  is_flushing_ = false;
  for (std::size_t i = 0; i + unflushed_ < succeeded_.size(); ++i)
    succeeded_[i].overdue_at = std::min(succeeded_[i].overdue_at, now + k_longest_without_mark);
}

void Schedule::next_pass(Instant now) {
  std::ranges::sort(passed_over_);
  queue_.assign(passed_over_.begin(), passed_over_.end());
  passed_over_.clear();
  is_first_pass_ = false;
  is_last_pass_ = !has_own_items() && now >= limit_;
  takeable_ = 0;
  window_ = std::max(window_, k_least_window);
}

Items Schedule::begin_recount(Instant now) {
  request_ = Request::read;
  if (!is_recounting()) {
    tally_.begin_recount(now + k_longest_recount);
    plan_recount(now, k_recount_interval);
  }
  return tally_.items_to_recount();
}

void Schedule::on_recount(const std::vector<bool>& marked, Instant now) {
  request_ = Request::none;
  tally_.on_recount(marked, now);
  // The marks have probably appeared with that of our own item, and have waited as long for their flush.
  note_counts(!is_recounting(), now - k_after_own_item - mark_delay_);
}

void Schedule::put_off_recount(Instant time) {
  tally_.end_recount();
  if (time + k_recount_interval > next_recount_) plan_recount(time, k_recount_interval);
}

// Invocations that have begun together also end even items together, and a count from just before those ends
// would give too low a rate. So in the second half of the pause, the end of an item of ours brings the
// recount on.
void Schedule::plan_recount(Instant time, Duration pause) {
  earliest_recount_ = time + pause / 2;
  next_recount_ = time + pause;
}

void Schedule::on_end(ItemIndex item, ItemEnd end, Instant now) {
  retries_.remove(item);
  end_turn(item, end, now);
  while (!succeeded_.empty() && tally_.state_of(succeeded_.front().item) != ItemState::succeeded)
    succeeded_.pop_front();
}

void Schedule::end_turn(ItemIndex item, ItemEnd end, Instant now) {
  tally_.set(item, state_after(end));
  if (end == ItemEnd::done) ++done_here_;
  if (end == ItemEnd::failed) ++failed_here_;
  if (has_most_failures()) halt();
  if (end == ItemEnd::busy) passed_over_.push_back(item);
  const bool is_lost_race = end == ItemEnd::skipped || end == ItemEnd::busy;
  const bool is_in_vain = is_lost_race || end == ItemEnd::paused || end == ItemEnd::untried;
  has_lost_race_ |= is_lost_race;
  if (is_in_vain) {
    takeable_ = 0;
    window_ = std::max(window_, k_least_window);
  }
  // The others may have finished during a long pause between two passes.
  if (!is_in_vain && !has_own_items()) next_pass_ = now;
  note_end_of_own_items(now);
  if (!is_in_vain && now >= earliest_recount_)
    next_recount_ = std::min(next_recount_, now + k_after_own_item);
  // The wait for the flush would distort the rate.
  const bool is_done_here = end == ItemEnd::done && !succeeded_.empty();
  if (is_done_here) mark_delay_ = now - succeeded_.front().since;
  note_counts(!is_shared_ && is_done_here, is_done_here ? succeeded_.front().since : now);
}

// Between two recounts, an invocation that is not alone misses most of the others' marks.
void Schedule::note_counts(bool are_complete, Instant now) {
  pace_.note(tally_.count(ItemState::done), now);
  if (are_complete) pace_.confirm(crowd_.size * limits_.parallel * limits_.max_args);
}

void Schedule::note_end_of_own_items(Instant now) {
  if (limits_.patience && queue_.empty() && given_back_.empty() && asked_.empty() && !has_own_items())
    limit_ = std::min(limit_, now + *limits_.patience);
}

void Schedule::note_locks(std::size_t held, const StoreCapacity& capacity) {
  held_ = held;
  hold_limit_.set_capacity(capacity);
}

void Schedule::put_off_requests(Instant until) {
  next_request_ = until;
  takeable_ = 0;
}

void Schedule::halt() {
  is_halted_ = true;
}

void Schedule::abort() {
  is_halted_ = is_aborted_ = true;
  tally_.end_recount();
}

void Schedule::recount_all() {
  is_halted_ = is_last_recount_ = true;
  tally_.begin_full_recount();
}

}  // namespace klock
