// SPDX-License-Identifier: MIT
#include "lease/name.hpp"

#include "util/text/pattern.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_longest_name = 200;

// Whether `code` is a control character, a separator, or one of the listed invisible characters. No stored
// name may contain these, not even a name that is stored as typed.
bool is_refused(char32_t code) {
  const bool hides = (code >= 0x200b && code <= 0x200f) || (code >= 0x202a && code <= 0x202e) ||
                     (code >= 0x2060 && code <= 0x206f) || code == 0xfeff;
  return is_control(code) || is_separator(code) || hides;
}

// Whether `key` has the form of klock's auxiliary keys. Keys such as "{x}:queue" and "a{x}:klock:queue"
// belong to other locks, or to a prefix (store/redis/schema/keys.hpp).
bool looks_auxiliary(std::string_view key) {
  const auto colon = key.rfind(':');
  if (colon == std::string_view::npos || hash_tag(key).empty()) return false;
  const std::string_view rest = key.substr(key.rfind('}') + 1);
  if (rest.starts_with(":klock:once:")) return true;
  if (key.starts_with('{') && (rest.starts_with(":once:") || rest.starts_with(":stats:"))) return true;
  const std::string_view part = key.substr(colon + 1);
  const std::string_view owner = key.substr(0, colon);
  for (const std::string_view known : {"holders", "waiters", "queue", "fence", "requests", "readers", "slots",
                                       "joined", "newest", "index", "events", "groups"})
    if (part == known) return (owner.starts_with('{') && owner.ends_with('}')) || owner.ends_with(":klock");
  return false;
}

Status check_exactly(std::string_view word, const std::string& subject) {
  if (word.empty()) return failure(ErrorKind::usage, subject + " is empty", "is a shell variable unset?");
  if (word.size() > k_longest_name) return failure(ErrorKind::usage, subject + " is longer than 200 bytes");
  // A batch checks the names of a million items, which are ASCII.
  if (std::ranges::all_of(word, [](char c) { return c > ' ' && c <= '~'; })) return {};
  for (std::string_view rest = word; !rest.empty();) {
    const CodePoint point = decode_utf8(rest);
    if (point.length == 0) return failure(ErrorKind::usage, subject + " is not valid UTF-8");
    if (is_refused(point.value))
      return failure(ErrorKind::usage, subject + " contains a space or a control character",
                     "use letters, digits and / . : - _ @ + =");
    rest.remove_prefix(point.length);
  }
  return {};
}

Status check_word(std::string_view word, const std::string& subject) {
  if (check_exactly(word, subject)) return {};
  return check_exactly(normal_word(word), subject);
}

// find_first_of() would call memchr(3) for each byte.
bool has_braces(std::string_view text) {
  return text.find('{') != text.npos || text.find('}') != text.npos;
}

Status check_key(std::string_view key, const std::string& subject = "a lock name") {
  if (key.empty()) return failure(ErrorKind::usage, "--key is empty");
  if (has_braces(key) && hash_tag(key).empty())
    return failure(ErrorKind::usage, "braces in " + subject + " must form a hash tag, as in job:{db1}");
  if (looks_auxiliary(key))
    return failure(ErrorKind::usage, "klock keeps its own records under such names", "choose another one");
  return {};
}

}  // namespace

std::string_view hash_tag(std::string_view key) {
  const auto open = key.find('{');
  if (open == std::string_view::npos) return {};
  const auto close = key.find('}', open + 1);
  if (close == std::string_view::npos) return {};
  return key.substr(open + 1, close - open - 1);
}

Status check_lock_name(std::string_view name) {
  return check_word(name, "the lock name");
}

Status check_once_key(std::string_view key) {
  return check_word(key, "the --once key");
}

std::string normal_word(std::string_view word) {
  std::string normal = normal_spelling(word);
  if (normal.empty()) normal = word;
  return normal;
}

Result<LockName> make_lock_name(const std::string& prefix, const std::string& name,
                                const std::optional<std::string>& key) {
  KLOCK_CHECK(check_lock_name(name));
  const std::string normal = normal_word(name);
  LockName lock{normal, key.value_or(prefix + normal)};
  if (normal != name) {
    lock.typed = name;
    if (!key && check_exactly(name, {}) && check_key(prefix + name)) lock.typed_key = prefix + name;
  }
  if (!lock.typed_key.empty() && !check_key(lock.key)) return LockName{name, lock.typed_key};
  const bool in_prefix = has_braces(prefix);
  KLOCK_CHECK(check_key(lock.key, key ? "--key" : in_prefix ? "the prefix" : "a lock name"));
  return lock;
}

std::optional<std::string> plain_name(const std::string& prefix, const std::string& key) {
  if (!key.starts_with(prefix) || !check_lock_name(key.substr(prefix.size()))) return std::nullopt;
  return key.substr(prefix.size());
}

bool matches(const std::string& name, const std::string& pattern) {
  if (pattern.empty() || pattern == name || matches_pattern(name, pattern)) return true;
  return matches_pattern(normal_spelling(name), normal_spelling(pattern));
}

bool has_wildcard(std::string_view text) {
  return text.find_first_of("*?[") != text.npos;
}

std::string literal_pattern(const std::string& name) {
  std::string pattern;
  for (const char letter : name) {
    if (std::string_view("*?[\\").find(letter) != std::string_view::npos) pattern += '\\';
    pattern += letter;
  }
  return pattern;
}

}  // namespace klock
