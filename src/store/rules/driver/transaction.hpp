// SPDX-License-Identifier: MIT
// Applies a rule to a stored record: reads, decides and writes, and starts again if the record has changed.
#pragma once

#include "store/rules/driver/backend.hpp"
#include "store/rules/rules.hpp"
#include "util/threads/sole_use.hpp"

#include <functional>
#include <memory>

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

// One of many transactions that share their requests.
struct Transaction {
  Query query;
  std::function<Change(const Record&)> decide;
  // The record from which the written change was made. nullopt without an error: nothing was written, and the
  // caller has to use transact().
  Result<std::optional<Record>> outcome = std::nullopt;
  Tries tries = {};
};

// Like transact() for each, but with one read and one write for all, which are repeated a few times for those
// that have met a conflict.
void transact_all(Backend& backend, std::vector<Transaction*> transactions, Limits limits);

// The transactions that the parts of a HoldRequest have queued.
class Pipeline {
 public:
  explicit Pipeline(std::unique_ptr<Backend> backend) : backend_(std::move(backend)) {}

  Backend& backend() const { return *backend_; }
  void add(std::shared_ptr<Transaction> transaction) {
    const SoleUse use(user_);
    queued_.push_back(std::move(transaction));
  }
  // Performs the transactions that were added since the last call.
  void run(Limits limits);

 private:
  const std::unique_ptr<Backend> backend_;
  SoleUse::Owner user_;
  std::vector<std::shared_ptr<Transaction>> queued_;
};

// LockStore::evict() for a backend.
std::vector<Result<EvictionResult>> evict_all(Backend& backend, const EvictionRequest& request,
                                              std::span<const Holder> holders);

}  // namespace klock::rules
