// SPDX-License-Identifier: MIT
#include "store/redis/doctor/doctor.hpp"

#include "config/values/duration.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/client/cluster.hpp"
#include "store/redis/client/sentinel.hpp"
#include "store/redis/doctor/masters.hpp"
#include "store/redis/doctor/permissions.hpp"
#include "store/redis/facts/failover.hpp"
#include "store/redis/facts/remedy.hpp"
#include "store/redis/facts/server_facts.hpp"
#include "store/redis/schema/keys.hpp"
#include "util/random.hpp"

#include <algorithm>
#include <cstdio>
#include <iterator>

namespace klock::redis {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::size_t k_samples = 100;
constexpr Duration k_longest_sampling = seconds(1);
constexpr Duration k_clock_tolerance = seconds(1);
constexpr Duration k_tick = milliseconds(1);  // both wall clocks are read in whole milliseconds

std::string fraction(Duration value, Duration unit, const char* name) {
  char text[40];
  std::snprintf(text, sizeof text, "%.1f %s",
                static_cast<double>(value.count()) / static_cast<double>(unit.count()), name);
  return text;
}

// The `percent`th percentile of the sorted samples, by the nearest rank.
Duration percentile(const std::vector<Duration>& sorted, std::size_t percent) {
  const std::size_t rank = (sorted.size() * percent + 99) / 100;
  return sorted[rank == 0 ? 0 : rank - 1];
}

Io<ServerFacts> ask_facts(Client& client, Instant deadline, Interrupt interrupt) {
  Pipeline out;
  out.add({"INFO"});
  for (const std::string_view name : wanted_settings()) out.add({"CONFIG", "GET", name});
  KLOCK_TRY(replies, client.commands(out, deadline, interrupt));
  ServerFacts facts;
  facts.add_info(replies[0].is_error() ? std::string_view() : replies[0].text);
  const auto record_answer = [&](const char* command, const Reply& answer) {
    if (!answer.text.starts_with("NOPERM")) facts.record_allowed(command, !answer.is_error());
  };
  record_answer("INFO", replies[0]);
  record_answer("CONFIG", replies[1]);
  std::size_t at = 1;
  for (const std::string_view name : wanted_settings()) {
    const Reply& reply = replies[at++];
    if (reply.items.size() == 2) facts.add_setting(name, reply.text_at(1));
  }
  return facts;
}

// Measures round trips. It sends TIME, which also gives the server's clock. A refused TIME still measures a
// round trip.
Io<Contact> sample(Client& client, Instant deadline, Interrupt interrupt) {
  Contact contact;
  Pipeline out;
  out.add({"TIME"});
  Instant now = BootClock::now();
  const Instant end = std::min(now + k_longest_sampling, now + (deadline - now) / 2);
  do {
    const milliseconds wall(wall_ms());
    const Instant sent = BootClock::now();
    KLOCK_TRY(replies, client.commands(out, deadline, interrupt));
    now = BootClock::now();
    const Duration took = now - sent;
    const Reply& time = replies[0];
    contact.knows_time = !is_unknown_command(time.text);
    if (time.items.size() == 2 && (!contact.clock || took / 2 + k_tick < contact.clock->uncertainty)) {
      // An absurd number of seconds must not overflow.
      const seconds theirs(std::clamp<std::int64_t>(time.number_at(0), 0, 4'000'000'000));
      const milliseconds rest(std::clamp<std::int64_t>(time.number_at(1) / 1000, 0, 999));
      contact.clock = Contact::Clock{theirs + rest - (wall + took / 2), took / 2 + k_tick};
    }
    contact.round_trips.push_back(took);
  } while (contact.round_trips.size() < k_samples && now < end);
  return contact;
}

// Sends the ACL probes and judges the answers. The probes of the index, the log and the statistics get a
// client of their own, as those keys may be on another server than the lock's keys.
Io<std::vector<Finding>> try_permissions(const Topology& topology, const std::string& prefix,
                                         Instant deadline, Interrupt interrupt) {
  // The name is random, so that the probes touch no real lock.
  const auto random = random_hex128();
  if (!random) return Unexpected<Fault>(Fault{Cause::final, random.error()});
  const std::string name = "doctor-" + *random;
  const std::vector<AclProbe> all = trials(prefix, name);
  const bool in_cluster = std::holds_alternative<ClusterUrl>(topology);
  std::vector<AclProbe> tried;
  std::vector<Reply> answers;
  for (const bool common : {false, true}) {
    Pipeline out;
    for (const AclProbe& trial : all) {
      if (trial.on_common_key != common || (in_cluster && trial.need == Need::one_shard)) continue;
      out.add(std::vector<std::string_view>(trial.words.begin(), trial.words.end()));
      tried.push_back(trial);
    }
    Client client(topology, common ? index_key(prefix) : LockKeys(prefix + name, prefix).key);
    KLOCK_TRY(replies, client.commands(out, deadline, interrupt));
    std::move(replies.begin(), replies.end(), std::back_inserter(answers));
  }
  return judge_permissions(tried, answers);
}

// Examines one server. `in_cluster` means that the URL is that of a Cluster. If the server turns out to be a
// Sentinel, that is the only finding.
Io<std::vector<Finding>> examine_server(const Topology& topology, bool in_cluster, Duration ttl,
                                        Instant deadline, Interrupt interrupt) {
  Client client(topology, "");
  KLOCK_TRY(facts, ask_facts(client, deadline, interrupt));
  if (facts.mode() == "sentinel") {
    const Error error = sentinel_as_server();
    return std::vector<Finding>{{Severity::danger, "server", error.what, error.hint}};
  }
  KLOCK_TRY(contact, sample(client, deadline, interrupt));
  std::vector<Finding> findings = judge_server(facts, ttl);
  findings.push_back(contact.knows_time ? judge_clock(contact.clock) : without_command("clock", "TIME"));
  findings.push_back(judge_round_trips(std::move(contact.round_trips), ttl));
  if (in_cluster) findings.push_back(cluster_failover(facts));
  if (!in_cluster && facts.mode() == "cluster")
    findings.push_back({Severity::unknown, "cluster",
                        "the server is part of a Redis Cluster, but the URL is for a single server",
                        "use redis-cluster://"});
  return findings;
}

Io<std::vector<Finding>> examine_cluster(const ClusterUrl& url, Duration ttl, Instant deadline,
                                         Interrupt interrupt) {
  auto slots = ask_slots(url.nodes, nullptr, deadline, interrupt);
  if (!slots && slots.error().cause != Cause::no_permission)
    return Unexpected<Fault>(std::move(slots).error());
  std::vector<ServerFindings> servers;
  for (const RedisUrl& master : slots ? slots->masters() : url.nodes) {
    auto found = examine_server(master, true, ttl, deadline, interrupt);
    if (!found && found.error().cause == Cause::interrupted) return found;
    if (!found) found = std::vector<Finding>{{Severity::danger, "server", found.error().error.what}};
    servers.push_back({describe_endpoint(master), *std::move(found)});
  }
  std::vector<Finding> findings = merge_findings(servers);
  findings.push_back(slots ? judge_slots(*slots)
                           : Finding{Severity::unknown, "cluster", "this user may not run CLUSTER SLOTS",
                                     grant("+cluster|slots")});
  if (!slots) return findings;
  // Use only half of the time left, so that silent hosts leave time for the checks that follow.
  if (auto strangers = find_strangers(url.nodes, *slots, share_of(deadline, 2), interrupt))
    findings.push_back(*std::move(strangers));
  return findings;
}

const std::string& user_of(const Topology& topology) {
  if (const auto* const sentinel = std::get_if<SentinelUrl>(&topology)) return sentinel->server.user;
  if (const auto* const cluster = std::get_if<ClusterUrl>(&topology)) return cluster->nodes.front().user;
  return std::get<RedisUrl>(topology).user;
}

}  // namespace

Finding judge_round_trips(std::vector<Duration> samples, Duration ttl) {
  if (samples.empty()) return {Severity::unknown, "round trip", "not measured"};
  std::sort(samples.begin(), samples.end());
  const Duration most = percentile(samples, 99);
  std::string what = "p50 " + fraction(percentile(samples, 50), milliseconds(1), "ms") + ", p99 " +
                     fraction(most, milliseconds(1), "ms") + " of " + std::to_string(samples.size()) +
                     ", lease " + format_duration(ttl);
  const char* remedy = "use a longer --ttl, or a closer server";
  // A renewal is due after a third of the lease at the latest, and has to be tried again when it fails.
  if (most > ttl / 3)
    return {Severity::danger, "round trip", what + ": too slow to keep a lock with this lease", remedy};
  if (most > ttl / 10)
    return {Severity::warning, "round trip", what + ": leaves little time to retry a renewal", remedy};
  return {Severity::ok, "round trip", what};
}

Finding judge_clock(const std::optional<Contact::Clock>& clock) {
  if (!clock) return {Severity::unknown, "clock", "this user may not read it", grant("+time")};
  const Duration apart = clock->ahead < Duration::zero() ? -clock->ahead : clock->ahead;
  const bool ahead = clock->ahead > Duration::zero();
  if (apart - clock->uncertainty <= k_clock_tolerance)
    return {Severity::ok, "clock",
            "within " + fraction(apart + clock->uncertainty, milliseconds(1), "ms") + " of this host's"};
  return {
      Severity::warning, "clock",
      fraction(apart, seconds(1), "s") + (ahead ? " ahead of" : " behind") +
          " this host's: leases do not depend on it, but times shown and --min-hold do, and a jump of the "
          "server's clock ends leases",
      "synchronise both clocks (NTP); set the server's clock forward only while no job runs"};
}

std::vector<Finding> merge_findings(const std::vector<ServerFindings>& servers) {
  std::vector<Finding> merged;
  for (const auto& [server, findings] : servers) {
    for (const Finding& finding : findings) {
      const auto same = std::find_if(merged.begin(), merged.end(),
                                     [&](const Finding& one) { return one.subject == finding.subject; });
      if (finding.severity == Severity::ok && same != merged.end() && finding.failover <= same->failover)
        continue;
      Finding told = finding;
      if (servers.size() > 1) told.what = server + ": " + told.what;
      if (same != merged.end() && same->severity == Severity::ok && finding.failover >= same->failover)
        *same = std::move(told);
      else
        merged.insert(same == merged.end() ? same : same + 1, std::move(told));
    }
  }
  return merged;
}

Io<std::vector<Finding>> examine(const Topology& topology, const std::string& prefix, Duration ttl,
                                 Instant deadline, Interrupt interrupt) {
  std::optional<Finding> sentinels;
  const auto* const sentinel = std::get_if<SentinelUrl>(&topology);
  if (sentinel != nullptr) {
    const std::vector<Vote> votes = ask_sentinels(*sentinel, deadline, interrupt);
    sentinels = judge_sentinels(votes);
    if (is_tied(votes)) return std::vector<Finding>{*sentinels};  // a tie leaves no master to examine
  }
  const auto* const cluster = std::get_if<ClusterUrl>(&topology);
  auto findings = cluster != nullptr ? examine_cluster(*cluster, ttl, deadline, interrupt)
                                     : examine_server(topology, false, ttl, deadline, interrupt);
  if (!findings) return findings;
  if (cluster == nullptr && findings->size() == 1) return findings;  // only a Sentinel gives one finding
  KLOCK_TRY(permissions, try_permissions(topology, prefix, deadline, interrupt));
  std::move(permissions.begin(), permissions.end(), std::back_inserter(*findings));
  complete_grants(*findings, user_of(topology));
  if (const auto* const single = std::get_if<RedisUrl>(&topology)) {
    // A Redlock takes a server that uses up the time for a silent one.
    if (auto rivals = find_rival_masters(*single, share_of(deadline, 2), interrupt))
      findings->push_back(*std::move(rivals));
  }
  if (sentinels) {
    findings->push_back(*std::move(sentinels));
    findings->push_back(ask_failover(*sentinel, deadline, interrupt));
  }
  return findings;
}

}  // namespace klock::redis
