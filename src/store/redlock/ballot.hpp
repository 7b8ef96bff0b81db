// SPDX-License-Identifier: MIT
// Counts the answers of a Redlock's servers, and explains why there is no majority.
#pragma once

#include "store/redlock/servers.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock::redlock {

// How many servers are a majority. `servers` counts all configured servers, whether they can be reached or
// not.
constexpr std::size_t quorum_of(std::size_t servers) {
  return servers / 2 + 1;
}

// The tally of a yes-or-no question that was put to all servers.
struct Ballot {
  std::size_t servers = 0;
  std::size_t yes = 0;
  std::size_t no = 0;
  std::size_t failed = 0;  // answered with an error, or not in time

  std::size_t open() const { return servers - yes - no - failed; }
  bool is_carried() const { return yes >= quorum_of(servers); }
  // So many servers have said no that yes cannot get a majority, even with all the failed and open answers.
  bool is_rejected() const { return yes + failed + open() < quorum_of(servers); }
  // A majority has answered, with yes or no.
  bool is_quorate() const { return yes + no >= quorum_of(servers); }
  // Whether waiting for the open answers is pointless: yes has a majority already, or those answers can
  // neither give yes a majority nor make the ballot quorate.
  bool is_decided() const {
    if (is_carried() || open() == 0) return true;
    const bool may_be_carried = yes + open() >= quorum_of(servers);
    const bool may_be_quorate = yes + no + open() >= quorum_of(servers);
    return !may_be_carried && (is_quorate() || !may_be_quorate);
  }
};

// Counts the answers with `is_yes(answer, index)`. An error counts as failed, a missing answer as open.
template <class Answer, class IsYes>
Ballot count(const Answers<Answer>& answers, const IsYes& is_yes) {
  Ballot ballot{answers.size()};
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i]) continue;
    if (!*answers[i])
      ++ballot.failed;
    else
      ++(is_yes(**answers[i], i) ? ballot.yes : ballot.no);
  }
  return ballot;
}

// Whether a majority has answered without an error.
template <class Answer>
bool is_quorate(const Answers<Answer>& answers) {
  return count(answers, [](const Answer&, std::size_t) { return true; }).is_carried();
}

// Returns the greatest value that a majority of the servers reach or exceed, such as the second greatest with
// three servers. Returns `least` if fewer than a majority have given a value.
template <class Value>
Value quorum_value(std::vector<Value> values, std::size_t servers, Value least) {
  const std::size_t quorum = quorum_of(servers);
  if (values.size() < quorum) return least;
  const auto at = values.begin() + static_cast<std::ptrdiff_t>(quorum - 1);
  std::nth_element(values.begin(), at, values.end(), std::greater<>());
  return *at;
}

// Builds the error that explains why there is no majority. `errors` has one entry for each server: nullopt if
// the server answered, and `unreachable` with an empty text if it was silent. The kind is `refused`, `config`
// or `system` only if the errors of that kind alone prevent a majority. The kind is `unreachable` only if all
// the errors are of that kind, and otherwise `not_ready`, as a refusal must not count as an outage. Pass
// `confirmed`, the number of yes answers, if a majority has answered but too few with yes.
Error no_quorum(const std::vector<std::string>& servers, const std::vector<std::optional<Error>>& errors,
                std::optional<std::size_t> confirmed = std::nullopt);

template <class Answer>
Unexpected<Error> no_quorum_of(const std::vector<std::string>& servers, const Answers<Answer>& answers,
                               std::optional<std::size_t> confirmed = std::nullopt) {
  std::vector<std::optional<Error>> errors;
  for (const auto& answer : answers)
    if (!answer)
      errors.emplace_back(Error{ErrorKind::unreachable, {}});
    else if (!*answer)
      errors.emplace_back(answer->error());
    else
      errors.emplace_back(std::nullopt);
  return Unexpected(no_quorum(servers, errors, confirmed));
}

}  // namespace klock::redlock
