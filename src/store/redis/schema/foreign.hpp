// SPDX-License-Identifier: MIT
// Recognises other programs' locks by the content of the key. No lock names its program, so this is a guess
// from the formats that common clients write.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

struct ForeignKey {
  std::string_view key;
  std::string_view type;                       // as TYPE says
  std::string_view value;                      // if the key is a string: its value, or the start of it
  std::int64_t size = -1;                      // bytes of a string, or items of another type; -1: unknown
  std::vector<std::string_view> members = {};  // some fields of a hash, or members of a sorted set
};

// Describes the key's content for people, such as `string "abc"` or `hash with 1 field "x:7"`. The text is
// not escaped yet. A value that may be a klock token is shortened, to keep it secret.
std::string describe_foreign(const ForeignKey& seen);

// Names the programs that write such a lock, for example "redsync". Returns "" if none is known.
std::string probable_client(const ForeignKey& seen);

// The message by which another program's release wakes that program's waiters.
struct Signal {
  std::string channel;  // the channel on which `message` is published
  std::string message;
};
std::optional<Signal> signal_of(std::string_view key, std::string_view client);
// The key of the list through which python-redis-lock wakes its waiters. The lock's value is not checked:
// that program's users may choose any value, so the value cannot rule the program out. nullopt: `key` does
// not begin with "lock:", as that program's keys do.
std::optional<std::string> signal_list_of(std::string_view key);

}  // namespace klock::redis
