// SPDX-License-Identifier: MIT
// Lock names: which are valid, how their spelling is normalised, and which key a name has in the store.
#pragma once

#include "util/result.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// A lock as people call it (`name`) and as the store knows it (`key`): prefix + name, or what --key says.
struct LockName {
  std::string name;
  std::string key;
  // `typed` and `typed_key` are empty unless the user typed the name differently from its normal spelling.
  std::string typed = {};
  std::string typed_key = {};  // the prefix and `typed`, under which a mark may be stored

  std::string file = {};  // when inspecting a lock of `klock flock`: the real path of the locked file

  // For messages and KLOCK_NAME.
  const std::string& as_typed() const { return typed.empty() ? name : typed; }
};

// Checks that `name`, as typed or in its normal spelling, is 1-200 bytes of valid UTF-8 without control
// characters and spaces. Errors: usage, with the reason.
Status check_lock_name(std::string_view name);

// Checks the key of --once by the same rules as check_lock_name().
Status check_once_key(std::string_view key);

// The stored form of a checked name, group or key of once-only work: its normal_spelling(), up to 600 bytes.
// A word of only invisible characters stays unchanged.
std::string normal_word(std::string_view word);

// Checks `name` and makes its key. Names that look the same get the same key, but `prefix` and `key` are used
// byte for byte. A name that is valid as typed but not in its normal spelling stays as typed. Braces are
// refused unless they form a Cluster hash tag, as they would separate a lock from its queue. Errors: usage.
Result<LockName> make_lock_name(const std::string& prefix, const std::string& name,
                                const std::optional<std::string>& key);

// Returns `key` without `prefix`. Returns nullopt if `key` lacks the prefix, or the rest is no valid name.
std::optional<std::string> plain_name(const std::string& prefix, const std::string& key);

// The part of `key` that Redis Cluster hashes (between the first { and the next }); empty: the whole key.
// Source: the Redis Cluster specification, "Hash tags".
std::string_view hash_tag(std::string_view key);

// Whether `name` matches the shell pattern (fnmatch(3); empty: any name). Name and pattern are compared as
// given, and then both in their normal spelling.
bool matches(const std::string& name, const std::string& pattern);

// Whether `text` has a character that is special in such a pattern: *, ? or [.
bool has_wildcard(std::string_view text);

// The pattern that matches only `name`.
std::string literal_pattern(const std::string& name);

}  // namespace klock
