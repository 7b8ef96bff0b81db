// SPDX-License-Identifier: MIT
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// Recognises other programs' locks by the content of the key. No lock names its program, so this is a guess
// from the formats that common clients write.

struct ForeignKey {
  std::string_view key;
  std::string_view type;                       // as TYPE says
  std::string_view value;                      // of a string, or how it begins
  std::int64_t size = -1;                      // of what the key holds; -1: unknown
  std::vector<std::string_view> members = {};  // some fields of a hash, or members of a sorted set
};

// "string "abc"", "hash with 1 field "x:7"": for people, not escaped yet. A value that may be a klock token
// is shortened, to keep it secret.
std::string describe_foreign(const ForeignKey& seen);

// The programs that write such locks: "redsync", "redis-py or klock without its details". "": none known.
std::string probable_client(const ForeignKey& seen);

// How a release of that program wakes those who wait for the lock.
struct Signal {
  std::string channel;  // to PUBLISH to
  std::string message;
};
std::optional<Signal> signal_of(std::string_view key, std::string_view client);
// python-redis-lock's signal list. It is found by the key alone, because that program lets users choose the
// value. nullopt: not its kind of key.
std::optional<std::string> signal_list_of(std::string_view key);

}  // namespace klock::redis
