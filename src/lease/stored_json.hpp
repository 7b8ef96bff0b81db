// SPDX-License-Identifier: MIT
// Reads and writes the flat JSON objects that stores keep. A pointer keeps the JSON library out of this
// header: including the library adds five seconds to the compilation of each folder.
#pragma once

#include "lease/lock_state.hpp"

#include <nlohmann/json_fwd.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Reading never fails, because others wrote the text: a missing member or one of the wrong type gives "", 0
// or false, even if the text is not an object.
class StoredJson {
 public:
  explicit StoredJson(std::string_view text);
  ~StoredJson();

  bool is_object() const;
  bool has(const char* member) const;

  std::string text(const char* member, std::size_t limit = 4096) const;  // cut to `limit` bytes
  std::int64_t number(const char* member) const;                         // also 0 if negative or out of range
  bool flag(const char* member) const;
  Mode mode(const char* member) const;  // exclusive unless the member says shared or slots

  // These read the members that are named like the fields; for a StopRequest, after `prefix`. Stored data may
  // lack `maintenance`, `by_pattern` or `replaces`, and tell that fact by its wording. It is converted here.
  ProcessInfo person() const;
  StopRequest stop_request(const std::string& prefix = {}) const;
  MarkNote note() const;

 private:
  const std::unique_ptr<const nlohmann::json> json_;
};

// Finds the value of `member` without the parser, which would take most of the time of a batch whose items
// are done. Returns the text from a number's first digit on, or a string up to its first quote; "" if it is
// missing.
std::string_view quick_member(std::string_view json, std::string_view member);
// Reads the JSON of a mark, as any store writes it.
BriefMark brief_mark(std::string_view json);

// Builds one object. The members keep the order in which they were first added, and the text has no spaces
// between them: some readers only search it. Invalid UTF-8 becomes U+FFFD. The name of a member must need no
// escape.
class JsonWriter {
 public:
  JsonWriter();

  // A value that would take more than `limit` bytes in text() is cut, and ends in three dots.
  void add(const char* member, std::string_view value, std::size_t limit = SIZE_MAX);
  void add(const char* member, std::int64_t value);
  void add_unsigned(const char* member, std::uint64_t value);
  void add_flag(const char* member, bool value);
  void add_person(const ProcessInfo& who);  // user, host, pid, program and by_pattern
  void add_flags(const ProcessInfo& who);   // has_result, replaceable, is_reader and maintenance
  void add_note(const MarkNote& note);
  void remove(const char* member);

  std::string text() const;
  std::string ascii_text() const;  // in printable ASCII, with other characters as \uNNNN

 private:
  struct Member {
    explicit Member(const char* its_name) : name(its_name) {}
    std::string name, json;
  };
  void put(const char* member, std::string json);

  std::vector<Member> members_;
};

}  // namespace klock
