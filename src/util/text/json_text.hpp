// SPDX-License-Identifier: MIT
// Writes flat JSON objects without a library, so that a run that finds its lock free never calls the JSON
// library.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace klock {

// Builds one object member by member; take() returns its text.
class JsonText {
 public:
  static constexpr std::size_t k_whole = SIZE_MAX / 2;

  // Adds a string member. Its value is cut between two characters so that, once escaped, it takes at most
  // `limit` bytes, and then ends in three dots. Invalid UTF-8 becomes U+FFFD.
  void add(std::string_view member, std::string_view value, std::size_t limit = k_whole);
  void add(std::string_view member, std::int64_t value);
  void add_unsigned(std::string_view member, std::uint64_t value);
  void add_flag(std::string_view member, bool value);

  std::size_t size() const { return text_.size(); }
  std::string take();

 private:
  void start(std::string_view member);

  std::string text_ = "{";
};

// Rewrites `json` in printable ASCII, with other characters as \uNNNN. Precondition: JsonText has made
// `json`.
std::string in_ascii(std::string_view json);

}  // namespace klock
