// SPDX-License-Identifier: MIT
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
  // Of a name that was not typed in its normal spelling; else both are empty.
  std::string typed = {};
  std::string old_key = {};  // where a klock that takes names as typed has it; empty: nowhere else

  // For messages and KLOCK_NAME.
  const std::string& as_typed() const { return typed.empty() ? name : typed; }
};

// 1-200 bytes of valid UTF-8 without control characters and spaces, as typed or in its normal spelling.
// Errors: usage, with the reason.
Status check_lock_name(std::string_view name);

// Likewise for the key of once-only work (Once).
Status check_once_key(std::string_view key);

// How a checked name, group or key of once-only work is stored: in its normal_spelling(), which may have 600
// bytes; as it is if nothing of it can be seen.
std::string normal_word(std::string_view word);

// Checks `name` and makes the key: names that look the same get the same one, while `prefix` and `key` are
// exact. A name that will do as typed but not in its normal spelling stays as typed. Braces are refused
// unless they form a Cluster hash tag, as they would part a lock from its queue. Errors: usage.
Result<LockName> make_lock_name(const std::string& prefix, const std::string& name,
                                const std::optional<std::string>& key);

// The name that leads to `key` without --key; nullopt: there is none.
std::optional<std::string> plain_name(const std::string& prefix, const std::string& key);

// The part of `key` that Redis Cluster hashes (between the first { and the next }); empty: the whole key.
// Source: the Redis Cluster specification, "Hash tags".
std::string_view hash_tag(std::string_view key);

}  // namespace klock
