// SPDX-License-Identifier: MIT
#include "lease/claim.hpp"

namespace klock {

std::string_view mode_name(Mode mode) {
  switch (mode) {
    case Mode::exclusive:
      return "exclusive";
    case Mode::shared:
      return "shared";
    case Mode::slots:
      return "slots";
  }
  return "exclusive";
}

std::string_view result_name(RunResult result) {
  if (result == RunResult::none) return "";
  return result == RunResult::succeeded ? "succeeded" : "failed";
}

Unexpected<Error> asks_for_more(Mode held, Mode wanted) {
  const std::string how = wanted == Mode::slots ? "with --slots" : "exclusively";
  return failure(ErrorKind::config,
                 std::string("the outer run holds it ") + (held == Mode::slots ? "with --slots" : "shared") +
                     "; this run wants it " + how,
                 "take it " + how + " in the outer run too");
}

Unexpected<Error> other_slots(std::size_t theirs, std::size_t ours) {
  return failure(ErrorKind::config,
                 "it is held with " + std::to_string(theirs) + " slots, not " + std::to_string(ours),
                 "every user of a lock must use the same --slots");
}

}  // namespace klock
