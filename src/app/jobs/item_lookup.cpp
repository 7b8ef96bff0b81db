// SPDX-License-Identifier: MIT
#include "app/jobs/item_lookup.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/item_name.hpp"
#include "app/lookup/resolve_name.hpp"

#include <sys/stat.h>

#include <algorithm>

namespace klock {
namespace {

struct NameWithItem {
  ItemNames names;
  std::string item;

  bool is_encoded() const { return names.is_encoded(item); }
};

// The longest name of a batch comes first.
std::vector<NameWithItem> splits_at_colons(const Context& context, const std::string& text) {
  std::vector<NameWithItem> splits;
  for (std::size_t colon = text.find(':'); colon < text.size() - 1; colon = text.find(':', colon + 1))
    if (auto names = ItemNames::make(context.settings.prefix.value, text.substr(0, colon)))
      splits.push_back({*std::move(names), text.substr(colon + 1)});
  std::ranges::reverse(splits);
  return splits;
}

// Whether somebody holds or waits for a lock of this name. False if it is no valid name, or if this user may
// not look at the lock.
Result<bool> is_name_in_use(const Context& context, const std::string& name) {
  const auto lock = lock_to_inspect(context.settings.prefix.value, name, {});
  if (!lock) return false;
  const auto states = inspect_by_name(context, *lock, false);
  if (!states && states.error().kind != ErrorKind::refused) KLOCK_CHECK(states);
  return states && states->front().is_in_use();
}

}  // namespace

Result<std::optional<LockName>> item_spelled_as(const Context& context, const std::string& argument,
                                                const std::optional<std::string>& key) {
  const std::vector<NameWithItem> splits = splits_at_colons(context, argument);
  struct stat info {};
  if (key || std::ranges::all_of(splits, &NameWithItem::is_encoded) || argument.find('*') != argument.npos ||
      lstat(argument.c_str(), &info) == 0)
    return std::nullopt;
  for (const NameWithItem& split : splits) {
    KLOCK_TRY(is_job, has_run(context, split.names.batch().name));
    if (!is_job) continue;
    if (split.is_encoded()) break;
    KLOCK_TRY(is_in_use, is_name_in_use(context, argument));
    return is_in_use ? std::nullopt : std::optional(split.names.lock_of(split.item));
  }
  return std::nullopt;
}

bool is_item_of_call(const Context& context, const LockState& state) {
  std::vector<LockName> batches;
  for (const NameWithItem& split : splits_at_colons(context, state.lock.name))
    batches.push_back(split.names.batch());
  if (batches.empty() || state.holders.empty()) return false;
  const auto is_its_call = [&](const Holder& call) {
    return call.shares && call.who.host == state.holders.front().who.host;
  };
  for (const LockState& batch :
       context.store->inspect_each(batches, context.deadline(), {}).value_or(std::vector<LockState>()))
    if (std::ranges::any_of(batch.holders, is_its_call))
      return !has_run(context, state.lock.name).value_or(true);
  return false;
}

}  // namespace klock
