// SPDX-License-Identifier: MIT
#include "app/jobs/item_lookup.hpp"

#include "app/items/item_name.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/users/user_contexts.hpp"
#include "jobs/mark_kinds.hpp"

#include <sys/stat.h>

#include <algorithm>

namespace klock {
namespace {

struct NameWithItem {
  ItemNames names;
  std::string item;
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

// A name that is not valid, or that this user may not look at, is free.
Result<LockState> state_of_name(const Context& context, const std::string& name) {
  const auto lock = lock_to_inspect(context.settings.prefix.value, name, {});
  if (!lock) return LockState();
  const auto states = inspect_by_name(context, *lock, false);
  if (!states && states.error().kind != ErrorKind::refused) KLOCK_CHECK(states);
  return states ? states->front() : LockState();
}

// The record of a release up to 0.6.0 does not tell a batch from another job, but a mark or a pause of its
// item does.
Result<bool> is_batch_of(const Context& context, const std::string& name, const std::vector<LockName>& item) {
  KLOCK_TRY(stored, read_records(context, name));
  const JobRecord record = parse_job(stored.records[name]);
  MarkStore* const marks = context.store->facets().marks;
  if (record.is_batch || !record.first_start_ms || marks == nullptr) return record.is_batch;
  std::vector<MarkName> names;
  for (const LockName& lock : item) names.insert(names.end(), {{lock, "done"}, PauseName{lock}.as_mark()});
  const auto found = marks->read_marks(names, context.deadline(), {});
  if (!found && found.error().kind != ErrorKind::refused) KLOCK_CHECK(found);
  return found && std::ranges::any_of(*found, &std::optional<BriefMark>::has_value);
}

Result<bool> is_batch_of_any_user(const Context& context, const std::string& name,
                                  const std::vector<LockName>& item) {
  const UserContexts users(context, [&](const std::string& job) { return job == name; });
  for (const Context* user : users.all())
    if (auto is_batch = is_batch_of(*user, name, item); !is_batch || *is_batch) return is_batch;
  return false;
}

}  // namespace

Result<std::vector<LockName>> item_spelled_as(const Context& context, const std::string& argument,
                                              const std::optional<std::string>& key) {
  const std::vector<LockName> none;
  const std::vector<NameWithItem> splits = splits_at_colons(context, argument);
  struct stat info {};
  if (key || splits.empty() || argument.find('*') != argument.npos || lstat(argument.c_str(), &info) == 0)
    return none;
  for (const NameWithItem& split : splits) {
    const std::string& name = split.names.batch().name;
    const std::vector<LockName> item = split.names.all_locks_typed_as(split.item);
    KLOCK_TRY(is_batch, is_batch_of_any_user(context, name, item));
    if (!is_batch) continue;
    if (item.empty()) break;
    KLOCK_TRY(typed, state_of_name(context, argument));
    if (typed.lock.key == item.front().key) return item;
    // `klock pause` pauses both.
    KLOCK_TRY(own, typed.pause ? state_of_name(context, item.front().name) : LockState());
    return typed.is_in_use() || (typed.pause && !own.pause) ? none : item;
  }
  return none;
}

bool is_item_of_invocation(const Context& context, const LockState& state) {
  std::vector<LockName> batches;
  for (const NameWithItem& split : splits_at_colons(context, state.lock.name))
    batches.push_back(split.names.batch());
  if (batches.empty() || state.holders.empty()) return false;
  const auto is_its_invocation = [&](const Holder& invocation) {
    return invocation.shares && invocation.who.host == state.holders.front().who.host;
  };
  for (const LockState& batch :
       context.store->inspect_each(batches, context.deadline(), {}).value_or(std::vector<LockState>()))
    if (std::ranges::any_of(batch.holders, is_its_invocation))
      return !has_run(context, state.lock.name).value_or(true);
  return false;
}

}  // namespace klock
