// SPDX-License-Identifier: MIT
#include "jobs/mark_keys.hpp"

#include "lease/lock_state.hpp"
#include "util/text/unicode.hpp"

namespace klock {
namespace {

constexpr std::string_view k_start_word = " started ";
// Unlike a space, it survives a shell's loop over the keys of a store.
constexpr char k_key_separator = '\x1f';
constexpr std::size_t k_longest_stored_word = 700;

}  // namespace

std::string key_of_start(const std::string& key) {
  return std::string(k_start_word) + key;
}

std::string key_of_preview(const std::string& key) {
  return key + k_key_separator + "echo";
}

std::string key_of_witness(const std::string& key, const std::string& id) {
  return key + k_key_separator + "witness" + (id.empty() ? "" : '.' + id);
}

std::string key_of_waiver(const std::string& key) {
  return key + k_key_separator + "waiver";
}

MarkKey parse_mark_key(std::string_view stored) {
  using enum MarkKind;
  if (stored == k_pause_key) return {pause};
  const bool is_start = stored.starts_with(k_start_word);
  if (is_start) stored.remove_prefix(k_start_word.size());
  const std::string key(stored.substr(0, stored.find(k_key_separator)));
  if (!is_stored_word(key)) return {other};
  if (key == stored) return {is_start ? start : work, key};
  if (stored == key_of_preview(key)) return {preview, key};
  return {stored.starts_with(key_of_witness(key)) ? witness
          : stored == key_of_waiver(key)          ? waiver
                                                  : other,
          key};
}

bool is_stored_word(std::string_view text) {
  if (text.empty() || text.size() > k_longest_stored_word) return false;
  for (CodePoint point; !text.empty(); text.remove_prefix(point.length)) {
    point = decode_utf8(text);
    if (point.length == 0 || point.value == ' ' || is_control(point.value)) return false;
  }
  return true;
}

}  // namespace klock
