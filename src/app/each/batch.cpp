// SPDX-License-Identifier: MIT
#include "app/each/batch.hpp"

namespace klock {
namespace {

// Leaves out the items without a key.
std::vector<MarkerName> markers_of_items(const Batch& batch, const Items& items) {
  std::vector<MarkerName> markers;
  for (const std::string_view item : items)
    if (auto key = batch.key_of(item)) markers.push_back({batch.names.lock_of(item), *std::move(key)});
  return markers;
}

Items marked_among(const Items& items, const std::vector<bool>& marked) {
  Items done;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (marked[i]) done.push_back(items[i]);
  return done;
}

// The result has an element for each of `items`, and then one for `more` if that is set.
Result<std::vector<bool>> read_marks_and(const std::optional<MarkerName>& more, const Batch& batch,
                                         const Context& context, const Items& items, Interrupt interrupt) {
  KLOCK_TRY(store, context.store->markers());
  std::vector<MarkerName> markers = markers_of_items(batch, items);
  if (more) markers.push_back(*more);
  KLOCK_TRY(found, store->are_marked(markers, context.deadline(), interrupt));
  std::vector<bool> marked;
  auto next = found.begin();
  for (const std::string_view item : items) marked.push_back(batch.has_key(item) && *next++);
  if (more) marked.push_back(*next);
  return marked;
}

// A user may have the right to take locks, and so to read marks, but not to inspect locks.
Result<Inspection> inspect_locks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  std::vector<LockName> locks;
  for (const std::string_view item : items) locks.push_back(batch.names.lock_of(item));
  locks.push_back(batch.names.batch());
  auto states = context.store->inspect_each(locks, context.deadline(), interrupt);
  if (!states && states.error().kind == ErrorKind::refused && !batch.request.dry_run) {
    KLOCK_TRY(markers, context.store->markers());
    KLOCK_TRY(pause, markers->marker(locks.back(), k_pause_key, context.deadline()));
    return Inspection{{}, std::vector<LockState>(locks.size() - 1), std::move(pause)};
  }
  KLOCK_CHECK(states);
  const LockState name = std::move(states->back());
  states->pop_back();
  return Inspection{{}, *std::move(states), name.pause, name.holders.size()};
}

}  // namespace

Batch::Batch(const EachRequest& line, ItemNames item_names, Items list)
    : request(line),
      names(std::move(item_names)),
      items(std::move(list)),
      key_(normal_word(line.round.value_or("done") + (line.changed ? "@" : ""))) {
  if (!request.changed) return;
  files_.reserve(items.size());
  for (const std::string_view item : items) files_.push_back(cached_file_state(item));
}

const FileState* Batch::file_of(std::string_view item) const {
  return request.changed ? &files_.at(position_of(item)) : nullptr;
}

std::optional<std::string> Batch::key_of(std::string_view item) const {
  const FileState* const file = file_of(item);
  if (file == nullptr) return key_;
  return file->is_regular ? std::optional(key_ + file->version()) : std::nullopt;
}

std::optional<std::string> Batch::output_path_of(std::string_view item) const {
  if (!request.output_dir) return std::nullopt;
  return *request.output_dir + (request.output_dir->ends_with('/') ? "" : "/") + output_name_of(item);
}

Result<std::vector<bool>> read_marks(const Batch& batch, const Context& context, const Items& items,
                                     Interrupt interrupt) {
  return read_marks_and(std::nullopt, batch, context, items, interrupt);
}

// The marks are read last, so that an item that ends in between is not taken for pending.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt, const std::optional<MarkerName>& drain_request) {
  KLOCK_TRY(inspection, inspect_locks(batch, context, items, interrupt));
  KLOCK_TRY(marked, read_marks_and(drain_request, batch, context, items, interrupt));
  inspection.is_drained = drain_request && marked.back();
  for (std::size_t i = 0; i < items.size(); ++i) {
    const LockState& lock = inspection.locks[i];
    inspection.states.push_back(marked[i]                           ? ItemState::done
                                : !batch.has_key(items[i])          ? ItemState::pending
                                : lock.occupancy != Occupancy::free ? ItemState::running
                                : lock.pause                        ? ItemState::paused
                                                                    : ItemState::pending);
  }
  return inspection;
}

Status extend_marks(const Batch& batch, const Context& context, const Items& items,
                    const std::vector<bool>& marked, Interrupt interrupt) {
  const Setting<Duration>& keep = context.settings.once_ttl;
  if (!batch.request.round || keep.given() || std::ranges::count(marked, true) == 0) return {};
  KLOCK_TRY(store, context.store->markers());
  return store->extend_markers(markers_of_items(batch, marked_among(items, marked)), keep.value,
                               context.deadline(), interrupt);
}

// The count comes from a read, because a removal that is repeated after a lost reply finds nothing.
Result<std::size_t> clear_marks(const Batch& batch, const Context& context, const Items& items) {
  KLOCK_TRY(marked, read_marks(batch, context, items, {}));
  const Items done = marked_among(items, marked);
  KLOCK_TRY(store, context.store->markers());
  if (!done.empty()) KLOCK_CHECK(store->clear_markers(markers_of_items(batch, done), context.deadline()));
  return done.size();
}

}  // namespace klock
