// SPDX-License-Identifier: MIT
#pragma once

#include "net/fault.hpp"
#include "store/redis/wire/reply.hpp"
#include "util/backoff.hpp"
#include "util/result.hpp"

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// Between attempts at a server that may answer better soon.
inline Backoff store_pauses() {
  return {std::chrono::milliseconds(20), std::chrono::milliseconds(500)};
}

// The port is a TLS port, and the URL has no TLS.
Error wants_tls(ErrorKind kind);
// The URL names a Sentinel as if it were a server with data.
Error sentinel_as_server();

// What to do about a command that the server does not know. No ACL right helps there.
inline constexpr const char* k_missing_command_hint =
    "check rename-command in the server's configuration, or ask its provider; a proxy may block commands too";

// The meaning of an error reply. The text shown is the server's, cut, without anything that repeats what we
// sent.
Fault fault_of(std::string_view error_reply);
// The same for the answer to AUTH: never shows the server's text, which may repeat the password.
Fault login_fault_of(std::string_view error_reply);
// Whether the server says that this user may not do that, or that it cannot.
bool forbids(std::string_view error_reply);
// Whether the server does not know the command at all, whoever sends it.
bool is_unknown_command(std::string_view error_reply);
// Whether it is none of the errors that Redis has: other servers and proxies refuse in words of their own.
bool is_unknown_error(const Fault& fault);
// Whether the command itself was refused, not one of its keys.
bool is_of_command(const Fault& fault);
// Like forbids(), but only for a command whose name starts with `command` (lower case).
bool forbids(std::string_view error_reply, std::string_view command);

// Commands to be written at once.
class Pipeline {
 public:
  void add(std::initializer_list<std::string_view> words) { append(words.begin(), words.size()); }
  void add(const std::vector<std::string_view>& words) { append(words.data(), words.size()); }
  void add(const Pipeline& others) {
    bytes_ += others.bytes_;
    count_ += others.count_;
  }
  const std::string& bytes() const { return bytes_; }
  std::size_t count() const { return count_; }

 private:
  void append(const std::string_view* words, std::size_t count);
  std::string bytes_;
  std::size_t count_ = 0;
};

}  // namespace klock::redis
