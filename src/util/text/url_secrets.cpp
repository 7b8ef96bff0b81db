// SPDX-License-Identifier: MIT
#include "util/text/url_secrets.hpp"

#include "util/text/percent.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::string_view k_after_scheme = "://";

std::size_t first_of(std::string_view text, std::string_view bytes, std::size_t from = 0) {
  return std::min(bytes.size() == 1 ? text.find(bytes, from) : text.find_first_of(bytes, from), text.size());
}

std::size_t end_of_url(std::string_view text, std::size_t from) {
  return first_of(text, " \t\n\"", from);
}

// The length of the login at the start of `rest`, which follows a scheme; 0 if there is none.
std::size_t login_size(std::string_view rest) {
  const std::size_t at = rest.find('@');
  if (at == rest.npos) return 0;
  const std::size_t end = end_of_url(rest, 0);
  if (const std::string_view host = rest.substr(0, std::min(end, first_of(rest, "/?#"))); host.size() < at) {
    // Only a password can have such bytes, and it follows a colon.
    const std::size_t colon = host.find(':');
    if (colon == host.npos || (end < at && host.find_first_not_of("0123456789", colon + 1) == host.npos))
      return 0;
  }
  return rest.rfind('@', std::min(end_of_url(rest, at), first_of(rest, "?", at)));
}

}  // namespace

std::string masked_urls(std::string_view text) {
  std::string masked;
  std::size_t copied = 0;
  const auto mask = [&](std::size_t from, std::size_t to) {
    if (to <= std::max(from, copied)) return;
    if (from > copied) masked.append(text.substr(copied, from - copied)) += "***";
    copied = to;
  };
  for (std::size_t at = text.find(k_after_scheme); at != text.npos;
       at = text.find(k_after_scheme, std::max(at, copied))) {
    at += k_after_scheme.size();
    const std::size_t login_end = at + login_size(text.substr(at));
    mask(at, login_end);
    // The path may have a space, and so may a value before the parameter with the secret.
    const std::size_t query = first_of(text, "?", at);
    if (query < end_of_url(text, login_end) || first_of(text, "=", query) < end_of_url(text, query))
      mask(query + 1, end_of_url(text, std::max(query, text.rfind('&') + 1)));
  }
  return masked.append(text.substr(copied));
}

std::string without_url_password(std::string_view text) {
  const auto is_of_scheme = [](char c) {
    return is_ascii_letter_or_digit(c) || c == '+' || c == '-' || c == '.' || c == ':';
  };
  std::string url(text);
  const std::size_t scheme = text.find(k_after_scheme);
  if (scheme == text.npos || first_of(text, " \t\n\"',") < text.size() ||
      !std::ranges::all_of(text.substr(0, scheme), is_of_scheme))
    return url;
  constexpr std::string_view k_parameter = "password=";
  for (std::size_t at = url.find(k_parameter, url.find('?')); at != url.npos;
       at = url.find(k_parameter, at + 1))
    if (const std::size_t value = at + k_parameter.size(); url[at - 1] == '?' || url[at - 1] == '&')
      url.erase(value, first_of(url, "&;#|", value) - value);
  const std::size_t start = scheme + k_after_scheme.size();
  const std::string_view authority = text.substr(start, first_of(text, "/?#", start) - start);
  if (const std::size_t at = authority.rfind('@'), colon = authority.find(':'); at != text.npos && colon < at)
    url.erase(start + colon + 1, at - colon - 1);
  return url;
}

}  // namespace klock
