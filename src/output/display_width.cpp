// SPDX-License-Identifier: MIT
#include "output/display_width.hpp"

#include "util/text/unicode.hpp"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr std::string_view k_cut = "..";

// How many bytes of `text` fit into `width` columns, and how many columns those take.
struct Extent {
  std::size_t bytes = 0;
  std::size_t columns = 0;
};

Extent extent_of(std::string_view text, std::size_t width) {
  Extent extent;
  while (extent.bytes < text.size()) {
    const CodePoint point = decode_utf8(text.substr(extent.bytes));
    const std::size_t columns = columns_of(point.value);
    if (extent.columns + columns > width) break;
    extent.bytes += std::max<std::size_t>(point.length, 1);
    extent.columns += columns;
  }
  return extent;
}

}  // namespace

ScreenSize terminal_size(int fd, ScreenSize otherwise) {
  winsize size{};
  if (ioctl(fd, TIOCGWINSZ, &size) != 0) return otherwise;
  return {size.ws_col > 0 ? size.ws_col : otherwise.width, size.ws_row > 0 ? size.ws_row : otherwise.height};
}

std::size_t width_if_terminal(int fd) {
  return isatty(fd) == 1 ? terminal_size(fd).width : 0;
}

std::size_t display_width(std::string_view text) {
  return extent_of(text, std::string_view::npos).columns;
}

std::string fit_to_width(std::string_view text, std::size_t width) {
  Extent extent = extent_of(text, width);
  std::string_view end;
  if (extent.bytes < text.size() && width > k_cut.size()) {
    extent = extent_of(text, width - k_cut.size());
    end = k_cut;
  }
  std::string fitted(text.substr(0, extent.bytes));
  fitted.append(end).append(width - extent.columns - end.size(), ' ');
  return fitted;
}

std::string fit_with_end(std::string_view text, std::size_t width) {
  const std::size_t whole = display_width(text);
  if (whole <= width || width <= k_cut.size()) return fit_to_width(text, width);
  const std::size_t for_start = (width - k_cut.size()) / 3;
  const std::size_t before_end = whole - (width - k_cut.size() - for_start);
  Extent cut = extent_of(text, before_end);
  if (cut.columns < before_end) cut = extent_of(text, before_end + 1);  // a wide character lies across that
  std::string fitted(text.substr(0, extent_of(text, for_start).bytes));
  return fit_to_width(fitted.append(k_cut).append(text.substr(cut.bytes)), width);
}

std::vector<std::string> wrapped(std::string_view text, std::size_t width, std::string_view gap) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const std::size_t at = text.find(gap);
    const std::string piece(text.substr(0, at == text.npos ? at : at + gap.size() - 1));
    text.remove_prefix(std::min(piece.size() + 1, text.size()));
    if (!lines.empty() && display_width(lines.back()) + display_width(piece) < width)
      lines.back() += ' ' + piece;
    else
      lines.push_back(piece);
  }
  return lines;
}

}  // namespace klock
