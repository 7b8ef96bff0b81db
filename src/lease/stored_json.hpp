// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"

#include <nlohmann/json_fwd.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace klock {

// Reads the JSON that stores keep; util/text/json_text.hpp writes it. Reading never fails, because others
// wrote the text: a missing member or one of the wrong type gives "", 0 or false, even if the text is not an
// object.
class StoredJson {
 public:
  explicit StoredJson(std::string_view text);
  ~StoredJson();

  bool is_object() const;
  bool has(const char* member) const;

  std::string text(const char* member) const;     // cut to 4096 bytes
  std::int64_t number(const char* member) const;  // 0 too if negative or out of range
  bool flag(const char* member) const;
  Mode mode(const char* member) const;  // exclusive if it is none of the others

  // Reads the members that have the names of Person's fields.
  ProcessInfo person() const;

 private:
  // Behind a pointer, as the library costs each room that includes it five seconds to compile.
  const std::unique_ptr<const nlohmann::json> json_;
};

}  // namespace klock
