// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/client/route.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace klock::redis {

// The route to the master that Sentinels name, see "Guidelines for Redis clients with support for Redis
// Sentinel" in Redis' documentation. They are asked one after another until more than half of all have named
// the same server, so that one that is cut off from the others does not lead us to a master that has been
// replaced. If fewer answer, we use the server that most of them name, and none at a tie. The server must
// confirm that it is a master before it answers anything else. A Sentinel that is silent costs 300 ms (600
// with TLS), once: it is asked last from then on.
//
// A master that is replaced goes on as one until it learns of it, which takes about 10 s where it is not cut
// off: so the Sentinels are asked again before each request that comes more than 100 ms after the last time.
class SentinelRoute final : public Route {
 public:
  explicit SentinelRoute(const SentinelUrl& url) : url_(url), sentinels_(url.sentinels) {}

  // Further faults: no_contact or timeout (no Sentinel answers), login, final (none knows the master), later
  // (a tie, or the named server is not a master or is unreachable: a failover may be in progress).
  Io<std::unique_ptr<Connection>> open(Instant deadline, Interrupt interrupt) override;
  bool may_change() const override { return true; }
  bool is_current(Instant deadline, Interrupt interrupt) override;
  // For a server that is only silent: true only if the Sentinels name another.
  bool leads_elsewhere(const Fault& fault, Instant deadline, Interrupt interrupt) override;

 private:
  struct Named {
    RedisUrl server;
    bool by_most = false;  // named by a majority of all Sentinels
    bool tied = false;     // another server has as many votes
  };
  Io<Named> find_master(Instant deadline, Interrupt interrupt);
  bool is_replaced(Instant deadline, Interrupt interrupt);

  const SentinelUrl url_;
  std::vector<RedisUrl> sentinels_;  // silent ones move to the end
  RedisUrl master_;                  // the current master
  Instant ask_again_{};
};

// What one of the Sentinels said, for the doctor.
struct Vote {
  std::string server;  // that it names; empty: none
  std::string failed;  // why it did not answer
};

// Pure. `votes`: one for each Sentinel of the URL.
Finding judge_sentinels(const std::vector<Vote>& votes);
// Pure. Whether several servers share the first place.
bool is_tied(const std::vector<Vote>& votes);

// Asks each of them, for 300 ms at most (600 with TLS).
std::vector<Vote> ask_sentinels(const SentinelUrl& url, Instant deadline, Interrupt interrupt);

// The "failover" finding (failover.hpp) by the slowest Sentinel that answers. Asks them in the same way.
Finding ask_failover(const SentinelUrl& url, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
