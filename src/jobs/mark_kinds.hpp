// SPDX-License-Identifier: MIT
// The records that klock keeps beside the marks of work. A store knows them all as marks, and only
// mark_kinds.cpp knows how they are spelt as such, which is a stored format. --once refuses all their keys.
// All functions are pure, except read_pause().
#pragma once

#include "lease/facets.hpp"

#include <string_view>

namespace klock {

// The file of an item has been started; see claim_of_start().
struct ItemStart {
  MarkName work;

  MarkName as_mark() const;
};

// The place of a lock's pause. The stores know it too (k_pause_key), as they apply a pause to each take.
struct PauseName {
  LockName lock;

  MarkName as_mark() const;
};
// For a user who may read marks, but perhaps not inspect locks. Errors: the store's.
Result<std::optional<Pause>> read_pause(MarkStore& marks, const LockName& lock, Instant deadline);

// Asks an invocation of a batch to start no further item. Mark::who is the sender.
struct DrainRequest {
  LockName batch;
  std::string invocation;  // the id of its hold of `batch`

  MarkName as_mark() const;
};

// The place of a report of a batch (batch_report.hpp).
struct ReportName {
  LockName batch;
  std::string place;  // of a last report, or the id of a running invocation's hold

  MarkName as_mark() const;
};

// These two are for the name and key of a run or a batch, never of an item. See app/moves/witness.hpp.
struct Witness {
  MarkName work;
  std::string id = {};

  static std::string id_in(const MarkNote& note);  // of a mark that is a witness
  MarkNote note() const;
  MarkName as_mark() const;          // whatever the id
  MarkName as_further_mark() const;  // for a restore that finds another witness in that place
};

struct Waiver {
  MarkName work;

  MarkName as_mark() const;
};

// What a scan may find. 0.8.0 has stored a `preview` for the command `echo`; it counts for nothing, but dumps
// carry it. An `other` mark is a drain request, a report, or unknown.
enum class MarkKind { work, preview, start, pause, witness, waiver, other };

constexpr bool is_witness_or_waiver(MarkKind kind) {
  return kind == MarkKind::witness || kind == MarkKind::waiver;
}

struct MarkKey {
  MarkKind kind;
  std::string key = {};  // of the work
};
MarkKey parse_mark_key(std::string_view stored);
// The inverse. Precondition: the kind is not `other`.
std::string spell_mark_key(const MarkKey& key);

// Whether `text` can be a stored name or key of work. Unlike check_lock_name(), it allows for the normal
// spelling, and for the versions that 0.6.0 has put into keys.
bool is_stored_word(std::string_view text);

}  // namespace klock
