// SPDX-License-Identifier: MIT
// Explains the usual mistakes in a store's URL.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Neither text has any part of the URL that could be a password.
struct UrlMistake {
  std::string reason;
  std::string hint;
};

// For a URL that does not begin with "local:", "redis://" or another of klock's schemes.
UrlMistake scheme_mistake(std::string_view url);

// For any malformed URL. nullopt: there is nothing better to say than the parser's own reason.
std::optional<UrlMistake> usual_mistake(std::string_view url);

}  // namespace klock
