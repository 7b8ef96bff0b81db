// SPDX-License-Identifier: MIT
// What a Redis server reports about itself (INFO and CONFIG GET), and the doctor's findings on those facts.
#pragma once

#include "lease/diagnosis.hpp"
#include "util/clock.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// What a server reports about itself. Untrusted: names and values are cut to a sane length.
class ServerFacts {
 public:
  // Adds the "name:value" lines of the answer to INFO, and ignores all other lines.
  void add_info(std::string_view text);
  // Adds a setting from an answer to CONFIG GET.
  void add_setting(std::string_view name, std::string_view value);
  // Records that no ACL forbids `command` ("INFO" or "CONFIG"), so that more rights would not help. `works`
  // is false if the server answered with an error; the command then counts as renamed or disabled.
  void record_allowed(const std::string& command, bool works) { allowed_[command] = works; }
  // Whether `command` has turned out to be renamed or disabled.
  bool lacks(const std::string& command) const { return allowed_.contains(command) && !allowed_.at(command); }
  // The finding for a subject that cannot be judged, because `command` did not deliver its facts.
  Finding unknown(std::string subject, const std::string& command = "INFO") const;
  // "standalone", "cluster" or "sentinel".
  std::optional<std::string> mode() const { return info(info("server_mode") ? "server_mode" : "redis_mode"); }

  // These four return nullopt if the server has not reported the value to us. The last two also return
  // nullopt if the value is negative or no integer.
  std::optional<std::string> info(std::string_view name) const { return find(info_, name); }
  std::optional<std::string> setting(std::string_view name) const { return find(settings_, name); }
  std::optional<std::int64_t> info_number(std::string_view name) const { return number(info(name)); }
  std::optional<std::int64_t> setting_number(std::string_view name) const { return number(setting(name)); }

  static std::optional<std::int64_t> number(const std::optional<std::string>& text);

 private:
  using Values = std::map<std::string, std::string, std::less<>>;
  static std::optional<std::string> find(const Values& values, std::string_view name);

  Values info_;
  Values settings_;
  std::map<std::string, bool> allowed_;
};

// The finding for a subject that cannot be checked because the server does not have `command`.
Finding without_command(std::string subject, const std::string& command);

// The settings that the doctor looks at, for CONFIG GET.
std::vector<std::string_view> wanted_settings();

// Returns one finding each for server, persistence, eviction, memory, role, replication, min-replicas and
// restart, but for a replica none for replication and min-replicas. The "server" finding has the server's
// run_id. Does no I/O.
std::vector<Finding> judge_server(const ServerFacts& facts, Duration ttl);

}  // namespace klock::redis
