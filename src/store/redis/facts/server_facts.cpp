// SPDX-License-Identifier: MIT
#include "store/redis/facts/server_facts.hpp"

#include "config/values/duration.hpp"
#include "store/redis/facts/remedy.hpp"
#include "store/redis/wire/protocol.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

namespace klock::redis {
namespace {

constexpr std::size_t k_longest_name = 64;
constexpr std::size_t k_longest_fact = 200;
constexpr std::int64_t k_least_major = 5;
constexpr int k_full_percent = 90;
// Replicas report once a second, and their lag is given in whole seconds, so a smaller lag means nothing.
constexpr Duration k_least_lag = std::chrono::seconds(2);
constexpr std::int64_t k_default_max_lag = 10;  // seconds
constexpr int k_most_replicas = 100;            // further replicas are not examined

using Number = std::optional<std::int64_t>;
using Text = std::optional<std::string>;

std::string with_unit(std::int64_t count, const std::string& unit) {
  return std::to_string(count) + " " + unit + (count == 1 ? "" : "s");
}

std::string human_bytes(std::int64_t bytes) {
  constexpr double k_mebi = 1024.0 * 1024.0;
  char text[32];
  const double mebi = static_cast<double>(bytes) / k_mebi;
  std::snprintf(text, sizeof text, mebi < 1024 ? "%.1f MiB" : "%.1f GiB", mebi < 1024 ? mebi : mebi / 1024);
  return text;
}

std::string rough_duration(std::int64_t total_s) {
  if (total_s >= 172'800) return with_unit(total_s / 86'400, "day");
  if (total_s >= 7'200) return with_unit(total_s / 3'600, "hour");
  return with_unit(total_s, "second");
}

Finding judge_version(const ServerFacts& facts) {
  const Text valkey = facts.info("valkey_version");
  const Text version = valkey ? valkey : facts.info("redis_version");
  if (!version) return facts.unknown("server");
  std::string what = (valkey ? "Valkey " : "Redis ") + *version;
  const Number major = ServerFacts::number(version->substr(0, version->find('.')));
  if (!valkey && major && *major < k_least_major)
    return {Severity::danger, "server", what + ": klock needs 5.0 or later", "upgrade the server"};
  if (const Text mode = facts.mode()) what += ", " + *mode;
  if (const Number up = facts.info_number("uptime_in_seconds")) what += ", up " + rough_duration(*up);
  return {Severity::ok, "server", what, {}, facts.info("run_id").value_or("")};
}

bool has_append_only_file(const ServerFacts& facts) {
  return facts.info("aof_enabled") == "1" || facts.setting("appendonly") == "yes";
}

// Whether the server syncs every write to disk, so that every acknowledged lock survives a crash.
bool syncs_always(const ServerFacts& facts) {
  return has_append_only_file(facts) && facts.setting("appendfsync") == "always";
}

Finding judge_append_only_file(const ServerFacts& facts) {
  const std::string sync = facts.setting("appendfsync").value_or("");
  std::string what = "append-only file";
  const bool is_unwritten = facts.info("aof_rewrite_in_progress") == "1" ||
                            facts.info("aof_rewrite_scheduled") == "1" ||
                            facts.info("aof_last_bgrewrite_status") == "err";
  if (is_unwritten && facts.info_number("aof_base_size") == 0)
    return {Severity::warning, "persistence",
            "the first " + what + " is not complete: a restart with appendonly yes would empty the server",
            std::string(k_await_rewrite) + "; the server's log tells of a failure"};
  if (sync == "no")
    return {Severity::warning, "persistence",
            what +
                ", synced only when the kernel decides to: a crash of its host may lose the last half minute "
                "of locks",
            change_config(facts, {{"appendfsync", "everysec"}})};
  if (sync == "always") what += ", synced with every write";
  if (sync == "everysec")
    what += ", synced every second: a crash of its host may lose the last second of locks";
  return {Severity::ok, "persistence", what};
}

// The finding for a server that fails to write to its disk. nullopt: no such write has failed.
std::optional<Finding> judge_failed_writes(const ServerFacts& facts) {
  const char* remedy = "look at its log and its disk";
  if (facts.info("aof_last_write_status") == "err")
    return Finding{Severity::danger, "persistence",
                   "writing the append-only file has failed: the server refuses to write (MISCONF)", remedy};
  if (facts.info("rdb_last_bgsave_status") != "err") return std::nullopt;
  const bool refuses = facts.setting("stop-writes-on-bgsave-error") != "no" && facts.setting("save") != "";
  return Finding{refuses ? Severity::danger : Severity::warning, "persistence",
                 std::string("the last snapshot has failed") +
                     (refuses ? ": the server refuses to write (MISCONF)" : ""),
                 remedy};
}

Finding judge_persistence(const ServerFacts& facts) {
  if (auto failed = judge_failed_writes(facts)) return *std::move(failed);
  if (has_append_only_file(facts)) return judge_append_only_file(facts);
  if (!facts.info("aof_enabled") && !facts.setting("appendonly")) return facts.unknown("persistence");
  std::vector<ConfigChange> changes{{"appendonly", "yes"}};
  if (facts.setting("appendfsync") == "no") changes.push_back({"appendfsync", "everysec"});
  const std::string remedy = change_config(facts, changes);
  const Text save = facts.setting("save");
  if (save && !save->empty())
    return {Severity::warning, "persistence",
            "snapshots only: a crash loses the locks, marks, pauses and expectations since the last snapshot",
            remedy};
  return {Severity::warning, "persistence",
          std::string(save ? "none" : "no append-only file") +
              ": a restart may lose held locks, marks, pauses and expectations",
          remedy};
}

Number most_memory(const ServerFacts& facts) {
  const Number told = facts.info_number("maxmemory");
  return told ? told : facts.setting_number("maxmemory");
}

// Whether more than k_full_percent of `limit` is used; false without a limit. Divides first: the server's
// numbers are untrusted, and a product could overflow.
bool is_full(std::int64_t used, std::int64_t limit) {
  return limit > 0 && used > limit / 100 * k_full_percent;
}

// The remedy for a server that evicts keys. noeviction is not always safe to recommend: with it a full server
// refuses the writes of all its clients, and a cache is meant to be full.
std::string stop_eviction(const ServerFacts& facts) {
  std::string change = change_config(facts, {{"maxmemory-policy", "noeviction"}});
  if (most_memory(facts) == 0) return change;
  const std::string move = "move the locks to a server of their own, see klock-redis(7)";
  const bool is_cache = facts.info_number("evicted_keys").value_or(0) > 0 ||
                        is_full(facts.info_number("used_memory").value_or(0), most_memory(facts).value_or(0));
  if (is_cache) return move + "; with noeviction this server would refuse the writes of all its clients";
  return move + "; or, if no client relies on eviction (a full server then refuses writes), " + change;
}

Finding judge_eviction(const ServerFacts& facts) {
  const Text told = facts.info("maxmemory_policy");
  const Text policy = told ? told : facts.setting("maxmemory-policy");
  if (!policy) return facts.unknown("eviction");
  if (*policy == "noeviction") return {Severity::ok, "eviction", *policy};
  const std::string remedy = stop_eviction(facts);
  if (most_memory(facts) == 0)
    return {Severity::warning, "eviction",
            *policy +
                ": harmless only while maxmemory is 0; otherwise held locks and marks are evicted when "
                "memory is full",
            remedy};
  std::string what = *policy +
                     ": when memory is full, held locks are evicted and a second client can take them; marks "
                     "are evicted too, and their work runs again";
  if (const Number evicted = facts.info_number("evicted_keys"); evicted && *evicted > 0)
    what +=
        " (" + with_unit(*evicted, "key") + " evicted so far, so klock takes no lock without allow-eviction)";
  return {Severity::danger, "eviction", what, remedy};
}

Finding judge_memory(const ServerFacts& facts) {
  const Number used = facts.info_number("used_memory");
  const Number most = most_memory(facts);
  if (!used || !most) return facts.unknown("memory");
  const Number system = facts.info_number("total_system_memory");
  const std::int64_t limit = *most > 0 ? *most : system.value_or(0);
  std::string what = human_bytes(*used);
  if (limit > 0) what += " of " + human_bytes(limit);
  what += *most > 0 ? " (maxmemory)" : ", maxmemory not set";
  if (!is_full(*used, limit)) return {Severity::ok, "memory", what};
  // Suggest a maxmemory of 1.5 times the present use, but only if that fits into half of the host's memory: a
  // snapshot may need as much memory again as the data.
  const std::int64_t wanted_mib = (*used >> 20) * 3 / 2 + 2;
  const bool fits = *most > 0 && wanted_mib <= (system.value_or(0) >> 20) / 2;
  return {Severity::warning, "memory", what + ": a full server refuses new locks and marks",
          fits ? "if its host or container has the memory, " +
                     change_config(facts, {{"maxmemory", std::to_string(wanted_mib) + "mb"}})
               : "give its host more memory, or have its clients store less"};
}

Finding judge_role(const ServerFacts& facts) {
  const Text role = facts.info("role");
  if (!role) return facts.unknown("role");
  if (*role == "master") return {Severity::ok, "role", *role};
  std::string what = "replica of " + facts.info("master_host").value_or("?") + " port " +
                     facts.info("master_port").value_or("?");
  if (facts.info("master_link_status") == "down") what += ", with the link to it down";
  return {Severity::danger, "role", what + ": locks can be taken only on the master",
          "use the master's address (--url)"};
}

// Returns the value of `name` in a line such as "ip=10.0.0.2,port=6379,state=online,offset=1,lag=0".
std::string field(std::string_view line, std::string_view name) {
  while (!line.empty()) {
    const std::string_view part = line.substr(0, line.find(','));
    if (part.starts_with(name) && part.substr(name.size()).starts_with('='))
      return std::string(part.substr(name.size() + 1));
    line.remove_prefix(std::min(part.size() + 1, line.size()));
  }
  return {};
}

// Says what is wrong with a replica, given its line of INFO. Returns "" if the replica keeps up.
std::string trouble_of(const std::string& replica, Duration ttl) {
  const std::string name = field(replica, "ip") + " port " + field(replica, "port");
  const std::string state = field(replica, "state");
  if (state != "online") return name + " is not online but '" + state + "'";
  const Number lag = ServerFacts::number(field(replica, "lag"));
  const std::int64_t most =
      std::chrono::duration_cast<std::chrono::seconds>(std::max(ttl / 3, k_least_lag)).count();
  return lag && *lag > most ? name + " was last heard of " + with_unit(*lag, "second") + " ago"
                            : std::string();
}

Finding judge_replication(const ServerFacts& facts, Duration ttl) {
  const Number count = facts.info_number("connected_slaves");
  if (!count) return facts.unknown("replication");
  std::string what = *count == 0 ? "no replicas" : with_unit(*count, "replica");
  std::string troubles;
  for (int i = 0; i < std::min<std::int64_t>(*count, k_most_replicas); ++i) {
    const Text replica = facts.info("slave" + std::to_string(i));
    const std::string trouble = replica ? trouble_of(*replica, ttl) : std::string();
    if (!trouble.empty()) troubles += ": " + trouble;
  }
  if (troubles.empty()) return {Severity::ok, "replication", what};
  return {Severity::warning, "replication", what + troubles + ": a failover to it would lose held locks",
          "look at the replica, its network and its load"};
}

// Before Redis 6.2.7 a script ignores min-replicas-to-write. Valkey needs no test of its own, as it reports a
// redis_version of 7.2.
bool scripts_ignore_min_replicas(const ServerFacts& facts) {
  const std::string text = facts.info("redis_version").value_or("");
  std::string_view rest = text;
  std::array<int, 3> version{};
  for (int& part : version) {
    const std::string_view digits = rest.substr(0, rest.find('.'));
    part = leading_number<int>(digits);
    rest.remove_prefix(std::min(digits.size() + 1, rest.size()));
  }
  return version[0] > 0 && version < std::array{6, 2, 7};
}

// How many replicas would count for min-replicas-to-write now, with the default min-replicas-max-lag.
std::int64_t good_replicas(const ServerFacts& facts) {
  std::int64_t good = 0;
  for (int i = 0; i < k_most_replicas; ++i) {
    const std::string replica = facts.info("slave" + std::to_string(i)).value_or("");
    const Number lag = ServerFacts::number(field(replica, "lag"));
    if (field(replica, "state") == "online" && lag && *lag <= k_default_max_lag) ++good;
  }
  return good;
}

// The remedy that turns on min-replicas-to-write. It asks for one replica more than the setting requires,
// because a failover makes one replica the master.
Hint require_replicas(const ServerFacts& facts, std::int64_t least) {
  const std::int64_t wanted = std::clamp<std::int64_t>(least, 1, k_most_replicas);
  if (good_replicas(facts) <= wanted)
    return Hint("add replicas until " + std::to_string(wanted + 1))
        .append({" are in sync, and run ", "doctor",
                 " again; with fewer, the setting would stop all writes when one server fails"});
  std::vector<ConfigChange> changes;
  if (facts.setting_number("min-replicas-max-lag") == 0)
    changes.push_back({"min-replicas-max-lag", std::to_string(k_default_max_lag)});
  if (least == 0) changes.push_back({"min-replicas-to-write", "1"});
  return "if a replica may become the master, and writes may stop while no replica is in sync, " +
         change_config(facts, changes);
}

Finding judge_min_replicas(const ServerFacts& facts) {
  const Number count = facts.info_number("connected_slaves");
  const Number least = facts.setting_number("min-replicas-to-write");
  if (!least || !count) return facts.unknown("min-replicas", least ? "INFO" : "CONFIG");
  const std::string what = "min-replicas-to-write " + std::to_string(*least);
  if (*least > 0 && facts.setting_number("min-replicas-max-lag") == 0)
    return {Severity::warning, "min-replicas", what + ", which min-replicas-max-lag 0 turns off",
            require_replicas(facts, *least)};
  if (*least == 0 && facts.mode() == "cluster")
    return {Severity::ok, "min-replicas",
            what + ": a master that is cut off stops after cluster-node-timeout"};
  // A replica that lags does not count for min-replicas-to-write.
  const bool too_few = *least > facts.info_number("min_slaves_good_slaves").value_or(*count);
  if ((*least > 0 || *count > 0) && scripts_ignore_min_replicas(facts))
    return {too_few ? Severity::danger : Severity::warning, "min-replicas",
            what + (too_few ? ", and there are fewer" : "") +
                ": before Redis 6.2.7 it does not apply to scripts, so a master that is cut off may go on "
                "giving locks to other programs; klock takes none there",
            FixedHint{"upgrade the server to 6.2.7 or later, and run ", "doctor", " again"}};
  if (too_few)
    return {Severity::danger, "min-replicas", what + ", and there are fewer: the server refuses to write",
            "bring the replicas back"};
  if (*least > 0 || *count == 0) return {Severity::ok, "min-replicas", what};
  return {Severity::warning, "min-replicas",
          what +
              ": a master that is cut off from its replicas keeps granting locks, and the next master grants "
              "them "
              "again",
          require_replicas(facts, *least)};
}

Finding judge_restart(const ServerFacts& facts, Duration ttl) {
  const Number up = facts.info_number("uptime_in_seconds");
  if (!up) return facts.unknown("restart");
  const std::string since = "up for " + rough_duration(*up);
  const bool long_ago = *up >= std::chrono::ceil<std::chrono::seconds>(ttl).count();
  if (long_ago) return {Severity::ok, "restart", since + ", longer than a lease of " + format_duration(ttl)};
  if (syncs_always(facts))
    return {Severity::ok, "restart", since + ", and no lock was lost (appendfsync always)"};
  return {Severity::warning, "restart",
          since + ", less than a lease of " + format_duration(ttl) +
              ": earlier locks may be lost while their commands still run",
          "wait for one lease before you rely on the locks"};
}

}  // namespace

void ServerFacts::add_info(std::string_view text) {
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const auto colon = line.find(':');
    if (colon == std::string_view::npos || colon > k_longest_name || line.starts_with('#')) continue;
    std::string_view value = line.substr(colon + 1);
    if (value.ends_with('\r')) value.remove_suffix(1);
    info_.insert_or_assign(std::string(line.substr(0, colon)), value.substr(0, k_longest_fact));
  }
}

