// SPDX-License-Identifier: MIT
#include "app/each/holds/pipelined_endings.hpp"

#include <algorithm>

namespace klock {

void PipelinedEndings::add(HoldId id, PipelinedLock lock, HoldEnding ending) {
  const Instant now = BootClock::now();
  for (int i = 0; i < signals_; ++i) ending.on_signal(now);
  if (hurry_) ending.hurry(*hurry_, now);
  entries_.emplace_back(id, std::move(lock), std::move(ending));
}

void PipelinedEndings::on_signal() {
  signals_ = std::min(signals_ + 1, 2);
  for (Entry& entry : entries_) entry.hold.ending.on_signal(BootClock::now());
}

void PipelinedEndings::hurry(Duration time) {
  hurry_ = time;
  for (Entry& entry : entries_) entry.hold.ending.hurry(time, BootClock::now());
}

std::size_t PipelinedEndings::count_holds() const {
  const auto is_held = [](const Entry& entry) {
    return entry.hold.ending.stage() <= HoldEnding::Step::release;
  };
  return static_cast<std::size_t>(std::ranges::count_if(entries_, is_held));
}

void PipelinedEndings::add_descriptors(std::vector<int>& descriptors) const {
  for (const Entry& entry : entries_)
    if (entry.lock.hold) std::ranges::copy(entry.lock.hold->descriptors(), std::back_inserter(descriptors));
}

PipelinedEndings::Times PipelinedEndings::times() {
  Times times;
  const Instant now = BootClock::now();
  for (Entry& entry : entries_) {
    const auto [step, until] = entry.hold.ending.next(now);
    times.due = std::min(times.due, step == HoldEnding::Step::wait ? until : Instant());
    if (step != HoldEnding::Step::finish) times.limit = std::max(times.limit, until);
  }
  return times;
}

std::vector<EndingHold*> PipelinedEndings::due_for(HoldEnding::Step step, std::size_t most) {
  std::vector<EndingHold*> due;
  const Instant now = BootClock::now();
  for (auto entry = entries_.begin(); entry != entries_.end() && due.size() < most; ++entry)
    if (entry->hold.ending.next(now).step == step) due.push_back(&entry->hold);
  return due;
}

void PipelinedEndings::add_releases(Round& round, std::size_t most) {
  for (EndingHold* const hold : due_for(HoldEnding::Step::release, most))
    round.request.release(*hold->hold, hold->ending.end(), [&round, hold](Result<ReleaseResult> released) {
      round.has_failed |= !released || released->status == Released::interrupted;
      report_release(hold->ending, released, round.is_logged_in, round.deadline);
    });
}

// A log that is slow to answer must leave time for the renewals, so a round has the survivors of one hold.
void PipelinedEndings::complete(Round& round, std::size_t most) {
  using enum HoldEnding::Step;
  for (EndingHold* const hold : due_for(log_survivors, 1)) klock::log_survivors(store_, *hold);
  if (const auto holds = due_for(verify, most); !holds.empty())
    verify_releases(store_, holds, std::min(k_time_to_verify, round.deadline - round.begun));
  // The marks of a failed round get a round of their own, with its whole time.
  if (const auto holds = due_for(add_mark, most); !holds.empty() && BootClock::now() < round.deadline)
    round.has_failed |= !add_marks(store_, holds, round.is_logged_in, round.deadline, round.interrupt);
}

std::vector<std::pair<HoldId, HoldOutcome>> PipelinedEndings::take_finished() {
  std::vector<std::pair<HoldId, HoldOutcome>> finished;
  const Instant now = BootClock::now();
  for (Entry& entry : entries_)
    if (entry.hold.ending.next(now).step == HoldEnding::Step::finish)
      finished.emplace_back(entry.id, entry.hold.ending.outcome());
  entries_.remove_if(
      [](const Entry& entry) { return entry.hold.ending.stage() == HoldEnding::Step::finish; });
  const auto has_marked = [](const auto& one) { return one.second.mark == HoldOutcome::Mark::with_release; };
  if (std::ranges::any_of(finished, has_marked)) store_.facets().marks->flush_marks();
  return finished;
}

}  // namespace klock
