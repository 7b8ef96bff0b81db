// SPDX-License-Identifier: MIT
#include "store/redis/wire/role_check.hpp"

namespace klock::redis {

std::string_view hello_field(const Reply& hello, std::string_view name) {
  for (std::size_t i = 0; i < hello.items.size(); i += 2)
    if (hello.text_at(i) == name) return hello.text_at(i + 1);
  return {};
}

std::optional<Error> why_stale(const Reply& answer, bool in_cluster) {
  const auto says = [&](std::string_view line) { return answer.text.find(line) != std::string::npos; };
  const auto stale = [](const std::string& who, const char* hint) {
    return Error{ErrorKind::not_ready, "the answer comes from " + who + " and may be out of date", hint};
  };
  const bool is_replica = hello_field(answer, "role") == "replica" || says("\nrole:slave");
  if ((is_replica && !in_cluster) || answer.text.starts_with("READONLY"))
    return stale("a replica", "use the master's address");
  // INFO has the line min_slaves_good_slaves only if min-replicas-to-write is set.
  if (says("\nmin_slaves_good_slaves:0") || answer.text.starts_with("NOREPLICAS"))
    return stale("a master that has lost its replicas",
                 "bring them back, or ask the one that has taken over");
  if (says("cluster_state:fail") || says("cluster is down and only accepts read"))
    return stale("a server whose Cluster is down",
                 "redis-cli --cluster check tells which servers are missing");
  return std::nullopt;
}

}  // namespace klock::redis
