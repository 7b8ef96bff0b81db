// SPDX-License-Identifier: MIT
#include "app/locking/overdue.hpp"

#include "config/values/duration.hpp"
#include "util/exit_status.hpp"
#include "util/text/shell_word.hpp"

#include <algorithm>

namespace klock {
namespace {

// The shortest time between two checks. Without it, a tiny --overdue would make a waiter ask the store
// without a pause.
constexpr Duration k_least_overdue_pause = std::chrono::milliseconds(100);

// Whether `holder` keeps out a claim in `mode`. The answer is yes in all cases but one: a reader does not
// keep out a claim for a slot while no writer is waiting in the queue.
bool is_in_the_way(const Holder& holder, const LockState& state, Mode mode) {
  if (mode != Mode::slots || !holder.shares || holder.in_slot) return true;
  return std::any_of(state.waiters.begin(), state.waiters.end(),
                     [](const Waiter& waiter) { return waiter.mode == Mode::exclusive; });
}

}  // namespace

bool Overdue::check(const Context& context, const Claim& claim, Busy& busy, Interrupt interrupt) {
  if (context.settings.overdue.value == Duration::zero()) return false;
  // There is no need to check before next_check_: a hold that has begun since the last check becomes overdue
  // later than the holds that this check saw.
  if (found() || claim.lock.key != lock_.key || BootClock::now() >= next_check_) {
    LockState state;
    if (busy.holder && !busy.cooldown) state.holders.push_back(*busy.holder);
    if (!busy.holder || busy.holder->shares)
      if (auto all = context.store->inspect(claim.lock, context.deadline(), interrupt))
        state = *std::move(all);
    state.lock = claim.lock;
    if (check(context, state, claim.mode)) return true;
  }
  if (!busy.is_offline) busy.retry_at = std::min(busy.retry_at, next_check_);
  return false;
}

bool Overdue::check(const Context& context, const LockState& state, Mode mode) {
  const Duration limit = context.settings.overdue.value;
  lock_ = state.lock;
  holder_.reset();
  Duration oldest{};
  for (const Holder& holder : state.holders) {
    if (holder.held <= oldest || holder.has_planned_end() || !is_in_the_way(holder, state, mode)) continue;
    oldest = *holder.held;
    if (oldest > limit) holder_ = holder;
  }
  next_check_ = BootClock::now() + std::max(limit - oldest + Milliseconds(1), k_least_overdue_pause);
  return found();
}

int Overdue::report(const Context& context, const LockRequest& request) const {
  const std::string name = lock_.as_typed();
  const std::string subcommand = "force-release --id " + shell_word(holder_->id);
  const auto key = name == request.name ? request.key : std::nullopt;
  context.tell(name,
               "overdue: held for more than " + format_duration(context.settings.overdue.value) + " by " +
                   describe_holder(*holder_),
               "to stop it: " + context.command(subcommand, lock_arguments(name, key)));
  return k_exit_overdue;
}

}  // namespace klock
