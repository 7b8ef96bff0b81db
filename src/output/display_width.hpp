// SPDX-License-Identifier: MIT
// Measures a terminal, and measures and fits text in its columns. The text must already be safe for a
// terminal (output/escape.hpp).
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

struct ScreenSize {
  std::size_t width = 80;
  std::size_t height = 24;
};
// The size of the terminal on `fd`. A number that is unknown, as without a terminal, is that of `otherwise`.
ScreenSize terminal_size(int fd, ScreenSize otherwise = {});
// The width of the terminal on `fd`; 0: there is none.
std::size_t width_if_terminal(int fd);

// The number of columns that `text` takes. A wide East Asian character or an emoji takes two columns, and a
// combining mark takes none.
std::size_t display_width(std::string_view text);

// Makes `text` exactly `width` columns wide: pads it with blanks, or cuts it between two characters. A cut
// text ends in ".." if `width` is more than 2.
std::string fit_to_width(std::string_view text, std::size_t width);

// Like fit_to_width(), but cuts out the middle. The end gets two thirds of the room beside the "..".
std::string fit_with_end(std::string_view text, std::size_t width);

// Breaks `text` into lines of at most `width` columns, but only at the space with which each `gap` ends. A
// longer piece gets a line of its own.
std::vector<std::string> wrapped(std::string_view text, std::size_t width, std::string_view gap = " ");

}  // namespace klock
