// SPDX-License-Identifier: MIT
#include "config/toml_text.hpp"

#include "config/values/stray_character.hpp"
#include "util/text/unicode.hpp"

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

std::string hidden_cause(std::string_view text, std::size_t number) {
  if (is_utf16(text)) return "the file is encoded as UTF-16; save it as UTF-8";
  for (std::size_t at = text.find('\r'); at != std::string_view::npos; at = text.find('\r', at + 1))
    if (!text.substr(at).starts_with("\r\n"))
      return "a line ends with a carriage return (CR) alone; save the file with Unix line ends";
  text = without_byte_order_mark(text);  // the parser accepts this byte order mark
  const std::string syntax = syntax_of(text);
  std::string_view line = syntax;
  for (; number > 1; --number) line.remove_prefix(line.find('\n') + 1);
  for (line = line.substr(0, line.find('\n')); !line.empty();) {
    const CodePoint point = decode_utf8(line);
    if (const std::string kind = describe_look_alike(point.value); !kind.empty())
      return "the line contains " + kind + "; type it again with plain spaces, hyphens and straight quotes";
    line.remove_prefix(std::max<std::size_t>(point.length, 1));
  }
  for (std::size_t length = 0; !text.empty(); text.remove_prefix(length)) {
    length = decode_utf8(text).length;
    if (length == 0) return "the file is in another encoding, such as Latin-1; save it as UTF-8";
  }
  return {};
}

}  // namespace klock
