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

// first_of() for positions that only grow. It reads no part of the text twice, however many URLs there are.
class NextOf {
 public:
  NextOf(std::string_view text, std::string_view bytes) : text_(text), bytes_(bytes) {}

  std::size_t operator()(std::size_t from) {
    if (from < from_ || from > found_) found_ = first_of(text_, bytes_, from_ = from);
    return found_;
  }

 private:
  const std::string_view text_, bytes_;
  std::size_t from_ = std::string_view::npos, found_ = 0;
};

// Finds the secrets of one URL after another. `start` is the position after a scheme.
class SecretFinder {
 public:
  explicit SecretFinder(std::string_view text) : text_(text) {}

  // Returns `start` if there is no login.
  std::size_t end_of_login(std::size_t start) {
    const std::size_t at = at_sign_(start);
    if (at == text_.size()) return start;
    const std::size_t end = end_after_scheme_(start);
    const std::size_t host_end = std::min(end, first_of(text_, "/?#", start));
    if (host_end < at) {
      // Only a password can have such bytes, and it follows a colon.
      const std::string_view host = text_.substr(start, host_end - start);
      const std::size_t colon = host.find(':');
      if (colon == host.npos || (end < at && host.find_first_not_of("0123456789", colon + 1) == host.npos))
        return start;
    }
    return text_.rfind('@', std::min(end_after_at_sign_(at), query_after_at_sign_(at)));
  }

  // The range after the question mark, or an empty one. The path may have a space, and so may a value before
  // the parameter with the secret.
  std::pair<std::size_t, std::size_t> query(std::size_t start, std::size_t login_end) {
    const std::size_t mark = question_mark_(start);
    if (mark >= end_after_login_(login_end) && equals_sign_(mark) >= end_after_mark_(mark)) return {};
    return {mark + 1, end_after_parameters_(std::max(mark, last_parameter_))};
  }

 private:
  static constexpr std::string_view k_ends = " \t\n\"";  // of a URL

  const std::string_view text_;
  const std::size_t last_parameter_ = text_.rfind('&') + 1;
  NextOf at_sign_{text_, "@"}, question_mark_{text_, "?"}, equals_sign_{text_, "="};
  NextOf query_after_at_sign_{text_, "?"};
  NextOf end_after_scheme_{text_, k_ends}, end_after_at_sign_{text_, k_ends}, end_after_login_{text_, k_ends};
  NextOf end_after_mark_{text_, k_ends}, end_after_parameters_{text_, k_ends};
};

// Copies `url` without the value of each parameter `password`.
std::string without_password_parameters(std::string_view url) {
  constexpr std::string_view k_parameter = "password=";
  std::string kept;
  std::size_t copied = 0;
  for (std::size_t at = url.find(k_parameter, url.find('?')); at != url.npos;
       at = url.find(k_parameter, std::max(at + 1, copied))) {
    if (url[at - 1] != '?' && url[at - 1] != '&') continue;
    const std::size_t value = at + k_parameter.size();
    kept.append(url.substr(copied, value - copied));
    copied = first_of(url, "&;#|", value);
  }
  return kept.append(url.substr(copied));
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
  SecretFinder finder(text);
  for (std::size_t at = text.find(k_after_scheme); at != text.npos;
       at = text.find(k_after_scheme, std::max(at, copied))) {
    at += k_after_scheme.size();
    const std::size_t login_end = finder.end_of_login(at);
    mask(at, login_end);
    const auto [query, query_end] = finder.query(at, login_end);
    mask(query, query_end);
  }
  return masked.append(text.substr(copied));
}

std::string without_url_password(std::string_view text) {
  const auto is_of_scheme = [](char c) {
    return is_ascii_letter_or_digit(c) || c == '+' || c == '-' || c == '.' || c == ':';
  };
  const std::size_t scheme = text.find(k_after_scheme);
  if (scheme == text.npos || first_of(text, " \t\n\"',") < text.size() ||
      !std::ranges::all_of(text.substr(0, scheme), is_of_scheme))
    return std::string(text);
  std::string url = without_password_parameters(text);
  const std::size_t start = scheme + k_after_scheme.size();
  const std::string_view authority = text.substr(start, first_of(text, "/?#", start) - start);
  if (const std::size_t at = authority.rfind('@'), colon = authority.find(':'); at != text.npos && colon < at)
    url.erase(start + colon + 1, at - colon - 1);
  return url;
}

}  // namespace klock
