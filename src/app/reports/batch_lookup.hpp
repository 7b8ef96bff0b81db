// SPDX-License-Identifier: MIT
// Reads the reports of batches for those who look at them. Each request has --store-timeout. A user who may
// not read reports finds none. Errors: the store's other errors.
#pragma once

#include "app/context.hpp"
#include "jobs/job_status.hpp"

namespace klock {

// Sets JobStatus::batch, and the state of a job with failed items. Takes one request for all reports, and one
// for each 1,000 failures.
Status add_batches(const Context& context, std::vector<JobStatus>& jobs);

// The batches among `states`, by their keys, of all users (app/users). Locks that are held exclusively need
// no request, and all others together need one if none of them has a report.
Result<Batches> batches_of(const Context& context, const std::vector<LockState>& states, Interrupt interrupt);

// Removes the failures that have got a new mark under their own key, from the lists of several batches.
// Takes one request for each 1,000 failures. Without the right to read the marks, all failures stay.
using FailuresOfBatches = std::vector<std::pair<const LockName*, std::vector<ItemFailure>*>>;
Status drop_marked_failures(const Context& context, const FailuresOfBatches& batches, Interrupt interrupt);

// Warns that an answer lacks the batches.
void tell_of_unread_reports(const Context& context, const std::string& subject, const Error& error);

// Removes the last reports of `job`, and the running reports that its record tells of. Best effort.
void forget_reports(const Context& context, const LockName& job);

}  // namespace klock
