// SPDX-License-Identifier: MIT
// Reads the JSON that stores keep; util/text/json_text.hpp writes it.
#pragma once

#include "lease/claim.hpp"

#include <nlohmann/json_fwd.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace klock {

// Reading never fails, because others wrote the text: a missing member or one of the wrong type gives "", 0
// or false, even if the text is not an object.
class StoredJson {
 public:
  explicit StoredJson(std::string_view text);
  ~StoredJson();

  bool is_object() const;
  bool has(const char* member) const;

  std::string text(const char* member) const;     // cut to 4096 bytes
  std::int64_t number(const char* member) const;  // also 0 if negative or out of range
  bool flag(const char* member) const;
  Mode mode(const char* member) const;  // exclusive unless the member says shared or slots

  // Reads the members that are named like the fields of ProcessInfo.
  ProcessInfo person() const;

 private:
  // A pointer keeps the JSON library out of this header: including the library adds five seconds to the
  // compilation of each folder.
  const std::unique_ptr<const nlohmann::json> json_;
};

}  // namespace klock
