// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"

#include <nlohmann/json_fwd.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace klock {

// Reads what stores keep as JSON; util/json_text.hpp writes it. Others wrote it, so reading never fails: "",
// 0 or false stands for what is missing or has the wrong shape, also when the text is no object at all.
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

  // From the members that are called as those of Person are.
  Person person() const;

 private:
  // Behind a pointer, as the library costs each room that includes it five seconds to compile.
  const std::unique_ptr<const nlohmann::json> json_;
};

}  // namespace klock
