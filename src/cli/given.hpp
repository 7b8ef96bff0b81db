// SPDX-License-Identifier: MIT
#pragma once

#include "cli/requests.hpp"
#include "config/settings.hpp"
#include "util/clock.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Helpers for building requests: they look up the given options by name.

tl::unexpected<Error> usage_error(std::string what);

// By its long name, or by its letter if that is given; the last one wins. nullptr: not given.
const GivenOption* find_given(const ParsedWords& words, std::string_view name, char letter = 0);
bool is_given(const ParsedWords& words, std::string_view name);
std::optional<std::string> value_of(const ParsedWords& words, std::string_view name, char letter = 0);

// nullopt: not given. Errors: usage, if the value is not a duration.
Result<std::optional<Duration>> duration_of(const ParsedWords& words, std::string_view name);

// For load_settings(). Of -q and -v the last one wins; -w wins over -n.
RawValues flags_of(const ParsedWords& words);

// -n is a wait of 0; a longer wait contradicts it. Errors: usage.
Status check_nonblock(const ParsedWords& words);

// --key. Errors: usage.
Result<std::optional<std::string>> key_of(const ParsedWords& words);

// From -x, -s and --slots, which exclude each other. Errors: usage.
Status add_mode(const ParsedWords& words, LockRequest& request);

// Errors: usage, if both options were given.
Status check_not_both(const ParsedWords& words, std::string_view one, std::string_view other);

// The parts common to all requests for one lock: flags, name and key. Errors: usage.
template <class Request>
Result<Request> request_for_a_lock(const ParsedWords& words) {
  if (words.operands.size() != 1)
    return usage_error(std::string(words.syntax->command) + " takes exactly one NAME");
  Request request;
  request.flags = flags_of(words);
  request.name = words.operands.front();
  KLOCK_TRY(key, key_of(words));
  request.key = std::move(key);
  return request;
}

}  // namespace klock
