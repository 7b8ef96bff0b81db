// SPDX-License-Identifier: MIT
#include "app/moves/witness.hpp"

#include "holder/identity.hpp"
#include "util/random.hpp"

namespace klock {
namespace {

constexpr Duration k_least_margin = std::chrono::minutes(1);  // for the drift of clocks

std::int64_t wall_ms_after(Duration time) {
  return wall_ms() + std::chrono::ceil<Milliseconds>(time).count();
}

// By how much a memo may end before its marks, so that a frequent job does not write it each time.
Duration slack_of(Duration life) {
  return std::min<Duration>(life / 30, std::chrono::days(1));
}

bool is_up_to_date(const Memo& memo, Duration life) {
  const Duration kept = std::min<Duration>(life, k_longest_unused_memo);
  const bool is_kept_too_long = memo.kept_until_wall_ms > wall_ms_after(k_longest_unused_memo);  // by 0.8.0
  return !memo.is_of_other_job && memo.until_wall_ms >= wall_ms_after(life - slack_of(life)) &&
         memo.kept_until_wall_ms >= wall_ms_after(kept - slack_of(kept)) && !is_kept_too_long;
}

MarkOfLock new_record(const MarkName& name, Duration life, MarkNote note = {}) {
  return {name.lock.key,
          {name.key, describe_self({}, {}), wall_ms(), {}, wall_ms_after(life), true, std::move(note)}};
}

}  // namespace

void renew_memo(const Context& context, const MarkedWork& work) {
  const Context host = host_context(context);
  const HostStore& store = *host.store->facets().host;
  const auto memo = store.memo(work.name, work.job);
  if (memo && !is_up_to_date(*memo, Milliseconds(memo->until_wall_ms - wall_ms())))
    store.set_memo(work.name.lock, *memo);
}

void WitnessWriter::note_marks(Duration life, bool may_be_new) {
  life_ = life;
  may_be_new_ = may_be_new;
}

void WitnessWriter::keep(const Context& context, Instant deadline, Interrupt interrupt) {
  if (!is_due() || (!may_be_new_ && has_current_memo(context))) return;
  ask_server(context, deadline, interrupt);
  write_memo(context);
}

bool WitnessWriter::has_current_memo(const Context& context) const {
  const auto memo = host_context(context).store->facets().host->memo(work_, job_);
  return memo && memo->store == context.store->url() && is_up_to_date(*memo, *life_);
}

// Whether the witness that we have seen before is gone.
bool WitnessWriter::is_lost(const std::optional<Mark>& found) const {
  if (!memo_ || memo_->witness.empty()) return false;
  return !found || Witness::id_in(found->note) != memo_->witness;
}

// A merge keeps the id of a witness that exists, and only lets it last longer.
Result<std::optional<MarkOfLock>> WitnessWriter::plan_write(const std::optional<Mark>& found) const {
  const Duration margin = slack_of(*life_) + k_least_margin;
  if (is_lost(found) || (found && found->expires_in >= *life_ + margin)) return std::nullopt;
  KLOCK_TRY(id, random_hex128());
  return new_record(name(), *life_ + 2 * margin, Witness{work_, id}.note());
}

// The id of a witness that lasts long enough, or "".
Result<std::string> WitnessWriter::stored_id(const Context& context, Instant deadline,
                                             Interrupt interrupt) const {
  KLOCK_TRY(marks, context.store->marks());
  const KeptConnection connection(*context.store);
  KLOCK_TRY(found, marks->mark(work_.lock, name().key, deadline));
  if (is_lost(found)) return std::string();
  KLOCK_TRY(witness, plan_write(found));
  KLOCK_TRY(added, witness ? marks->merge_marks({*witness}, deadline, interrupt) : 0U);
  if (found && added == 0) return Witness::id_in(found->note);
  // On PostgreSQL, each of two that race may count the witness as its own.
  KLOCK_TRY(stored, marks->read_marks({name()}, deadline, interrupt));
  return Witness::id_in(stored.front().value_or(BriefMark()).note);
}

void WitnessWriter::ask_server(const Context& context, Instant deadline, Interrupt interrupt) {
  const std::int64_t until_ms = wall_ms_after(*life_);
  const auto id = stored_id(context, deadline, interrupt);
  if (!id)
    context.explain(work_.lock.as_typed(), "cannot store the witness of its marks: " + id.error().what);
  if (!memo_) memo_ = {job_, work_.key, context.store->url(), {}};
  is_stored_ = id && !id->empty();
  if (is_stored_) memo_->witness = *id;
  memo_->until_wall_ms = until_ms;
  next_keep_ = BootClock::now() + slack_of(*life_) + k_least_margin;
}

void WitnessWriter::write_memo(const Context& context) const {
  if (!is_stored_) return;
  const Context host = host_context(context);
  HostStore& store = *host.store->facets().host;
  const auto old = store.memo(work_, job_);
  const bool is_same = old && old->store == memo_->store && old->witness == memo_->witness;
  if (!is_same || !is_up_to_date(*old, Milliseconds(memo_->until_wall_ms - wall_ms())))
    store.set_memo(work_.lock, *memo_);
}

Status waive(const Context& context, const MarkName& work) {
  if (HostStore* const host = context.store->facets().host)
    host->remove_memos({work.lock.key}, [&](const Memo& memo) { return memo.key == work.key; });
  if (context.store->capabilities().host_only) return {};
  KLOCK_TRY(marks, context.store->marks());
  const auto added = marks->merge_marks({new_record(Waiver{work}.as_mark(), context.settings.once_ttl.value)},
                                        context.deadline(), {});
  if (!added && added.error().kind != ErrorKind::refused) KLOCK_CHECK(added);
  return {};
}

}  // namespace klock
