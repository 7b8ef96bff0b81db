// SPDX-License-Identifier: MIT
#include "app/moves/restorer.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/wait/waiting.hpp"
#include "config/values/duration.hpp"
#include "jobs/host_store.hpp"
#include "util/random.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

Milliseconds time_until(std::int64_t wall_time_ms) {
  return std::min<Milliseconds>(Milliseconds(wall_time_ms - wall_ms()), 2 * k_life_of_endless_mark);
}

std::vector<MarkName> names_of_marks(const std::vector<MarkOfLock>& marks) {
  std::vector<MarkName> names;
  for (const MarkOfLock& one : marks) names.push_back(one.name());
  return names;
}

// The stored mark would have the file's present content done again.
bool is_of_later_file(const Mark& dumped, const BriefMark& stored) {
  return !dumped.note.file.empty() && dumped.since_wall_ms > stored.since_wall_ms &&
         dumped.note != stored.note;
}

// A record of only pauses or refusals does not mean that its store knows the job.
bool knows_job(const JobRecord& record) {
  return record.first_start_ms && !record.has_only_refusals;
}

bool wins_over(const std::string& dumped, const std::string& stored) {
  const JobRecord ours = parse_job(dumped), theirs = parse_job(stored);
  if (!knows_job(ours)) return stored.empty();
  return !knows_job(theirs) || ours.last_run_ms > theirs.last_run_ms;
}

// The marks of these witnesses have come to this host, so lines without a URL may use them.
void remove_memos_of(const std::vector<DumpedMark>& witnesses, const HostStore& host) {
  std::set<std::string> lock_keys, ids;
  for (const DumpedMark& one : witnesses) {
    lock_keys.insert(one.lock.key);
    ids.insert(one.witness().id);
  }
  host.remove_memos(lock_keys, [&](const Memo& memo) { return ids.contains(memo.witness); });
}

// Whether `state` has that hold, from an earlier restore or because the dump is of this store.
bool has_same_hold(const LockState& state, const DumpedHold& dumped, Milliseconds rest) {
  return std::ranges::any_of(state.holders, [&](const Holder& holder) {
    return (holder.cooldown || holder.who.maintenance) && holder.who.user == dumped.who.user &&
           holder.who.host == dumped.who.host && holder.expires_in >= rest - k_same_expiry;
  });
}

}  // namespace

// A store without marks has no use for their witnesses either.
Status Restorer::check(const DumpEntry& entry) const {
  if (const auto* const dumped = std::get_if<DumpedMark>(&entry))
    if (dumped->kind != MarkKind::pause && !is_witness_or_waiver(dumped->kind) &&
        time_until(dumped->mark.until_wall_ms) > Milliseconds())
      KLOCK_CHECK(store_.marks());
  const auto* const job = std::get_if<DumpedJob>(&entry);
  if (job == nullptr || store_.facets().reports != nullptr ||
      std::ranges::all_of(job->reports, &std::string::empty))
    return {};
  return failure(ErrorKind::usage,
                 std::string(store_.capabilities().name) + " keeps no batches, such as " + job->name,
                 "use postgres://, redis:// or redis-sentinel://");
}

Status Restorer::add(DumpEntry entry) {
  auto* const mark = std::get_if<DumpedMark>(&entry);
  if (mark != nullptr) return mark->kind == MarkKind::pause ? add_pause(*mark) : add_mark(std::move(*mark));
  if (const auto* const hold = std::get_if<DumpedHold>(&entry)) return add_hold(*hold);
  KLOCK_CHECK(write_marks());
  return add_job(std::get<DumpedJob>(entry));
}

// A witness says that the marks before it in the dump are stored.
Status Restorer::finish() {
  KLOCK_CHECK(write_marks());
  return write_witnesses();
}

Status Restorer::add_mark(DumpedMark dumped) {
  auto& [kind, lock, mark] = dumped;
  const Milliseconds rest = time_until(mark.until_wall_ms);
  if (rest <= Milliseconds()) return {};
  mark.until_wall_ms = std::min(mark.until_wall_ms, wall_ms() + rest.count());
  if (is_witness_or_waiver(kind)) {
    witnesses_.push_back(std::move(dumped));
  } else {
    mark.key = spell_mark_key({kind, mark.key});
    (kind == MarkKind::start ? starts_ : marks_).push_back({std::move(lock.key), std::move(mark)});
  }
  if (marks_.size() + starts_.size() + witnesses_.size() < part_size_.get()) return {};
  const Instant begun = BootClock::now();
  KLOCK_CHECK(finish());
  part_size_.note(BootClock::now() - begun);
  return {};
}

