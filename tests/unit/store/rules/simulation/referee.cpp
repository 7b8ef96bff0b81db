// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/referee.hpp"

#include "store/rules/record_text.hpp"

#include <algorithm>
#include <array>
#include <set>

namespace klock::simulation {
namespace {

// Law 5: a dead waiter is overdue after 1.5 s, and the next one then looks at once.
constexpr Duration k_longest_idle = Milliseconds(1700);
constexpr Duration k_longest_sleep = std::chrono::seconds(10);

bool exclude_each_other(Mode a, Mode b) {
  return a == Mode::exclusive || b == Mode::exclusive;
}

// The least time that passes for a client while `time` passes by the store's clock.
Duration without_drift(Duration time) {
  return time - time / 100;
}

}  // namespace

std::string_view law_name(Law law) {
  constexpr std::array k_names{"exclusion", "fence", "once", "order", "progress", "renewal", "log"};
  return k_names.at(static_cast<std::size_t>(law));
}

void Referee::report(Law law, const std::string& text) {
  violations_.emplace(law, "step " + std::to_string(scheduler_.steps()) + ": " + text);
}

void Referee::on_claim(const Claim& claim) {
  scheduler_.current().first_yield = k_never;
  clients_.emplace(claim.token.id(), Client{claim, rules::entry_id(claim.token), &scheduler_.current()});
}

void Referee::on_end_of_wait(const Claim& claim) {
  waiting_.erase(claim.token.id());
}

Work& Referee::start_work(const Claim& claim, const Lease& lease) {
  const std::string id = claim.token.id();
  Work& work = works_.emplace_back(Work{id, lease.joined ? lease.joined_id : id, lease.fence});
  running_.push_back(&work);
  extend_work(work, lease.deadline);
  if (claim.once && done_.contains(claim.once->key)) {
    const Done& done = done_.at(claim.once->key);
    if (done.since < work.confirmed && scheduler_.now() < done.until && stepped_forward_ < done.since)
      report(Law::once, id + " repeats the work " + claim.once->key);
  }
  return work;
}

void Referee::extend_work(Work& work, Instant deadline) {
  work.deadline = deadline;
  work.confirmed = scheduler_.current().last_read;
  check_fence(work);
  check_exclusion(work);
}

bool Referee::is_excused(const Work& work) const {
  const Client& holder = clients_.at(work.hold);
  return holder.is_removed || std::max(holder.deleted, stepped_forward_) >= work.confirmed;
}

void Referee::check_fence(const Work& work) {
  const Mode mode = clients_.at(work.hold).claim.mode;
  for (auto grant = grants_.rbegin(); grant != grants_.rend() && grant->fence > work.fence; ++grant)
    if (grant->written < work.confirmed && exclude_each_other(mode, grant->mode))
      report(Law::fence, work.id + " was confirmed after the fence " + std::to_string(grant->fence));
}

void Referee::check_exclusion(const Work& work) {
  const auto is_over = [&](const Work* any) { return any->is_stopped || any->deadline <= scheduler_.now(); };
  std::erase_if(running_, is_over);
  if (is_over(&work) || is_excused(work)) return;
  const Claim& ours = clients_.at(work.hold).claim;
  std::set<std::uint64_t> slots{work.fence};
  for (const Work* other : running_) {
    if (other->fence == work.fence || is_excused(*other)) continue;
    const Claim& theirs = clients_.at(other->hold).claim;
    const bool share_slots = ours.mode == Mode::slots && theirs.mode == Mode::slots;
    if (share_slots) slots.insert(other->fence);
    if (share_slots ? ours.slots != theirs.slots || slots.size() > ours.slots
                    : exclude_each_other(ours.mode, theirs.mode))
      report(Law::exclusion, work.id + " runs beside " + other->id);
  }
}

void Referee::on_renewal(const Work& work, const Result<Renewal>& renewal) {
  const Client& holder = clients_.at(work.hold);
  if (scheduler_.current().is_troubled || holder.is_asked || holder.deleted != Instant()) return;
  const auto* renewed = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  // A joined run loses its hold if the holder is in trouble, or if there is none.
  const bool may_end = holder.process->is_troubled || holder.claim.detached;
  if (may_end && (renewed == nullptr || renewed->reclaimed)) return;
  if (renewed == nullptr) report(Law::renewal, work.id + " could not renew");
  if (scheduler_.current().has_lost_race) report(Law::renewal, work.id + " had to repeat its renewal");
}

void Referee::on_release(const Work& work, const HoldEnd& end, const Result<ReleaseResult>& result,
                         Instant asked) {
  const Client& client = clients_.at(work.id);
  const Claim& claim = client.claim;
  if (work.hold != work.id || is_excused(work) || end.kind != EventKind::released) return;
  const bool is_done = result && result->status == Released::done;
  // Unlike a renewal, a release may lose against other clients until its lease is over.
  const bool has_starved = client.process->has_lost_race && scheduler_.now() >= work.deadline;
  if (!is_done && !has_starved && !client.process->is_troubled && !client.is_asked)
    report(Law::progress, work.id + " could not release");
  // After the deadline, a release whose reply was lost cannot tell its own success from an expiry.
  if (!is_done || scheduler_.now() >= work.deadline) return;
  if (end.write_mark) done_[claim.once->key] = {scheduler_.now(), asked + without_drift(claim.once->keep)};
  // A hold that lasts for a joined run has no cooldown if that run dies.
  const rules::Entry* const entry = store_.find(client.entry);
  if (client.is_asked || (entry != nullptr && entry->state == rules::State::left)) return;
  Work& cooldown = works_.emplace_back(work);
  cooldown.is_stopped = false;
  cooldown.confirmed = client.granted;  // no renewal makes up for a step of the clock
  cooldown.deadline = client.granted + without_drift(claim.min_hold);
  running_.push_back(&cooldown);
}

void Referee::on_interference(const std::string& id, bool removes) {
  Client& client = clients_.at(id);
  client.is_asked = true;
  client.is_removed = client.is_removed || removes;
}

void Referee::on_written(const rules::Change& change, Instant read) {
  for (const Event& event : change.events) {
    Client& client = clients_.at(event.id);
    if (event.kind == EventKind::waiting && client.queued == k_never) {
      client.queued = scheduler_.now();
      waiting_[event.id] = &client;
    } else if (event.kind != EventKind::waiting) {
      waiting_.erase(event.id);
    }
    if (event.kind == EventKind::reclaimed) on_fault(scheduler_.now());
    if (event.kind != EventKind::acquired) continue;
    if (!grants_.empty() && event.fence <= grants_.back().fence)
      report(Law::fence, "the fence of " + event.id + " has not grown");
    grants_.push_back({scheduler_.now(), event.fence, event.mode});
    client.granted = read;
    on_fault(scheduler_.now());
    check_order(client);
  }
}

void Referee::check_order(const Client& taker) {
  const Claim& claim = taker.claim;
  // A nested reader passes the queue, which may be waiting for its ancestor.
  if (!claim.ancestors.empty() && claim.mode == Mode::shared) return;
  std::size_t slots_taken = 0;
  for (const rules::Entry* entry : store_.entries())
    if (entry->occupies() && entry->mode == Mode::slots) ++slots_taken;
  const bool has_last_slot = claim.mode == Mode::slots && slots_taken >= claim.slots;
  // A client that has yielded to a priority arrived then, although it could not write.
  const Instant arrived = std::min(taker.queued, taker.process->first_yield);
  for (const auto& [id, waiter] : waiting_) {
    if (waiter->queued >= arrived || waiter->process->is_troubled) continue;
    const rules::Entry* const entry = store_.find(waiter->entry);
    if (entry != nullptr && entry->asleep) continue;
    const Mode mode = waiter->claim.mode;
    if (exclude_each_other(claim.mode, mode) || (has_last_slot && mode == Mode::slots))
      report(Law::order, claim.token.id() + " has passed " + id);
  }
}

void Referee::on_fault(Instant until) {
  delayed_until_ = std::max(delayed_until_, until);
}

void Referee::on_clock_step(Duration step) {
  if (step > Duration()) stepped_forward_ = scheduler_.now();
  has_stepped_back_ = has_stepped_back_ || step < Duration();
  // After a step backward, everything in the record lasts that much longer.
  on_fault(std::max(delayed_until_, scheduler_.now()) - std::min(step, Duration()));
}

void Referee::on_deletion(const rules::Entry& entry) {
  Client& client = clients_.at(entry.public_id);
  client.deleted = scheduler_.now();
  client.process->is_troubled = true;
  if (const rules::Entry* hold = store_.find(entry.parent))
    clients_.at(hold->public_id).deleted = client.deleted;
  on_fault(scheduler_.now());
}

void Referee::check_progress() {
  const Instant now = scheduler_.now();
  for (const rules::Entry* entry : store_.entries())
    if ((entry->occupies() || entry->state == rules::State::joined) && entry->expires > store_.now())
      on_fault(now);
  for (const auto& [id, waiter] : waiting_) {
    const rules::Entry* const entry = store_.find(waiter->entry);
    if (entry != nullptr && entry->asleep) waiter->asleep = now;
    // A waiter that reclaims, and whose place has vanished, leaves a holder the time to restore its hold.
    if (const Duration ttl = waiter->claim.ttl; entry == nullptr && waiter->claim.reclaim)
      on_fault(now + renewal_interval(ttl) + time_to_reconnect(ttl));
    const Instant since = std::max(delayed_until_, waiter->queued);
    const Duration allowed = k_longest_idle + (waiter->asleep >= since ? k_longest_sleep : Duration());
    if (!waiter->process->is_troubled && now - since > allowed)
      report(Law::progress, id + " waits for a free lock");
  }
}

void Referee::check_end() {
  if (!scheduler_.living().empty()) report(Law::progress, "a process never ends");
  for (const rules::Entry* entry : store_.entries())
    report(Law::progress, "the entry of " + entry->public_id + " is left");
  check_log();
}

// A hold that is reclaimed after its end was logged begins anew. If its entry was deleted, only its process
// knows of the hold, which may die, or log the loss again after a lost reply. After a step backward, a
// process cannot tell whether its entry was deleted or has expired.
void Referee::check_log() {
  std::map<std::pair<std::string, std::uint64_t>, bool> is_open;
  for (const Event& event : store_.log()) {
    if (clients_.at(event.id).deleted != Instant()) continue;
    const std::pair hold(event.id, event.fence);
    if (event.kind == EventKind::acquired && !is_open.emplace(hold, true).second)
      report(Law::log, event.id + " begins twice");
    if (event.kind == EventKind::reclaimed) is_open[hold] = true;
    // An end without a length is the removal of a cooldown.
    if (!ends_hold(event.kind) || event.result_only || !event.held) continue;
    if (!std::exchange(is_open[hold], false) && !(has_stepped_back_ && event.kind == EventKind::lost))
      report(Law::log, event.id + " ends twice, or without a beginning");
  }
  for (const auto& [hold, open] : is_open)
    if (open) report(Law::log, hold.first + " never ends");
}

}  // namespace klock::simulation
