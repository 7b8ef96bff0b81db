// SPDX-License-Identifier: MIT
// Updates the report that keeps the failed items of all invocations of a batch until they are dealt with.
#pragma once

#include "app/context.hpp"
#include "jobs/batch_report.hpp"

namespace klock {

// Removes the failures that an invocation knows to be over. `now_ms` is by the store's clock, like their
// times.
using FailureReview = std::function<Status(std::vector<ItemFailure>& failures, std::int64_t now_ms)>;

struct InvocationEnd {
  FailureReview review = {};  // empty: the invocation is still running
  bool has_succeeded = false;
};

// Adds the failures of `invocation`, whose times are in boot_ms(), and removes those that are over. Calls may
// race. Takes one request if there are no failures. The first request and the write get `time`, and the
// others
// --store-timeout. Errors: the store's.
Status keep_failures(const Context& context, const LockName& batch, const BatchReport& invocation,
                     const InvocationEnd& end, Duration time, Interrupt interrupt);

}  // namespace klock
