// SPDX-License-Identifier: MIT
// Explains the usual mistakes in a store's URL.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Neither `reason` nor `hint` quotes a part of the URL that could be a password.
struct UrlMistake {
  std::string reason;
  std::string hint;
};

// Explains a URL that does not begin with "local:", "redis://" or another of klock's schemes.
UrlMistake scheme_mistake(std::string_view url);

// Explains that a Redis URL takes no parameters, and where the setting in `query` goes instead.
UrlMistake query_mistake(const std::string& scheme, std::string_view query);

// Looks for a well-known mistake in a malformed URL. Returns nullopt if there is nothing better to say than
// the parser's own reason.
std::optional<UrlMistake> usual_mistake(std::string_view url);

}  // namespace klock
