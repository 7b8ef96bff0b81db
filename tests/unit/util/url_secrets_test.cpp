// SPDX-License-Identifier: MIT
#include "util/text/url_secrets.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <random>

namespace klock {
namespace {

// The masks are part of stored names. These functions define them plainly, in quadratic time.
std::size_t first_among(std::string_view text, std::string_view bytes, std::size_t from = 0) {
  return std::min(text.find_first_of(bytes, from), text.size());
}

std::size_t end_of_url(std::string_view text, std::size_t from) {
  return first_among(text, " \t\n\"", from);
}

// The length of the login at the start of `rest`, which follows a scheme; 0 if there is none.
std::size_t login_size(std::string_view rest) {
  const std::size_t at = rest.find('@');
  if (at == rest.npos) return 0;
  const std::size_t end = end_of_url(rest, 0);
  if (const std::string_view host = rest.substr(0, std::min(end, first_among(rest, "/?#")));
      host.size() < at) {
    // Only a password can have such bytes, and it follows a colon.
    const std::size_t colon = host.find(':');
    if (colon == host.npos || (end < at && host.find_first_not_of("0123456789", colon + 1) == host.npos))
      return 0;
  }
  return rest.rfind('@', std::min(end_of_url(rest, at), first_among(rest, "?", at)));
}

std::string masked_by_definition(std::string_view text) {
  std::string masked;
  std::size_t copied = 0;
  const auto mask = [&](std::size_t from, std::size_t to) {
    if (to <= std::max(from, copied)) return;
    if (from > copied) masked.append(text.substr(copied, from - copied)) += "***";
    copied = to;
  };
  for (std::size_t at = text.find("://"); at != text.npos; at = text.find("://", std::max(at, copied))) {
    at += 3;
    const std::size_t login_end = at + login_size(text.substr(at));
    mask(at, login_end);
    // The path may have a space, and so may a value before the parameter with the secret.
    const std::size_t query = first_among(text, "?", at);
    if (query < end_of_url(text, login_end) || first_among(text, "=", query) < end_of_url(text, query))
      mask(query + 1, end_of_url(text, std::max(query, text.rfind('&') + 1)));
  }
  return masked.append(text.substr(copied));
}

TEST(UrlSecrets, RandomTextsAreMaskedAsTheStoredNamesRequire) {
  constexpr std::array k_parts{"h://", "://", "@", ":", "/", "?", "=", "&", "#", " ", "\"", "a", "80"};
  std::mt19937 random(1);
  for (int i = 0; i < 100'000; ++i) {
    std::string text;
    for (auto parts = random() % 24; parts > 0; --parts) text += k_parts.at(random() % k_parts.size());
    ASSERT_EQ(masked_urls(text), masked_by_definition(text)) << text;
  }
}

std::string repeated_to_4_mb(const std::string& part) {
  std::string text;
  while (text.size() < 4'000'000) text += part;
  return text;
}

// In quadratic time, each of these would take hours.
TEST(UrlSecrets, AMillionUrlsInOneTextAreMasked) {
  for (const char* const url : {"h://a/", "h://a/ ", "h://a:1 "})
    for (const char* const end : {"", " @", " ? "}) {
      const std::string text = repeated_to_4_mb(url) + end;
      EXPECT_TRUE(masked_urls(text) == text) << url << end;
    }
  EXPECT_EQ(std::ranges::count(masked_urls(repeated_to_4_mb("h://x@a/ ")), 'x'), 0);
}

TEST(UrlSecrets, EveryParameterPasswordLosesItsValue) {
  EXPECT_EQ(without_url_password("h://a/?password=password=x&mypassword=y&password=z;b"),
            "h://a/?password=&mypassword=y&password=;b");
  EXPECT_EQ(std::ranges::count(without_url_password("h://a/?" + repeated_to_4_mb("password=x&")), 'x'), 0);
}

}  // namespace
}  // namespace klock
