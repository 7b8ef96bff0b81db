// SPDX-License-Identifier: MIT
#include "app/each/item_take.hpp"

#include "app/each/item_marks.hpp"
#include "app/nesting/hold_places.hpp"
#include "app/nesting/inherited_fence.hpp"

namespace klock {
namespace {

Status take_locks(const Batch& batch, PipelinedHolds& holds, ItemTake& take) {
  std::vector<std::size_t> places;
  std::vector<std::pair<HoldId, Claim>> claims;
  for (std::size_t i = 0; i < take.holds.size(); ++i) {
    const ItemHold& one = take.holds[i];
    if (const FileState* const file = batch.file_of(one.item); file != nullptr && !file->is_regular) continue;
    places.push_back(i);
    claims.emplace_back(one.id, one.claim);
  }
  if (claims.empty()) return {};
  KLOCK_TRY(taken, holds.take(std::move(claims)));
  for (std::size_t k = 0; k < places.size(); ++k) {
    ItemHold& one = take.holds[places[k]];
    if (auto* const lease = std::get_if<Lease>(&taken[k].attempt)) {
      one.lease = std::move(*lease);
      one.descriptors = std::move(taken[k].descriptors);
    } else if (const auto* const busy = std::get_if<Busy>(&taken[k].attempt)) {
      take.ends[places[k]] = busy->pause ? ItemEnd::paused : ItemEnd::busy;
    } else if (const Marker& mark = std::get<Completed>(taken[k].attempt).marker;
               batch.is_done_by(one.item, mark.note, current_file_state)) {
      take.ends[places[k]] = ItemEnd::skipped;
    } else {
      one.other_mark_ms = mark.since_wall_ms;
    }
  }
  return {};
}

// The places of the items that are held, and are to start.
std::vector<std::size_t> starting_places(const ItemTake& take) {
  std::vector<std::size_t> places;
  for (std::size_t i = 0; i < take.holds.size(); ++i)
    if (take.holds[i].lease && !take.ends[i]) places.push_back(i);
  return places;
}

// A call in another directory may have done an item since ours has read the marks.
void refuse_items_of_others(const Batch& batch, const Context& context, ItemTake& take) {
  const std::vector<std::size_t> places = starting_places(take);
  Items items;
  for (const std::size_t i : places) items.push_back(take.holds[i].item);
  RefusedItems refused = find_refused_items(batch, context, items);
  for (const std::size_t k : refused.positions) take.ends[places[k]] = ItemEnd::refused;
  take.refusal = std::move(refused.error);
}

Status remove_other_versions(const Batch& batch, const Context& context, ItemTake& take) {
  const std::vector<std::size_t> places = starting_places(take);
  if (places.empty()) return {};
  std::vector<MarkerName> names;
  for (const std::size_t i : places) names.push_back({take.holds[i].claim.lock, batch.round});
  const StoreTurn turn(batch.store_access, context);
  KLOCK_TRY(markers, context.store->markers());
  KLOCK_TRY(found, markers->read_markers(names, turn.deadline(), {}));
  std::vector<MarkerName> others;
  std::deque<Claim> claims;
  std::vector<NewMarker> starts;
  for (std::size_t k = 0; k < places.size(); ++k) {
    ItemHold& one = take.holds[places[k]];
    if (found[k] && batch.is_done_by(one.item, found[k]->note, current_file_state)) {
      take.ends[places[k]] = ItemEnd::skipped;
      continue;
    }
    starts.push_back({claims.emplace_back(batch.claim_of_start(one.claim))});
    if (!found[k]) continue;
    others.push_back(std::move(names[k]));
    one.other_mark_ms = found[k]->since_wall_ms;
    one.row->set(HoldRow::State::unmarked, found[k]->note);
  }
  if (!starts.empty()) KLOCK_CHECK(markers->add_markers(starts, turn.deadline(), {}));
  return others.empty() ? Status() : markers->clear_markers(others, turn.deadline());
}

void choose_fences(const Batch& batch, const Context& context, ItemTake& take) {
  if (take.holds.front().claim.ancestors.empty()) return;
  const StoreTurn turn(batch.store_access, context);
  for (ItemHold& one : take.holds)
    if (one.lease) one.lease->fence = fence_for_command(context, one.claim, {}, *one.lease);
}

void make_variables(const Batch& batch, const Context& context, ItemHold& one) {
  one.variables = {"KLOCK_ITEM=" + std::string(one.item)};
  for (const auto& [name, value] :
       variables_with_place(batch.request, context.settings, {one.claim}, Fallback::none, one.lease->fence))
    one.variables.push_back(name + "=" + value);
}

Status prepare_marks(const Batch& batch, const Context& context) {
  const StoreTurn turn(batch.store_access, context);
  KLOCK_TRY(markers, context.store->markers());
  return markers->prepare_markers();
}

}  // namespace

void take_items(const Batch& batch, const Context& context, PipelinedHolds& holds, ItemTake& take) {
  take.ends.resize(take.holds.size());
  if (take.status && take.is_first) take.status = prepare_marks(batch, context);
  if (take.status) take.status = take_locks(batch, holds, take);
  if (take.status) refuse_items_of_others(batch, context, take);
  if (take.status && batch.request.changed) take.status = remove_other_versions(batch, context, take);
  if (!take.status || batch.request.max_args > 1) return;
  choose_fences(batch, context, take);
  for (const std::size_t i : starting_places(take)) make_variables(batch, context, take.holds[i]);
}

}  // namespace klock
