// SPDX-License-Identifier: MIT
#include "app/each/item_marks.hpp"

#include "app/each/earlier_marks.hpp"
#include "app/marks/other_marks.hpp"
#include "util/text/url_secrets.hpp"

#include <map>

namespace klock {
namespace {

constexpr std::size_t k_files_between_checks = 8;

// The result has an element for each of `items`, and then one for `more` if that is set. Another host may be
// moving a file, and marks it only afterwards, so the file is looked at after the mark.
Result<ItemMarks> read_new_marks_and(const std::optional<MarkName>& more, const Batch& batch,
                                     const Context& context, const Items& items, Interrupt interrupt) {
  MarkQuery query;
  query.names.reserve(items.size() + 1);
  for (std::size_t i = 0; i < items.size(); ++i) query.add(i, batch.lock_of(items[i]), batch.key);
  if (more) query.add(items.size(), more->lock, more->key);
  KLOCK_TRY(found, query.read(batch, context, interrupt));
  ItemMarks marks(found.size());
  for (std::size_t i = 0, files = 0; i < found.size(); ++i) {
    if (!found[i]) continue;
    const MarkNote& note = found[i]->note;
    // Reading all these files may take minutes.
    if (!note.digest.empty() && ++files % k_files_between_checks == 0 && is_raised(interrupt))
      return failure(ErrorKind::unreachable, "interrupted");
    const MarkMatch match =
        i == items.size() ? MarkMatch::done : batch.match(items[i], note, cached_file_state);
    marks[i] = {.name = std::move(query.names[i]),
                .since_wall_ms = found[i]->since_wall_ms,
                .is_done = match == MarkMatch::done,
                .lacks_note = note.file.empty(),
                .match = match};
  }
  return marks;
}

// A user may have the right to take locks, and so to read marks, but not to inspect locks.
Result<Inspection> inspect_locks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  std::vector<LockName> locks;
  for (const ItemIndex item : items) locks.push_back(batch.lock_of(item));
  locks.push_back(batch.names.batch());
  std::vector<LockState> states;
  const auto inspect_some = [&](const auto& some, Instant deadline) -> Status {
    KLOCK_TRY(found, context.store->inspect_each(some, deadline, interrupt));
    std::ranges::move(found, std::back_inserter(states));
    return {};
  };
  const Status inspected =
      in_parts(batch.store_access, batch.store_access.locks, context, locks, inspect_some);
  if (!inspected && inspected.error().kind == ErrorKind::refused && !batch.request.dry_run) {
    const StoreTurn turn(batch.store_access, context);
    KLOCK_TRY(pause, context.store->pause_of(locks.back(), turn.deadline()));
    return Inspection{{}, std::vector<LockState>(locks.size() - 1), std::move(pause)};
  }
  KLOCK_CHECK(inspected);
  const LockState name = std::move(states.back());
  states.pop_back();
  return Inspection{{}, std::move(states), name.pause, name.holders};
}

Status extend_marks(const Batch& batch, const Context& context, const ItemMarks& marks, Interrupt interrupt) {
  const Setting<Duration>& keep = context.settings.once_ttl;
  if (!batch.request.once_key || keep.given()) return {};
  std::vector<MarkName> names;
  for (const ItemMark& mark : marks)
    if (mark.is_done) names.push_back(*mark.name);
  return for_marks(batch, context, names, [&](MarkStore& store, const auto& some, Instant deadline) {
    return store.extend_marks(some, keep.value, deadline, interrupt);
  });
}

StoredState state_of_item(const ItemMark& mark, const FileState* file, const LockState& lock) {
  if (mark.is_done) return StoredState::done;
  // Nobody waits for a file that could not be started anyway.
  if (file != nullptr && !file->is_regular) return StoredState::pending;
  if (lock.occupancy != Occupancy::free) return StoredState::running;
  return lock.pause ? StoredState::paused : StoredState::pending;
}

// The request holds even if its sender cannot be read.
ProcessInfo sender_of(const MarkName& request, const Batch& batch, const Context& context) {
  const StoreTurn turn(batch.store_access, context);
  const auto mark = context.store->facets().marks->mark(request.lock, request.key, turn.deadline());
  return mark && *mark ? (*mark)->who : ProcessInfo();
}

}  // namespace

std::vector<bool> done_flags(const ItemMarks& marks) {
  std::vector<bool> flags;
  for (const ItemMark& mark : marks) flags.push_back(mark.is_done);
  return flags;
}

Result<ItemMarks> read_new_marks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  return read_new_marks_and(std::nullopt, batch, context, items, interrupt);
}

// The marks are read last, so that an item that ends in between is not taken for pending.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt, const std::optional<MarkName>& drain_request) {
  KLOCK_TRY(inspection, inspect_locks(batch, context, items, interrupt));
  KLOCK_TRY(marks, read_new_marks_and(drain_request, batch, context, items, interrupt));
  if (drain_request && marks.back().is_done)
    inspection.drained_by = sender_of(*drain_request, batch, context);
  for (std::size_t i = 0; i < items.size(); ++i)
    inspection.states.push_back(state_of_item(marks[i], batch.file_of(items[i]), inspection.locks[i]));
  inspection.marks = std::move(marks);
  inspection.marks.resize(items.size());
  return inspection;
}

