// SPDX-License-Identifier: MIT
#include "store/postgres/doctor/primaries.hpp"

#include "store/postgres/wire/connection.hpp"
#include "util/text/join.hpp"

#include <set>

namespace klock::postgres {

Finding count_primaries(const Target& target, Instant deadline, Interrupt interrupt) {
  // Two hosts may lead to one server, as two poolers do. The time of its start tells one server from another.
  const Statement question{std::string("SELECT extract(epoch FROM pg_postmaster_start_time()) WHERE NOT (") +
                           k_is_read_only + ")"};
  const std::vector<PostgresHost>& hosts = target.url.hosts;
  const Duration share = (deadline - BootClock::now()) / std::ssize(hosts);
  std::set<Rows> servers;
  std::vector<std::string> primaries;
  std::size_t answers = 0;
  for (const PostgresHost& host : hosts) {
    const auto one = std::make_shared<Target>();
    one->url = target.url;
    one->url.hosts = {host};
    const auto results =
        Connection(one).run({&question, 1}, BootClock::now() + share, interrupt).value_or(std::nullopt);
    if (!results || results->empty()) continue;
    ++answers;
    if (!results->back().empty() && servers.insert(results->back()).second)
      primaries.push_back(host.name + " port " + std::to_string(host.port));
  }
  if (primaries.size() > 1)
    return {Severity::danger, "hosts",
            join(primaries, " and ") + " are different primaries, and each grants the same locks",
            "first of all, stop the former primary, or make it a standby"};
  return {Severity::ok, "hosts",
          std::to_string(answers) + " of " + std::to_string(hosts.size()) +
              " have answered, and no two of those are different primaries"};
}

}  // namespace klock::postgres
