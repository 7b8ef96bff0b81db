// SPDX-License-Identifier: MIT
#include "app/each/item_marks.hpp"

#include "app/marks/other_marks.hpp"
#include "util/text/url_secrets.hpp"

#include <map>

namespace klock {
namespace {

// Calls `request` with the store's markers, a part of `names` and a deadline, for each part.
template <class Request>
Status for_markers(const Batch& batch, const Context& context, const std::vector<MarkerName>& names,
                   Request request) {
  KLOCK_TRY(store, context.store->markers());
  return in_parts(batch.store_access, batch.store_access.marks, context, names,
                  [&](const auto& some, Instant deadline) { return request(*store, some, deadline); });
}

// Names of markers, each of which belongs to one of several items.
struct MarkerQuery {
  std::vector<MarkerName> names;
  std::vector<std::size_t> owners;

  void add(std::size_t owner, LockName lock, std::string key) {
    names.push_back({std::move(lock), std::move(key)});
    owners.push_back(owner);
  }
  Result<BriefMarkers> read(const Batch& batch, const Context& context, Interrupt interrupt) const {
    BriefMarkers all;
    const auto read_some = [&](MarkerStore& store, const auto& some, Instant deadline) -> Status {
      KLOCK_TRY(found, store.read_markers(some, deadline, interrupt));
      std::ranges::move(found, std::back_inserter(all));
      return {};
    };
    KLOCK_CHECK(for_markers(batch, context, names, read_some));
    return all;
  }
};

// The result has an element for each of `items`, and then one for `more` if that is set. Another host may be
// moving a file, and marks it only afterwards, so the file is looked at after the mark.
Result<ItemMarks> read_new_marks_and(const std::optional<MarkerName>& more, const Batch& batch,
                                     const Context& context, const Items& items, Interrupt interrupt) {
  MarkerQuery query;
  for (std::size_t i = 0; i < items.size(); ++i) query.add(i, batch.names.lock_of(items[i]), batch.round);
  if (more) query.add(items.size(), more->lock, more->key);
  KLOCK_TRY(found, query.read(batch, context, interrupt));
  ItemMarks marks(found.size());
  for (std::size_t i = 0; i < found.size(); ++i)
    if (found[i])
      marks[i] = {std::move(query.names[i]), found[i]->since_wall_ms,
                  i == items.size() || batch.is_done_by(items[i], found[i]->note, cached_file_state), false,
                  found[i]->note.empty()};
  return marks;
}

// With --changed, an earlier release has put the file's version into the key.
void add_earlier_versions(MarkerQuery& query, std::size_t owner, const Batch& batch, std::string_view item,
                          const std::vector<LockName>& locks) {
  const FileState* const file = batch.file_of(item);
  if (file == nullptr || !file->is_regular) return;
  const std::string key = normal_word(batch.request.round.value_or("done") + '@') + file->version();
  for (const LockName& lock : locks) query.add(owner, lock, key);
}

// Adds each name under which any release may have marked `item`.
void add_all_names(MarkerQuery& query, std::size_t owner, const Batch& batch, std::string_view item) {
  std::vector<LockName> locks = batch.names.all_locks_of(item);
  add_earlier_versions(query, owner, batch, item, locks);
  for (LockName& lock : locks) query.add(owner, std::move(lock), batch.round);
}

// A user may have the right to take locks, and so to read marks, but not to inspect locks.
Result<Inspection> inspect_locks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  std::vector<LockName> locks;
  for (const std::string_view item : items) locks.push_back(batch.names.lock_of(item));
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
    KLOCK_TRY(markers, context.store->markers());
    KLOCK_TRY(pause, markers->marker(locks.back(), k_pause_key, turn.deadline()));
    return Inspection{{}, std::vector<LockState>(locks.size() - 1), std::move(pause)};
  }
  KLOCK_CHECK(inspected);
  const LockState name = std::move(states.back());
  states.pop_back();
  return Inspection{{}, std::move(states), name.pause, name.holders};
}

Status extend_marks(const Batch& batch, const Context& context, const ItemMarks& marks, Interrupt interrupt) {
  const Setting<Duration>& keep = context.settings.once_ttl;
  if (!batch.request.round || keep.given()) return {};
  std::vector<MarkerName> names;
  for (const ItemMark& mark : marks)
    if (mark.is_done) names.push_back(*mark.name);
  return for_markers(batch, context, names, [&](MarkerStore& store, const auto& some, Instant deadline) {
    return store.extend_markers(some, keep.value, deadline, interrupt);
  });
}

// The request holds even if its sender cannot be read.
ProcessInfo sender_of(const MarkerName& request, const Batch& batch, const Context& context) {
  const StoreTurn turn(batch.store_access, context);
  const auto marker = context.store->facets().markers->marker(request.lock, request.key, turn.deadline());
  return marker && *marker ? (*marker)->who : ProcessInfo();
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

Result<ItemMarks> read_all_marks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  KLOCK_TRY(marks, read_new_marks(batch, context, items, interrupt));
  MarkerQuery earlier;
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (marks[i].is_done) continue;
    const std::vector<LockName> locks = batch.names.all_locks_of(items[i]);
    if (!marks[i].name || marks[i].lacks_note) add_earlier_versions(earlier, i, batch, items[i], locks);
    for (const LockName& lock : std::span(locks).subspan(1)) {
      if (!marks[i].name && !batch.request.changed) earlier.add(i, lock, batch.round);
      earlier.add(i, lock, k_pause_key);
    }
  }
  KLOCK_TRY(found, earlier.read(batch, context, interrupt));
  MarkerQuery starts;
  for (std::size_t k = 0; k < found.size(); ++k) {
    if (!found[k]) continue;
    const std::size_t i = earlier.owners[k];
    if (earlier.names[k].key == k_pause_key) {
      marks[i].has_earlier_pause = true;
    } else if (!marks[i].is_done) {
      marks[i] = {std::move(earlier.names[k]), found[k]->since_wall_ms, true, marks[i].has_earlier_pause};
      starts.add(i, batch.names.lock_of(items[i]), batch.key_of_start());
    }
  }
  KLOCK_TRY(started, starts.read(batch, context, interrupt));
  for (std::size_t k = 0; k < started.size(); ++k)
    if (started[k]) marks[starts.owners[k]].is_done = false;
  return marks;
}