// A server that evicts takes every mark, and drops others for it.
Status Restorer::check_eviction(const std::string& lock_key) const {
  if (!store_.capabilities().may_lose_data) return {};
  const Claim claim{.lock = {"restore", lock_key},
                    .token = {random_hex128().value_or("")},
                    .ttl = context_.settings.ttl.value,
                    .who = {}};
  const Status access = store_.check_eviction(claim, context_.deadline(), {});
  return !access && access.error().kind == ErrorKind::evicting ? access : Status();
}

Status Restorer::write_marks() {
  if (marks_.empty() && starts_.empty()) return {};
  KLOCK_TRY(store, store_.marks());
  std::vector<MarkOfLock> marks = std::exchange(marks_, {});
  const std::vector<MarkOfLock> starts = std::exchange(starts_, {});
  const auto needs_look = [&](const MarkOfLock& one) { return only_counts_ || !one.mark.note.file.empty(); };
  if (std::ranges::any_of(marks, needs_look)) {
    KLOCK_TRY(found, store->read_marks(names_of_marks(marks), context_.deadline(), {}));
    for (std::size_t i = 0; i < marks.size(); ++i) {
      marks[i].replaces = found[i] && is_of_later_file(marks[i].mark, *found[i]);
      if (marks[i].replaces || (only_counts_ && !found[i])) ++counts_.marks.added;
    }
  }
  if (!only_counts_) {
    if (!starts.empty()) KLOCK_CHECK(store->merge_marks(starts, context_.deadline(), {}));
    KLOCK_TRY(added, store->merge_marks(marks, context_.deadline(), {}));
    counts_.marks.added += added;
  }
  counts_.marks.all += marks.size();
  return check_eviction((marks.empty() ? starts : marks).front().lock_key);
}

// If the server has got another witness since, both are needed, as each is in the memos of some hosts.
Status Restorer::write_witnesses() {
  const std::vector<DumpedMark> all = std::exchange(witnesses_, {});
  MarkStore* const store = store_.facets().marks;
  if (all.empty() || only_counts_ || store == nullptr) return {};
  if (store_.capabilities().host_only) {
    if (const HostStore* const host = store_.facets().host) remove_memos_of(all, *host);
    return {};
  }
  std::vector<MarkOfLock> marks, further;
  for (const auto& [kind, lock, mark] : all)
    marks.emplace_back(MarkOfLock{lock.key, mark}).mark.key = spell_mark_key({kind, mark.key});
  KLOCK_CHECK(store->merge_marks(marks, context_.deadline(), {}));
  KLOCK_TRY(stored, store->read_marks(names_of_marks(marks), context_.deadline(), {}));
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (all[i].kind != MarkKind::witness || !stored[i]) continue;
    if (const Witness witness = all[i].witness(); Witness::id_in(stored[i]->note) != witness.id)
      further.emplace_back(marks[i]).mark.key = witness.as_further_mark().key;
  }
  if (!further.empty()) KLOCK_CHECK(store->merge_marks(further, context_.deadline(), {}));
  return {};
}

// As for `klock pause`, a pause by name must not become one that a pattern can end.
Status Restorer::add_pause(const DumpedMark& dumped) {
  const Pause& pause = dumped.mark;
  if (time_until(pause.until_wall_ms) <= Milliseconds()) return {};
  ++counts_.pauses.all;
  // A user's copy would be a pause that root cannot end.
  if (pause.binds_all_users && store_.facets().host != nullptr && geteuid() != 0) return {};
  KLOCK_TRY(state, store_.inspect(dumped.lock, context_.deadline(), {}));
  if (state.pause && state.pause->binds_all_users) state.pause.reset();
  const Milliseconds stored =
      state.pause ? rest_of_pause(context_, dumped.lock, *state.pause).value_or(k_life_of_endless_mark)
                  : Milliseconds();
  const bool takes_owner = !state.pause || (state.pause->who.by_pattern && !pause.who.by_pattern);
  const Milliseconds rest = std::max(time_until(pause.until_wall_ms), Milliseconds(1));
  if (!takes_owner && stored + k_same_expiry >= rest) return {};
  ++counts_.pauses.added;
  if (only_counts_) return {};
  return store_.facets().jobs->pause(dumped.lock, takes_owner ? pause.who : state.pause->who,
                                     std::max(stored, rest), context_.deadline());
}

