// SPDX-License-Identifier: MIT
#pragma once

#include "journal/recording_store.hpp"

namespace klock {

inline Milliseconds elapsed_since(Instant then) {
  return std::chrono::floor<Milliseconds>(BootClock::now() - then);
}

// Writes events to the store's log and the audit file. Shared by the acquisitions and holds of one store;
// safe from several threads.
class Recorder {
 public:
  enum class To { all, audit_file };  // audit_file: somebody else writes the event to the store's log

  Recorder(std::unique_ptr<LockStore> store, Journal journal)
      : store_(std::move(store)), journal_(std::move(journal)) {}

  LockStore& store() const { return *store_; }
  // Errors: of the store's log.
  Status record(const Event& event, To to = To::all) const;

 private:
  const std::unique_ptr<LockStore> store_;
  const Journal journal_;
};

}  // namespace klock