RefusedItems find_refused_items(const Batch& batch, const Context& context, const Items& items,
                                const ItemMarks& own) {
  RefusedItems refused;
  if (context.store->facets().host == nullptr) return refused;
  MarkQuery query;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (own.empty() || !own[i].is_done) add_all_names(query, i, batch, items[i]);
  std::optional<StoreTurn> turn(std::in_place, batch.store_access, context);
  const std::vector<OtherMarks> places = read_other_marks(context, batch.request.name, query.names);
  turn.reset();
  for (const OtherMarks& place : places)
    for (std::size_t k = 0; k < query.names.size(); ++k) {
      const std::size_t i = query.owners[k];
      // With --changed, a mark under the key may be for another version.
      if (!place.marks[k] || (batch.request.changed && query.names[k].key == batch.key &&
                              !batch.is_done_by(items[i], place.marks[k]->note, cached_file_state)))
        continue;
      if (!refused.error) refused.error = marked_elsewhere(batch.quoted(items[i]), place);
      refused.positions.insert(i);
    }
  return refused;
}

Result<std::string> find_marked_on_host(const Batch& batch, const Context& context, MarkStore& host,
                                        const Items& items, const ItemMarks& own, Interrupt interrupt) {
  MarkQuery query;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (own.empty() || !own[i].is_done) add_all_names(query, i, batch, items[i]);
  const BriefMarks found = host.read_marks(query.names, k_never, {}).value_or(BriefMarks());
  Items marked;
  for (std::size_t k = 0; k < found.size(); ++k)
    if (const ItemIndex item = items[query.owners[k]];
        found[k] &&
        (query.names[k].key != batch.key || batch.is_done_by(item, found[k]->note, cached_file_state)))
      marked.push_back(item);
  KLOCK_TRY(marks,
            own.empty() ? read_all_marks(batch, context, marked, interrupt) : ItemMarks(marked.size()));
  for (std::size_t i = 0; i < marked.size(); ++i)
    if (!marks[i].is_done) return batch.quoted(marked[i]);
  return std::string();
}

Result<MarksAtStart> read_marks_at_start(const Batch& batch, const Context& context, const Items& items,
                                         bool extends, MarkStore* host, Interrupt interrupt) {
  KLOCK_TRY(marks, read_all_marks(batch, context, items, interrupt));
  MarksAtStart found{std::move(marks)};
  if (host != nullptr)
    found.marked_on_host = *find_marked_on_host(batch, context, *host, items, found.marks, interrupt);
  if (extends) found.extended = extend_marks(batch, context, found.marks, interrupt);
  if (!found.extended && found.extended.error().kind == ErrorKind::unreachable)
    return Unexpected(found.extended.error());
  found.refused = find_refused_items(batch, context, items, found.marks);
  return found;
}

// The count comes from a read, because a removal that is repeated after a lost reply finds nothing.
Result<std::size_t> clear_marks(const Batch& batch, const Context& context, const Items& items) {
  MarkQuery all;
  for (std::size_t i = 0; i < items.size(); ++i) {
    add_all_names(all, i, batch, items[i]);
    all.add(items.size(), ItemStart{{batch.lock_of(items[i]), batch.key}}.as_mark());  // it does not count
  }
  KLOCK_TRY(found, all.read(batch, context, {}));
  std::vector<MarkName> stored;
  std::vector<bool> has_mark(items.size() + 1);
  for (std::size_t k = 0; k < found.size(); ++k)
    if (found[k]) {
      stored.push_back(std::move(all.names[k]));
      has_mark[all.owners[k]] = true;
    }
  KLOCK_CHECK(remove_marks(batch, context, stored));
  return static_cast<std::size_t>(std::count(has_mark.begin(), has_mark.end() - 1, true));
}

Status review_failures(const Batch& batch, const Context& context, std::vector<ItemFailure>& failures,
                       std::int64_t now_ms) {
  if (failures.empty()) return {};
  // The time of a mark is by the store's clock, or by that of its writer.
  const std::int64_t lag_ms = std::max<std::int64_t>(now_ms - wall_ms(), 0);
  std::map<std::string, std::optional<ItemIndex>> item_of_lock;
  for (const ItemFailure& failure : failures) item_of_lock[failure.lock];
  for (ItemIndex item = 0; item < batch.texts.size(); ++item)
    for (const LockName& lock : batch.names.all_locks_of(batch.texts[item]))
      if (const auto found = item_of_lock.find(lock.name); found != item_of_lock.end()) found->second = item;
  Items items;
  for (const ItemFailure& failure : failures)
    if (const auto item = item_of_lock[failure.lock]) items.push_back(*item);
  KLOCK_TRY(marks, read_all_marks(batch, context, items, {}));
  auto next = marks.begin();
  for (ItemFailure& failure : std::exchange(failures, {})) {
    if (const auto item = item_of_lock[failure.lock]) {
      const ItemMark& mark = *next++;
      const bool is_own_key = failure.key == batch.key || failure.key.starts_with(batch.key + '@');
      if (mark.is_done && (is_own_key || mark.since_wall_ms + lag_ms >= failure.time_ms)) continue;
      failure.lock = batch.lock_of(*item).name;
      if (has_url_secret(batch.texts[*item])) failure.item = shown_item(batch.texts[*item]);
    }
    failures.push_back(std::move(failure));
  }
  return {};
}

}  // namespace klock
