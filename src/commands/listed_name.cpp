// SPDX-License-Identifier: MIT
#include "commands/listed_name.hpp"

#include "output/escape.hpp"

#include <algorithm>

namespace klock {

std::vector<LockState> namesakes_of(const Context& context, const LockName& lock) {
  std::string pattern;
  for (const char letter : lock.name) {
    if (std::string_view("*?[\\").find(letter) != std::string_view::npos) pattern += '\\';
    pattern += letter;
  }
  const Instant deadline =
      std::min(store_deadline(context.settings), BootClock::now() + std::chrono::seconds(1));
  auto states = context.store->list(pattern, deadline, {}).value_or(std::vector<LockState>());
  std::erase_if(states, [&](const LockState& state) {
    return plain_name(context.settings.prefix.value, state.lock.key).has_value() ||
           state.lock.key == lock.key;
  });
  return states;
}

Result<LockName> only_one_of(const std::vector<LockState>& namesakes) {
  if (namesakes.size() == 1) return namesakes.front().lock;
  return failure(ErrorKind::usage, "several locks have this name",
                 "choose one, such as --key " + escape_text(namesakes.front().lock.key) +
                     "; 'klock list --json' has all keys");
}

}  // namespace klock
