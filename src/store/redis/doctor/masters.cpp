// SPDX-License-Identifier: MIT
#include "store/redis/doctor/masters.hpp"

#include "net/dial.hpp"
#include "net/lookup.hpp"
#include "store/redis/facts/server_facts.hpp"
#include "store/redis/wire/connection.hpp"

#include <set>

namespace klock::redis {
namespace {

// If a load balancer chooses between two servers at random, all these reach the same one in 1 of 128 cases.
constexpr std::size_t k_connections = 8;

// The run_id of the server at `address`, unless that server is a replica or a part of a Cluster.
std::optional<std::string> master_at(RedisUrl url, const std::string& address, Instant deadline,
                                     Interrupt interrupt) {
  if (url.tls && url.tls->server_name.empty()) url.tls->server_name = url.host;
  url.host = address;
  Pipeline question;
  question.add({"INFO"});
  const auto connection = Connection::open(url, Login::plain, deadline, interrupt);
  if (!connection || !(*connection)->write(question, deadline, interrupt)) return std::nullopt;
  const auto reply = (*connection)->read(deadline, interrupt);
  if (!reply || reply->is_error()) return std::nullopt;
  ServerFacts facts;
  facts.add_info(reply->text);
  return facts.info("role") == "master" && facts.mode() == "standalone" ? facts.info("run_id") : std::nullopt;
}

}  // namespace

std::optional<Finding> find_rival_masters(const RedisUrl& url, Instant deadline, Interrupt interrupt) {
  if (url.host.empty()) return std::nullopt;
  const std::vector<std::string> addresses =
      needs_lookup(url.host) ? look_up(url.host, deadline, interrupt).value_or(std::vector<std::string>())
                             : std::vector{url.host};
  std::set<std::string> masters;
  for (std::size_t i = 0; i < k_connections && !addresses.empty(); ++i) {
    const Instant limit = share_of(deadline, addresses.size());
    if (auto id = master_at(url, addresses[i % addresses.size()], limit, interrupt))
      masters.insert(*std::move(id));
  }
  if (masters.size() < 2) return std::nullopt;
  return Finding{Severity::danger, "hosts",
                 describe_endpoint(url) + " leads to " + std::to_string(masters.size()) +
                     " different masters, and each grants the same locks",
                 "name one server in the URL, or let the name and its load balancer lead to one master"};
}

}  // namespace klock::redis
