// SPDX-License-Identifier: MIT
// Applies a rule to a stored record: reads, decides and writes, and starts again if the record has changed.
#pragma once

#include "store/rules/driver/backend.hpp"
#include "store/rules/rules.hpp"

#include <functional>

namespace klock::rules {

// What a caller needs to know about the tries of a transaction, also if it has failed.
struct Tries {
  bool lost_race = false;   // the time has run out because other clients were faster
  bool in_doubt = false;    // a change with a header may have been written, or may be written yet
  std::uint64_t fence = 0;  // see WriteReply::fence
};

// Calls `decide` for each try, and returns once its change is written. After a conflict it pauses for a
// random time that grows with each try, so that many clients of one lock do not keep defeating each other. A
// client that still loses, as a distant one does against near ones, claims priority.
Status transact(Backend& backend, const Query& query, const std::function<Change(const Record&)>& decide,
                Limits limits, Tries& tries);

// LockStore::evict() for a backend.
std::vector<Result<EvictionResult>> evict_all(Backend& backend, const EvictionRequest& request,
                                              std::span<const Holder> holders);

}  // namespace klock::rules
