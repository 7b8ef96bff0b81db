// SPDX-License-Identifier: MIT
// Finds the secrets of the URLs in a text. Both results go into the names of items, and so are stored
// formats. The functions are pure, and take linear time.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// Replaces the login and the query of each URL by three stars: "https://***@host/a?***". If it is not clear
// where they end, as for a password with a slash, more is masked rather than less.
std::string masked_urls(std::string_view text);

inline bool has_url_secret(std::string_view text) {
  return text.find("://") != text.npos && masked_urls(text) != text;
}

// If all of `text` is one URL, without a space, quote or comma, removes the password of its login and the
// value of a parameter `password`. If it is not clear where they end, less is removed rather than more.
std::string without_url_password(std::string_view text);

}  // namespace klock
