// SPDX-License-Identifier: MIT
// Aligns rows of text that is safe for a terminal (output/escape.hpp).
#pragma once

#include <string>
#include <vector>

namespace klock {

using TableRow = std::vector<std::string>;

// The display width of the widest cell in each column.
std::vector<std::size_t> column_widths(const std::vector<TableRow>& rows);

// The width of the lines of aligned(). Precondition: there is a row.
std::size_t table_width(const std::vector<TableRow>& rows, std::size_t gap);
// Cuts the cells of `column` to `width`.
void narrow_column(std::vector<TableRow>& rows, std::size_t column, std::size_t width);

// Returns one line for each row, without a newline. `gap` is the least number of blanks between two cells.
// All rows have the same number of cells.
std::vector<std::string> aligned(const std::vector<TableRow>& rows, std::size_t gap = 2);

}  // namespace klock