// The marks are read last, so that an item that ends in between is not taken for pending.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt, const std::optional<MarkerName>& drain_request) {
  KLOCK_TRY(inspection, inspect_locks(batch, context, items, interrupt));
  KLOCK_TRY(marks, read_new_marks_and(drain_request, batch, context, items, interrupt));
  if (drain_request && marks.back().is_done)
    inspection.drained_by = sender_of(*drain_request, batch, context);
  for (std::size_t i = 0; i < items.size(); ++i) {
    const LockState& lock = inspection.locks[i];
    const FileState* const file = batch.file_of(items[i]);
    // Nobody waits for a file that could not be started anyway.
    inspection.states.push_back(marks[i].is_done                       ? ItemState::done
                                : file != nullptr && !file->is_regular ? ItemState::pending
                                : lock.occupancy != Occupancy::free    ? ItemState::running
                                : lock.pause                           ? ItemState::paused
                                                                       : ItemState::pending);
  }
  inspection.marks = std::move(marks);
  inspection.marks.resize(items.size());
  return inspection;
}

RefusedItems find_refused_items(const Batch& batch, const Context& context, const Items& items,
                                const ItemMarks& own) {
  RefusedItems refused;
  if (context.store->facets().host == nullptr) return refused;
  MarkerQuery query;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (own.empty() || !own[i].is_done) add_all_names(query, i, batch, items[i]);
  std::optional<StoreTurn> turn(std::in_place, batch.store_access, context);
  const std::vector<OtherMarks> places = read_other_marks(context, batch.request.name, query.names);
  turn.reset();
  for (const OtherMarks& place : places)
    for (std::size_t k = 0; k < query.names.size(); ++k) {
      const std::size_t i = query.owners[k];
      // With --changed, a mark under the round may be for another version.
      if (!place.markers[k] || (batch.request.changed && query.names[k].key == batch.round &&
                                !batch.is_done_by(items[i], place.markers[k]->note, cached_file_state)))
        continue;
      if (!refused.error) refused.error = marked_elsewhere(quoted_item(items[i]), place);
      refused.positions.insert(i);
    }
  return refused;
}

Result<MarksAtStart> read_marks_at_start(const Batch& batch, const Context& context, const Items& items,
                                         bool extends, Interrupt interrupt) {
  KLOCK_TRY(marks, read_all_marks(batch, context, items, interrupt));
  MarksAtStart found{std::move(marks)};
  if (extends) found.extended = extend_marks(batch, context, found.marks, interrupt);
  if (!found.extended && found.extended.error().kind == ErrorKind::unreachable)
    return Unexpected(found.extended.error());
  found.refused = find_refused_items(batch, context, items, found.marks);
  return found;
}

// The count comes from a read, because a removal that is repeated after a lost reply finds nothing.
Result<std::size_t> clear_marks(const Batch& batch, const Context& context, const Items& items) {
  MarkerQuery all;
  for (std::size_t i = 0; i < items.size(); ++i) add_all_names(all, i, batch, items[i]);
  KLOCK_TRY(found, all.read(batch, context, {}));
  std::vector<MarkerName> stored;
  std::vector<bool> has_mark(items.size());
  for (std::size_t k = 0; k < found.size(); ++k)
    if (found[k]) {
      stored.push_back(std::move(all.names[k]));
      has_mark[all.owners[k]] = true;
    }
  KLOCK_CHECK(for_markers(batch, context, stored, [](MarkerStore& store, const auto& some, Instant deadline) {
    return store.clear_markers(some, deadline);
  }));
  return static_cast<std::size_t>(std::ranges::count(has_mark, true));
}

Status review_failures(const Batch& batch, const Context& context, std::vector<ItemFailure>& failures,
                       std::int64_t now_ms) {
  if (failures.empty()) return {};
  // The time of a mark is by the store's clock, or by that of its writer.
  const std::int64_t lag_ms = std::max<std::int64_t>(now_ms - wall_ms(), 0);
  std::map<std::string, std::string_view> item_of_lock;
  for (const ItemFailure& failure : failures) item_of_lock[failure.lock];
  for (const std::string_view item : batch.items)
    for (const LockName& lock : batch.names.all_locks_of(item))
      if (const auto found = item_of_lock.find(lock.name); found != item_of_lock.end()) found->second = item;
  Items items;
  for (const ItemFailure& failure : failures)
    if (const std::string_view item = item_of_lock[failure.lock]; !item.empty()) items.push_back(item);
  KLOCK_TRY(marks, read_all_marks(batch, context, items, {}));
  auto next = marks.begin();
  for (ItemFailure& failure : std::exchange(failures, {})) {
    if (const std::string_view item = item_of_lock[failure.lock]; !item.empty()) {
      const ItemMark& mark = *next++;
      const bool is_own_key = failure.key == batch.round || failure.key.starts_with(batch.round + '@');
      if (mark.is_done && (is_own_key || mark.since_wall_ms + lag_ms >= failure.time_ms)) continue;
      failure.lock = batch.names.lock_of(item).name;
      if (has_url_secret(item)) failure.item = shown_item(item);
    }
    failures.push_back(std::move(failure));
  }
  return {};
}

}  // namespace klock
