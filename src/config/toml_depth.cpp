// SPDX-License-Identifier: MIT
#include "config/toml_depth.hpp"

#include <algorithm>

namespace klock {
namespace {

// The length of the TOML string at the start of `text`, with its quotes. A string that is never closed takes
// the rest of its line, or the rest of `text` if it is a multi-line string.
std::size_t string_length(std::string_view text) {
  const char quote = text.front();
  const std::string triple(3, quote);
  const bool has_lines = text.starts_with(triple);
  for (std::size_t at = has_lines ? 3 : 1; at < text.size(); ++at) {
    if (text[at] == '\\' && quote == '"')
      ++at;
    else if (!has_lines && (text[at] == quote || text[at] == '\n'))
      return at + 1;
    else if (has_lines && text.substr(at).starts_with(triple))
      return std::min(text.find_first_not_of(quote, at), text.size());  // the content may end in quotes too
  }
  return text.size();
}

// Returns `text` without its strings and comments. Line breaks are kept, so line numbers stay the same.
std::string syntax_of(std::string_view text) {
  std::string syntax;
  while (!text.empty()) {
    const char c = text.front();
    const bool is_string = c == '"' || c == '\'';
    const std::string_view part = text.substr(0, is_string  ? string_length(text)
                                                 : c == '#' ? text.find('\n')
                                                            : 1);
    if (is_string)
      syntax.append(static_cast<std::size_t>(std::count(part.begin(), part.end(), '\n')), '\n');
    else if (c != '#')
      syntax += c;
    text.remove_prefix(part.size());
  }
  return syntax;
}

}  // namespace

std::size_t line_of_too_many_dots(std::string_view text) {
  std::size_t line = 1;
  std::size_t dots = 0;
  for (const char c : syntax_of(text)) {
    if (c == '\n') ++line;
    if (c == '.' && ++dots > k_most_dots) return line;
  }
  return 0;
}

}  // namespace klock