// False: the lock is busy. The store may have the pause of the job already.
Result<bool> Restorer::take(const DumpedHold& dumped, Duration rest) const {
  KLOCK_TRY(token, random_hex128());
  const bool is_cooldown = dumped.is_cooldown;
  Claim claim{.lock = dumped.lock,
              .token = {token},
              .ttl = is_cooldown ? 2 * context_.settings.store_timeout.value : std::max(rest, k_shortest_ttl),
              .min_hold = is_cooldown ? rest : Duration(),
              .detached = !is_cooldown,
              .for_script = !is_cooldown,
              .ignores_pause = true,
              .connection = ConnectionUse::shared_until_held,
              .who = dumped.who};
  claim.who.maintenance = !is_cooldown;
  if (!is_cooldown) claim.who.pid = 0;
  const auto acquisition = store_.acquire(claim);
  const auto attempt = acquisition->attempt(false, context_.deadline(), {});
  if (!attempt) acquisition->cancel({}, context_.deadline());
  KLOCK_CHECK(attempt);
  if (!std::holds_alternative<Lease>(*attempt)) return false;
  const std::unique_ptr<Hold> hold = acquisition->take_hold();
  if (!is_cooldown) {
    hold->do_deferred_work();
    return true;
  }
  KLOCK_CHECK(hold->set_command_started(true));
  KLOCK_TRY(released, hold->release({EventKind::released, "restored"}, context_.deadline(), {}));
  return released.status == Released::done;
}

Status Restorer::add_hold(const DumpedHold& dumped) {
  const Milliseconds rest =
      std::min(time_until(dumped.until_wall_ms), std::chrono::floor<Milliseconds>(k_longest_duration));
  if (rest <= Milliseconds()) return {};
  ++counts_.holds.all;
  KLOCK_TRY(state, store_.inspect(dumped.lock, context_.deadline(), {}));
  if (has_same_hold(state, dumped, rest)) return {};
  const bool is_free = !state.is_in_use();
  KLOCK_TRY(is_taken, is_free && !only_counts_ ? take(dumped, rest) : is_free);
  ++(is_taken ? counts_.holds.added : counts_.busy_holds);
  if (!is_taken)
    context_.tell(dumped.lock.name,
                  "its timed hold is left out, as the lock is " +
                      (state.is_in_use() ? busy_text(to_busy(state)) : "busy"),
                  "restore the dump again once the lock is free");
  return {};
}

Status Restorer::write_reports(const DumpedJob& job, bool replaces) const {
  ReportStore* const reports = store_.facets().reports;
  if (only_counts_ || reports == nullptr) return {};
  const LockName batch{job.name, context_.settings.prefix.value + job.name};
  for (std::size_t i = 0; i < job.reports.size(); ++i) {
    const std::string& text = job.reports.at(i);
    const ReportName name{batch, k_dumped_reports.at(i)};
    if (!text.empty())
      KLOCK_CHECK(reports->write_report(name, [&](std::int64_t) { return text; }, context_.deadline(), {}));
    if (text.empty() && replaces) KLOCK_CHECK(reports->remove_reports({name}, context_.deadline()));
  }
  return {};
}

// The record comes last, so that a second restore completes the reports too.
Status Restorer::add_job(const DumpedJob& job) {
  JobStore& store = *store_.facets().jobs;
  ++counts_.jobs.all;
  KLOCK_TRY(present, store.read_jobs(job.name, context_.deadline(), {}));
  const std::string& stored = present.records[job.name];
  if (!wins_over(job.record, stored)) return {};
  const bool replaces = parse_job(stored).first_start_ms.has_value();
  KLOCK_CHECK(write_reports(job, replaces));
  ++counts_.jobs.added;
  if (only_counts_) return {};
  if (replaces) KLOCK_CHECK(store.forget_job(job.name, context_.deadline()));
  return store.append_to_job(job.name, job.record, context_.deadline());
}

}  // namespace klock
