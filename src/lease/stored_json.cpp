// SPDX-License-Identifier: MIT
#include "lease/stored_json.hpp"

#include "util/fatal.hpp"
#include "util/text/unicode.hpp"

#define JSON_THROW_USER(fault) klock::fail_fatally((fault).what())
#include <nlohmann/json.hpp>

#include <utility>

namespace klock {
namespace {

constexpr std::size_t k_longest_text = 4096;

// Most records of a lock are empty, and the parser is slow to reject an empty text.
nlohmann::json parsed(std::string_view text) {
  return text.empty() ? nlohmann::json() : nlohmann::json::parse(text, nullptr, false);
}

}  // namespace

StoredJson::StoredJson(std::string_view text) : json_(std::make_unique<nlohmann::json>(parsed(text))) {}

StoredJson::~StoredJson() = default;

bool StoredJson::is_object() const {
  return json_->is_object();
}

bool StoredJson::has(const char* member) const {
  return json_->contains(member);
}

std::string StoredJson::text(const char* member) const {
  const auto found = json_->find(member);
  if (found == json_->end() || !found->is_string()) return {};
  return std::string(first_bytes(found->get_ref<const std::string&>(), k_longest_text));
}

std::int64_t StoredJson::number(const char* member) const {
  const auto found = json_->find(member);
  if (found == json_->end() || !found->is_number_unsigned()) return 0;
  const auto value = found->get<std::uint64_t>();
  return std::in_range<std::int64_t>(value) ? static_cast<std::int64_t>(value) : 0;
}

bool StoredJson::flag(const char* member) const {
  const auto found = json_->find(member);
  return found != json_->end() && found->is_boolean() && found->get<bool>();
}

Mode StoredJson::mode(const char* member) const {
  const std::string name = text(member);
  for (const Mode mode : {Mode::shared, Mode::slots})
    if (name == mode_name(mode)) return mode;
  return Mode::exclusive;
}

ProcessInfo StoredJson::person() const {
  const std::int64_t pid = number("pid");
  return {text("user"),       text("host"),    std::in_range<pid_t>(pid) ? static_cast<pid_t>(pid) : 0,
          text("program"),    text("message"), text("origin"),
          text("command"),    text("group"),   flag("has_result"),
          flag("replaceable")};
}

}  // namespace klock
