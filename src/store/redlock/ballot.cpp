// SPDX-License-Identifier: MIT
#include "store/redlock/ballot.hpp"

#include <array>

namespace klock::redlock {
namespace {

// The kinds of error that the user can do something about. no_quorum() reports the first of these kinds whose
// errors alone prevent a majority.
constexpr std::array k_actionable_kinds{ErrorKind::refused, ErrorKind::config, ErrorKind::evicting,
                                        ErrorKind::system};

// Returns "; A, B: no answer" for the servers A and B that have an error, or "" if none has. Call it only if
// no error has a text.
std::string silent_ones(const std::vector<std::string>& servers,
                        const std::vector<std::optional<Error>>& errors) {
  std::string text;
  for (std::size_t i = 0; i < servers.size(); ++i)
    if (errors[i]) text += (text.empty() ? "; " : ", ") + servers[i];
  return text.empty() ? text : text + ": no answer";
}

}  // namespace

Error no_quorum(const std::vector<std::string>& servers, const std::vector<std::optional<Error>>& errors,
                std::optional<std::size_t> confirmed) {
  const std::size_t quorum = quorum_of(servers.size());
  const auto of_kind = [&](ErrorKind kind) {
    return static_cast<std::size_t>(std::count_if(
        errors.begin(), errors.end(), [&](const auto& error) { return error && error->kind == kind; }));
  };
  const bool somebody_says_no = std::any_of(errors.begin(), errors.end(), [](const auto& error) {
    return error && error->kind != ErrorKind::unreachable;
  });
  ErrorKind kind = somebody_says_no ? ErrorKind::not_ready : ErrorKind::unreachable;
  for (const ErrorKind actionable : k_actionable_kinds)
    if (servers.size() - of_kind(actionable) < quorum) {
      kind = actionable;
      break;
    }
  const auto answered = static_cast<std::size_t>(std::count(errors.begin(), errors.end(), std::nullopt));
  std::string what = "only " + std::to_string(confirmed.value_or(answered)) + " of " +
                     std::to_string(servers.size()) +
                     (confirmed          ? " servers have confirmed it, "
                      : somebody_says_no ? " servers take part, "
                                         : " servers answered, ") +
                     std::to_string(quorum) + " are needed";
  const auto tells = [](const auto& error) { return error && !error->what.empty(); };
  auto told = std::find_if(errors.begin(), errors.end(),
                           [&](const auto& error) { return tells(error) && error->kind == kind; });
  if (told == errors.end()) told = std::find_if(errors.begin(), errors.end(), tells);
  if (told == errors.end()) return Error{kind, what + silent_ones(servers, errors)};
  what += "; " + servers[static_cast<std::size_t>(told - errors.begin())] + ": " + (*told)->what;
  return Error{
      .kind = kind, .what = std::move(what), .hint = (*told)->hint, .is_of_login = (*told)->is_of_login};
}

}  // namespace klock::redlock
