// SPDX-License-Identifier: MIT
// Works in state directories that may be another user's, or may never answer.
#pragma once

#include "store/local/directory/accounts.hpp"
#include "store/local/directory/state_directory.hpp"
#include "util/clock.hpp"

#include <functional>
#include <span>

namespace klock {

inline constexpr Duration k_time_to_answer = std::chrono::seconds(2);

// What a visit has found. Errors: no_file if the directory is gone or out of reach; system otherwise. Their
// text continues the words "the state directory PATH".
using VisitResult = Result<std::vector<std::string>>;
// Runs in a child process that has the permissions of the directory's user, so only its result comes back.
using Visitor = std::function<VisitResult(const StateDirectory&)>;

// The Visitor for a step that answers only yes or no, and the answer in its result. An error counts as no.
using YesOrNo = std::function<Result<bool>(const StateDirectory&)>;
Visitor yes_or_no(YesOrNo step);
bool is_yes(const VisitResult& result);

// Returns one result for each of `directories`. Each gets two seconds, and the results of one user 16 MiB.
// Precondition: the directories are ours, or we are root.
std::vector<VisitResult> visit_each(std::span<const Announcement> directories, const Visitor& visitor);

// Visits one directory after another in a single process, and returns the results that it gets within `time`.
// Precondition: `directories` is not empty.
std::vector<VisitResult> read_in_turn(std::span<const Announcement> directories, const Visitor& visitor,
                                      Duration time);

// Like visit_each(), but much faster for many directories. It may repeat a visit, so `visitor` must only
// read.
std::vector<VisitResult> read_each(std::span<const Announcement> directories, const Visitor& visitor);

}  // namespace klock
