// SPDX-License-Identifier: MIT
#include "output/table.hpp"

#include "output/display_width.hpp"

#include <algorithm>
#include <numeric>

namespace klock {

std::vector<std::size_t> column_widths(const std::vector<TableRow>& rows) {
  std::vector<std::size_t> widths(rows.empty() ? 0 : rows.front().size());
  for (const TableRow& row : rows)
    for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], display_width(row[i]));
  return widths;
}

std::size_t table_width(const std::vector<TableRow>& rows, std::size_t gap) {
  const std::vector<std::size_t> widths = column_widths(rows);
  return std::reduce(widths.begin(), widths.end(), gap * (widths.size() - 1));
}

void narrow_column(std::vector<TableRow>& rows, std::size_t column, std::size_t width) {
  for (TableRow& row : rows) row[column] = fit_to_width(row[column], width);
}

std::vector<std::string> aligned(const std::vector<TableRow>& rows, std::size_t gap) {
  const std::vector<std::size_t> widths = column_widths(rows);
  std::vector<std::string> lines;
  for (const TableRow& row : rows) {
    std::string& line = lines.emplace_back();
    for (std::size_t i = 0; i + 1 < row.size(); ++i)
      line.append(row[i]).append(widths[i] - display_width(row[i]) + gap, ' ');
    line += row.back();
  }
  return lines;
}

}  // namespace klock
