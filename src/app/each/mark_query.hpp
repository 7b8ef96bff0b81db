// SPDX-License-Identifier: MIT
// Requests about the marks of many items, in parts that fit the link to the store. For any thread; see
// StoreTurn. Errors: the store's.
#pragma once

#include "app/each/batch.hpp"
#include "util/threads/parallel.hpp"

namespace klock {

// Calls `request` with the store's marks, a part of `names` and a deadline, for each part.
template <class Request>
Status for_marks(const Batch& batch, const Context& context, const std::vector<MarkName>& names,
                 Request request) {
  KLOCK_TRY(store, context.store->marks());
  if (context.store->capabilities().host_only)
    return names.empty() ? Status() : request(*store, names, k_never);
  return in_parts(batch.store_access, batch.store_access.marks, context, names,
                  [&](const auto& some, Instant deadline) { return request(*store, some, deadline); });
}

// Returns the result of `request` for each of `parts`; see items_of_requests().
template <class Request>
auto for_each_part(const std::vector<Items>& parts, const Request& request) {
  std::vector<std::invoke_result_t<Request, Items>> results(parts.size());
  in_parallel(parts.size(), [&](std::size_t i) { results[i] = request(parts[i]); });
  return results;
}

// See MarkStore::clear_marks().
inline Status remove_marks(const Batch& batch, const Context& context, const std::vector<MarkName>& names) {
  return for_marks(batch, context, names, [](MarkStore& store, const auto& some, Instant deadline) {
    return store.clear_marks(some, deadline);
  });
}

// Names of marks, each of which belongs to one of several items.
struct MarkQuery {
  std::vector<MarkName> names;
  std::vector<std::size_t> owners;

  void add(std::size_t owner, LockName lock, std::string key) {
    add(owner, {std::move(lock), std::move(key)});
  }
  void add(std::size_t owner, MarkName name) {
    names.push_back(std::move(name));
    owners.push_back(owner);
  }
  Result<BriefMarks> read(const Batch& batch, const Context& context, Interrupt interrupt) const {
    BriefMarks all;
    all.reserve(names.size());
    const auto read_some = [&](MarkStore& store, const auto& some, Instant deadline) -> Status {
      KLOCK_TRY(found, store.read_marks(some, deadline, interrupt));
      std::ranges::move(found, std::back_inserter(all));
      return {};
    };
    KLOCK_CHECK(for_marks(batch, context, names, read_some));
    return all;
  }
};

}  // namespace klock
