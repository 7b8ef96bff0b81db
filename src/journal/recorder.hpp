// SPDX-License-Identifier: MIT
// Writes events to the store's log and to the audit file.
#pragma once

#include "journal/recording_store.hpp"

namespace klock {

inline Milliseconds elapsed_since(Instant then) {
  return std::chrono::floor<Milliseconds>(BootClock::now() - then);
}

// The acquisitions and holds of one store share a Recorder. It is safe to use from several threads.
class Recorder {
 public:
  // Use To::audit_file if another process writes the event to the store's log.
  enum class To { all, audit_file };

  Recorder(std::unique_ptr<LockStore> store, Journal journal)
      : store_(std::move(store)), journal_(std::move(journal)) {}

  LockStore& store() const { return *store_; }
  // Returns only errors of the store's log. Errors of the audit file go to Journal::audit_failed.
  Status record(const Event& event, To to = To::all) const;

 private:
  const std::unique_ptr<LockStore> store_;
  const Journal journal_;
};

}  // namespace klock
