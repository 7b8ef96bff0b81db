// SPDX-License-Identifier: MIT
// Builds a statement whose number of values varies. A value never becomes part of the statement's text here.
#pragma once

#include "store/postgres/wire/connection.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"

#include <chrono>
#include <concepts>
#include <cstdint>
#include <string>

namespace klock::postgres {

class Values {
 public:
  // Each overload adds a value, and returns the SQL expression that stands for the value.
  std::string operator()(std::string text) { return add(std::move(text)) + "::text"; }
  std::string operator()(std::integral auto number) { return add(std::to_string(number)) + "::bigint"; }
  std::string operator()(std::chrono::microseconds time) { return (*this)(time.count()); }
  // An array of texts, none of which is empty or has several lines. The SQL does not depend on their number.
  std::string array(const std::vector<std::string>& lines) {
    return "string_to_array(" + (*this)(join(lines, "\n")) + ", E'\\n')";
  }

  Statement in(std::string sql) { return {std::move(sql), std::move(values_)}; }

 private:
  std::string add(std::string text) {
    values_.push_back(std::move(text));
    return '$' + std::to_string(values_.size());
  }

  std::vector<std::string> values_;
};

// 0 for NULL.
inline std::int64_t number_at(const Row& row, std::size_t column) {
  return leading_number<std::int64_t>(row.at(column));
}

// A condition for the rows whose lock and `column` are those of a row of `table`. Unlike a ctid, it still
// finds a row after a wait for another client's update. Unlike a join, it needs no guess at the sizes of
// tables, if the statement begins with k_by_index.
inline std::string is_among(const std::string& column, const std::string& table) {
  return "lock = ANY (ARRAY(SELECT lock FROM " + table + ")) AND ((lock, " + column + ") IN (SELECT lock, " +
         column + " FROM " + table + ")) IS TRUE";
}
inline constexpr char k_by_index[] = "SET LOCAL enable_seqscan = off; ";

}  // namespace klock::postgres
