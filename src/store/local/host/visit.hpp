// SPDX-License-Identifier: MIT
// Works in state directories that may be another user's, or may never answer.
#pragma once

#include "store/local/directory/accounts.hpp"
#include "store/local/directory/state_directory.hpp"
#include "util/clock.hpp"
#include "util/fatal.hpp"

#define JSON_THROW_USER(fault) klock::fail_fatally((fault).what())
#include <nlohmann/json.hpp>

#include <functional>
#include <span>

namespace klock {

inline constexpr Duration k_time_to_answer = std::chrono::seconds(2);

// Runs in a child process that has the permissions of the directory's user, so only its result comes back.
// It travels as CBOR, so nlohmann::json has to know T. Strings may have any bytes.
template <class T>
using Visitor = std::function<Result<T>(const StateDirectory&)>;

// What the visits have found. Errors: no_file if the directory is gone or out of reach;
// system otherwise. Their text continues the words "the state directory PATH".
template <class T>
using VisitResults = std::vector<Result<T>>;

inline bool is_yes(const Result<bool>& result) {
  return result.value_or(false);
}

// Returns one result for each of `directories`. Each gets two seconds, and the results of one user 16 MiB.
// Precondition: the directories are ours, or we are root.
VisitResults<bool> visit_each(std::span<const Announcement> directories, const Visitor<bool>& visitor);

// Visits one directory after another in a single process, and returns the results that it gets within `time`.
// Precondition: `directories` is not empty.
VisitResults<bool> read_in_turn(std::span<const Announcement> directories, const Visitor<bool>& visitor,
                                Duration time);

// These three serve read_each().
template <class T>
Visitor<nlohmann::json> untyped(const Visitor<T>& visitor) {
  return [&visitor](const StateDirectory& directory) {
    return visitor(directory).transform([](const T& found) { return nlohmann::json(found); });
  };
}
template <class T>
VisitResults<T> typed(VisitResults<nlohmann::json> all) {
  VisitResults<T> results;
  for (Result<nlohmann::json>& result : all)
    results.push_back(
        std::move(result).transform([](const nlohmann::json& found) { return found.get<T>(); }));
  return results;
}
VisitResults<nlohmann::json> read_each_untyped(std::span<const Announcement> directories,
                                               const Visitor<nlohmann::json>& visitor);

// Like visit_each(), but much faster for many directories. It may repeat a visit, so `visitor` must only
// read.
template <class T>
VisitResults<T> read_each(std::span<const Announcement> directories, const Visitor<T>& visitor) {
  return typed<T>(read_each_untyped(directories, untyped(visitor)));
}

}  // namespace klock
