// SPDX-License-Identifier: MIT
#include "app/each/earlier_marks.hpp"

#include "util/text/unicode.hpp"

namespace klock {
namespace {

// With --changed, an earlier release has put the file's version into the key.
void add_earlier_versions(MarkQuery& query, std::size_t owner, const Batch& batch, ItemIndex item,
                          const std::vector<LockName>& locks) {
  const FileState* const file = batch.file_of(item);
  if (file == nullptr || !file->is_regular) return;
  const std::string key = normal_word(batch.request.once_key.value_or("done") + '@') + file->version();
  for (const LockName& lock : locks) query.add(owner, lock, key);
}

}  // namespace

Claim claim_of_start(Claim claim) {
  claim.once->key = ItemStart{{claim.lock, claim.once->key}}.as_mark().key;
  return claim;
}

void add_all_names(MarkQuery& query, std::size_t owner, const Batch& batch, ItemIndex item) {
  std::vector<LockName> locks = batch.names.all_locks_of(batch.texts[item]);
  add_earlier_versions(query, owner, batch, item, locks);
  for (LockName& lock : locks) query.add(owner, std::move(lock), batch.key);
}

Result<ItemMarks> read_all_marks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  KLOCK_TRY(marks, read_new_marks(batch, context, items, interrupt));
  MarkQuery earlier;
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (marks[i].is_done) continue;
    const std::vector<LockName> locks = batch.names.all_locks_of(batch.texts[items[i]]);
    if (!marks[i].name || marks[i].lacks_note) add_earlier_versions(earlier, i, batch, items[i], locks);
    for (const LockName& lock : std::span(locks).subspan(1)) {
      if (!marks[i].name && !batch.request.changed) earlier.add(i, lock, batch.key);
      earlier.add(i, PauseName{lock}.as_mark());
    }
  }
  KLOCK_TRY(found, earlier.read(batch, context, interrupt));
  MarkQuery starts;
  for (std::size_t k = 0; k < found.size(); ++k) {
    if (!found[k]) continue;
    const std::size_t i = earlier.owners[k];
    if (parse_mark_key(earlier.names[k].key).kind == MarkKind::pause) {
      marks[i].has_earlier_pause = true;
    } else if (!marks[i].is_done) {
      marks[i] = {std::move(earlier.names[k]), found[k]->since_wall_ms, true, marks[i].has_earlier_pause};
      starts.add(i, ItemStart{{batch.lock_of(items[i]), batch.key}}.as_mark());
    }
  }
  KLOCK_TRY(started, starts.read(batch, context, interrupt));
  for (std::size_t k = 0; k < started.size(); ++k)
    if (started[k]) marks[starts.owners[k]].is_done = false;
  return marks;
}

Status find_earlier_pauses(const Batch& batch, const Context& context, const Items& items,
                           const std::set<ItemIndex>& paused_at_start, Interrupt interrupt,
                           std::vector<StoredState>& states) {
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (states[i] != StoredState::pending || !paused_at_start.contains(items[i])) continue;
    KLOCK_TRY(marks, read_all_marks(batch, context, {items[i]}, interrupt));
    if (marks.front().has_earlier_pause) states[i] = StoredState::paused;
  }
  return {};
}

}  // namespace klock
