// SPDX-License-Identifier: MIT
#include "app/moves/witness.hpp"

#include "holder/identity.hpp"
#include "jobs/mark_kinds.hpp"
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
  return memo.until_wall_ms >= wall_ms_after(life - slack_of(life));
}

MarkOfLock new_record(const MarkName& work, std::string key, Duration life, MarkNote note = {}) {
  return {work.lock.key,
          {std::move(key), describe_self({}, {}), wall_ms(), {}, wall_ms_after(life), true, std::move(note)}};
}

}  // namespace

bool WitnessWriter::is_due() const {
  return !context_.store->capabilities().host_only && BootClock::now() >= next_keep_;
}

// The id of a witness that lasts long enough, or "".
Result<std::string> WitnessWriter::stored_id(Duration life, Instant deadline, Interrupt interrupt) const {
  KLOCK_TRY(marks, context_.store->marks());
  const KeptConnection connection(*context_.store);
  const std::string key = Witness{work_}.as_mark().key;
  KLOCK_TRY(found, marks->mark(work_.lock, key, deadline));
  if (memo_ && !memo_->witness.empty() && (!found || Witness::id_in(found->note) != memo_->witness))
    return std::string();
  const Duration needed = life + slack_of(life) + k_least_margin;
  if (found && found->expires_in >= needed) return Witness::id_in(found->note);
  KLOCK_TRY(id, random_hex128());
  const MarkOfLock witness =
      new_record(work_, key, needed + slack_of(life) + k_least_margin, Witness{work_, id}.note());
  KLOCK_TRY(added, marks->merge_marks({witness}, deadline, interrupt));
  if (found && added == 0) return Witness::id_in(found->note);
  // On PostgreSQL, each of two that race may count the witness as its own.
  KLOCK_TRY(stored, marks->read_marks({{work_.lock, key}}, deadline, interrupt));
  return Witness::id_in(stored.front().value_or(BriefMark()).note);
}

void WitnessWriter::keep(Duration life, Instant deadline, Interrupt interrupt) {
  const std::int64_t until_ms = wall_ms_after(life);
  const auto id = stored_id(life, deadline, interrupt);
  if (!id)
    context_.explain(work_.lock.as_typed(), "cannot store the witness of its marks: " + id.error().what);
  if (!memo_) memo_ = {work_.key, context_.store->describe(), {}};
  is_stored_ = id && !id->empty();
  if (is_stored_) memo_->witness = *id;
  memo_->until_wall_ms = until_ms;
  next_keep_ = BootClock::now() + slack_of(life) + k_least_margin;
}

void WitnessWriter::write_memo() const {
  if (!is_stored_) return;
  const Context host = host_context(context_);
  HostStore& store = *host.store->facets().host;
  const auto old = store.memo(work_.lock);
  const bool is_same =
      old && old->key == memo_->key && old->store == memo_->store && old->witness == memo_->witness;
  if (!is_same || !is_up_to_date(*old, Milliseconds(memo_->until_wall_ms - wall_ms())))
    store.set_memo(work_.lock, *memo_);
}

void keep_witness(const Context& context, const MarkName& work, Duration life, bool is_new, Instant deadline,
                  Interrupt interrupt) {
  WitnessWriter witness(context, work);
  if (!witness.is_due()) return;
  const auto memo = is_new ? std::nullopt : host_context(context).store->facets().host->memo(work.lock);
  if (memo && memo->key == work.key && memo->store == context.store->describe() && is_up_to_date(*memo, life))
    return;
  witness.keep(life, deadline, interrupt);
  witness.write_memo();
}

Status waive(const Context& context, const MarkName& work) {
  if (HostStore* const host = context.store->facets().host)
    if (const auto memo = host->memo(work.lock); memo && memo->key == work.key) host->remove_memo(work.lock);
  if (context.store->capabilities().host_only) return {};
  KLOCK_TRY(marks, context.store->marks());
  const auto added =
      marks->merge_marks({new_record(work, Waiver{work}.as_mark().key, context.settings.once_ttl.value)},
                         context.deadline(), {});
  if (!added && added.error().kind != ErrorKind::refused) KLOCK_CHECK(added);
  return {};
}

}  // namespace klock
