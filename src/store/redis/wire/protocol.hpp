// SPDX-License-Identifier: MIT
// The Redis protocol apart from any connection: encodes commands, and interprets error replies.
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

// The pauses between attempts at a server that may soon give a better answer.
inline Backoff store_pauses() {
  return {std::chrono::milliseconds(20), std::chrono::milliseconds(500)};
}

// The fault for a reply that does not have the form that its request calls for.
Unexpected<Fault> unexpected_reply();
// The error for a port that expects TLS when the URL has no TLS.
Error wants_tls(ErrorKind kind);
// The error for a URL that names a Sentinel as if it were a server with data.
Error sentinel_as_server();

// The hint for a command that the server does not know. Granting an ACL right would not help.
inline constexpr const char* k_missing_command_hint =
    "check rename-command in the server's configuration, or ask its provider; a proxy may block commands too";

// Translates an error reply into a fault. Where the message quotes the server, the quotation is shortened and
// leaves out anything that repeats what we sent.
Fault fault_of(std::string_view error_reply);
// Translates an error reply to AUTH into a fault. It never shows the server's text, which may repeat the
// password.
Fault login_fault_of(std::string_view error_reply);
// Whether the reply says that this user lacks a right (NOPERM), or that the command is unknown.
bool forbids(std::string_view error_reply);
// Whether the server does not know the command at all, whoever sends it.
bool is_unknown_command(std::string_view error_reply);
// Whether the fault comes from an error reply that klock does not know. Proxies and other implementations of
// Redis refuse commands in words of their own.
bool is_unknown_error(const Fault& fault);
// Whether the user lacks the right to the command itself, and not to one of its keys.
bool is_command_refused(const Fault& fault);
// Like forbids(error_reply), but true only if the reply names a command whose name starts with `command`
// (lower case).
bool forbids(std::string_view error_reply, std::string_view command);

// Encoded commands that are sent in one write.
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
