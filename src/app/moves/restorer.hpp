// SPDX-License-Identifier: MIT
// Adds the entries of a dump to a store, in their order and in constant memory. Each step can be repeated.
#pragma once

#include "app/context.hpp"
#include "jobs/dump_format.hpp"
#include "jobs/request_size.hpp"

namespace klock {

// Each call may block for several requests. Errors: the store's; evicting.
class Restorer {
 public:
  struct Count {
    std::size_t added = 0, all = 0;  // without the entries that have expired
  };
  struct Counts {
    Count marks, pauses, jobs, holds;
    std::size_t busy_holds = 0;  // left out, each with a message
  };

  // With `only_counts`, it writes nothing.
  Restorer(const Context& context, bool only_counts) : context_(context), only_counts_(only_counts) {}

  // Whether the store has that kind of record. Makes no request. Errors: usage.
  Status check(const DumpEntry& entry) const;
  // May put the entry off until finish(). Precondition: check() accepts it.
  Status add(DumpEntry entry);
  // Call it at the end of each dump.
  Status finish();
  const Counts& counts() const { return counts_; }

 private:
  Status add_mark(DumpedMark dumped);
  Status write_marks();
  Status write_witnesses();
  Status check_eviction(const std::string& lock_key) const;
  Status add_pause(const DumpedMark& dumped);
  Status add_hold(const DumpedHold& dumped);
  Result<bool> take(const DumpedHold& dumped, Duration rest) const;
  Status add_job(const DumpedJob& job);
  Status write_reports(const DumpedJob& job, bool replaces) const;

  const Context& context_;
  const bool only_counts_;
  LockStore& store_ = *context_.store;
  std::vector<MarkOfLock> marks_, starts_;  // not yet written
  std::vector<DumpedMark> witnesses_;       // likewise, with the waivers
  MarkPartSize part_size_{context_.settings.store_timeout.value};
  Counts counts_;
};

}  // namespace klock