void ServerFacts::add_setting(std::string_view name, std::string_view value) {
  settings_.insert_or_assign(std::string(name.substr(0, k_longest_name)), value.substr(0, k_longest_fact));
}

Finding ServerFacts::unknown(std::string subject, const std::string& command) const {
  const auto allowed = allowed_.find(command);
  if (allowed == allowed_.end()) {
    Hint remedy;
    if (command != "INFO")
      remedy = FixedHint{"run ", "doctor",
                         " as an administrator; or, if this user may know the server's passwords, "};
    remedy.text += grant(command == "INFO" ? "+info" : "+info +config|get");
    return {Severity::unknown, std::move(subject), "this user may not read it", std::move(remedy)};
  }
  if (!allowed->second) return without_command(std::move(subject), command);
  return {Severity::unknown, std::move(subject),
          "the server's answer to " + command + " does not include it"};
}

Finding without_command(std::string subject, const std::string& command) {
  return {Severity::unknown, std::move(subject),
          "the server does not know " + command + " (renamed or disabled)", k_missing_command_hint};
}

std::optional<std::string> ServerFacts::find(const Values& values, std::string_view name) {
  const auto found = values.find(name);
  return found == values.end() ? std::nullopt : std::optional(found->second);
}

std::optional<std::int64_t> ServerFacts::number(const std::optional<std::string>& text) {
  if (!text) return std::nullopt;
  const auto value = to_number<std::int64_t>(*text);
  if (!value || *value < 0) return std::nullopt;
  return value;
}

std::vector<std::string_view> wanted_settings() {
  return {"appendonly",
          "appendfsync",
          "save",
          "stop-writes-on-bgsave-error",
          "maxmemory",
          "maxmemory-policy",
          "min-replicas-to-write",
          "min-replicas-max-lag",
          "cluster-node-timeout"};
}

std::vector<Finding> judge_server(const ServerFacts& facts, Duration ttl) {
  std::vector<Finding> findings{judge_version(facts), judge_persistence(facts), judge_eviction(facts),
                                judge_memory(facts), judge_role(facts)};
  // Skip these checks on a replica (judge_role() gave danger): its own replicas do not matter.
  if (findings.back().severity != Severity::danger) {
    findings.push_back(judge_replication(facts, ttl));
    findings.push_back(judge_min_replicas(facts));
  }
  findings.push_back(judge_restart(facts, ttl));
  return findings;
}

}  // namespace klock::redis
