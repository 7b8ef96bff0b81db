// SPDX-License-Identifier: MIT
#include "app/each/list/starts.hpp"

namespace klock {
namespace {

// With a delay, locks are taken only for the starts within this time. The rest of the second is for the time
// that each start takes.
constexpr Duration k_time_ahead = k_longest_wait_for_worker / 2;
// Ready items wait so long for others that would share their command.
constexpr Duration k_longest_refill = k_longest_wait_for_worker * 3 / 4;

}  // namespace

void Starts::note_locks(std::size_t held, const StoreCapacity& capacity) {
  held_ = held;
  hold_limit_.set_capacity(capacity);
}

// With a delay, only the items that can start soon.
std::size_t Starts::most_ready_items(Instant now) const {
  if (!has_delay()) return SIZE_MAX;
  const Instant first = is_launching_ ? now + limits_.delay : std::max(now, next_start_);
  const Instant last = now + k_time_ahead;
  if (first > last) return 0;
  const std::size_t starts = 1 + static_cast<std::size_t>((last - first) / limits_.delay);
  return (starts - std::min(starts, retries_.count_due(last))) * hold_limit_.items_of_command();
}

std::size_t Starts::room_for_locks() const {
  const std::size_t free = hold_limit_.locks() - std::min(held_, hold_limit_.locks());
  return free - std::min(free, (ready_.size() + free) % hold_limit_.items_of_command());
}

// With locks ahead, the invocation asks for more only when half of them are used, so that each request is for
// many.
std::size_t Starts::wanted_locks(Instant now) const {
  const std::size_t of_command = hold_limit_.items_of_command();
  const std::size_t needed = (limits_.parallel - commands_) * of_command;
  const std::size_t ahead = std::min(ahead_.commands(), hold_limit_.locks_ahead() / of_command) * of_command;
  if (ready_.size() >= needed + (ahead + 1) / 2) return 0;
  const std::size_t most = std::min(needed + ahead, most_ready_items(now));
  return std::min({most - std::min(most, ready_.size()), room_for_locks(), hold_limit_.in_request()});
}

Instant Starts::end_of_refill() const {
  return ready_.empty() ? k_never : ready_.front().since + k_longest_refill;
}

Instant Starts::stale_at() const {
  return ready_.empty() ? k_never : ready_.front().since + k_longest_wait_for_worker;
}

bool Starts::can_start(bool more_may_come, Instant now) const {
  if (ready_.empty() || !has_free_worker()) return false;
  const bool is_command_full = ready_.size() >= hold_limit_.items_of_command();
  const bool awaits_more = more_may_come && !has_lost_item_ && now < end_of_refill();
  return is_command_full || !awaits_more;
}

Instant Starts::next_change(Instant now) const {
  Instant first = std::min(stale_at(), retries_.next_due_after(now));
  if (limits_.max_args > 1 && end_of_refill() > now) first = std::min(first, end_of_refill());
  for (const Instant time : {next_start_ - k_time_ahead, next_start_})
    if (has_delay() && time > now) first = std::min(first, time);
  return first;
}

void Starts::begin_take(std::size_t items) {
  held_with_take_ = commands_ + (ready_.size() + items) / hold_limit_.items_of_command();
}

void Starts::on_taken(Duration took, bool has_all, bool is_alone) {
  has_lost_item_ = !has_all;
  ahead_.on_taken(took, held_with_take_, has_all, is_alone);
}

Items Starts::start(const std::function<bool(ItemIndex)>& fits) {
  Items items;
  const std::size_t most = hold_limit_.items_of_command();
  while (!ready_.empty() && items.size() < most && (fits(ready_.front().item) || items.empty())) {
    items.push_back(ready_.front().item);
    ready_.pop_front();
  }
  ++commands_;
  has_lost_item_ = false;
  is_launching_ = has_delay();
  return items;
}

// The delay counts from the command's real start, which a look at its files may put off.
void Starts::on_launch(bool has_started, Instant now) {
  is_launching_ = false;
  if (has_started) next_start_ = now + limits_.delay;
}

// The random part keeps items that have failed together from coming back together.
std::optional<Duration> Starts::plan_retry(ItemIndex item, std::size_t attempts, const ChooseNumber& choose,
                                           Instant now) {
  if (attempts > limits_.retries) return std::nullopt;
  Duration wait = Retries::wait_after(attempts, limits_.retry_delay);
  wait += Duration(choose(static_cast<std::uint64_t>(wait.count()) / 4 + 1));
  retries_.add(item, now + wait);
  return wait;
}

ItemIndex Starts::retry(Instant now) {
  const ItemIndex item = retries_.find_due(now).value();
  retries_.remove(item);
  is_launching_ = has_delay();
  return item;
}

void Starts::on_command_end(std::optional<Duration> took) {
  --commands_;
  if (took) ahead_.on_command_end(*took);
}

Items Starts::give_back() {
  Items items;
  for (const ReadyItem& one : std::exchange(ready_, {})) items.push_back(one.item);
  ahead_.fall_back();
  return items;
}

}  // namespace klock
