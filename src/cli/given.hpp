// SPDX-License-Identifier: MIT
// Looks up the options that the user has given, and checks them, for the functions that build requests.
#pragma once

#include "cli/requests.hpp"
#include "config/settings.hpp"
#include "util/clock.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock {

Unexpected<Error> usage_error(std::string what);

// Finds the last occurrence of an option: by `letter` if that is not 0, and otherwise by its long `name`.
// Returns nullptr if the option was not given.
const GivenOption* find_given(const ParsedWords& words, std::string_view name, char letter = 0);
bool is_given(const ParsedWords& words, std::string_view name);
std::optional<std::string> value_of(const ParsedWords& words, std::string_view name, char letter = 0);

// Returns nullopt if the option was not given. Errors: usage, if the value is not a duration.
Result<std::optional<Duration>> duration_of(const ParsedWords& words, std::string_view name);

// Reads `text`, the value of the option that is written as `option`. Errors: usage.
Result<std::size_t> number_in_range(const std::string& option, const std::string& text, std::size_t least,
                                    std::size_t most);

// The given options that are settings, in the form that load_settings() takes. If both -q and -v are given,
// the later one wins. -w always wins over -n.
RawValues flags_of(const ParsedWords& words);

// Refuses -n together with a --wait longer than 0, since -n means a wait of 0. Errors: usage.
Status check_nonblock(const ParsedWords& words);

// The value of --key, or nullopt if it was not given. Errors: usage, if the value is empty.
Result<std::optional<std::string>> key_of(const ParsedWords& words);

// Sets the request's mode from -x, -s or --slots, which exclude each other. Errors: usage.
Status add_mode(const ParsedWords& words, LockRequest& request);

// Sets the request's items from --one-of, and refuses the options that do not go with it. Errors: usage.
Status add_items(const ParsedWords& words, LockRequest& request);

// Sets --expect, --job and --output, once the request has its command. Errors: usage.
Status add_job_options(const ParsedWords& words, RunRequest& request);

// Fails with a usage error that gives the reason `why` if the options `one` and `other` were both given.
Status refuse_together(const ParsedWords& words, std::string_view one, std::string_view other,
                       std::string_view why);

// Fails with a usage error if the options `one` and `other` were both given.
Status check_not_both(const ParsedWords& words, std::string_view one, std::string_view other);

// Makes a request with the parts that all requests for one lock share: flags, name and key. Errors: usage.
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
