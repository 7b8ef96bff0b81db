// SPDX-License-Identifier: MIT
// Redis Sentinel: the route to the master that the Sentinels name, and the doctor's checks of the Sentinels.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/client/route.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace klock::redis {

// The route to the master that Sentinels name; see "Guidelines for Redis clients with support for Redis
// Sentinel" in Redis' documentation. More than half of all Sentinels must name the same server, so that a
// Sentinel that is cut off does not lead us to a replaced master. That many are asked at once, in threads
// that end with the call, and more are asked only while votes are missing. If fewer agree, we use the server
// with the most votes, and no server at a tie. The server must confirm that it is a master before it answers
// anything else. A silent Sentinel costs 300 ms (600 with TLS). From then on it is asked last, so it costs
// nothing more while the others form a majority.
//
// A replaced master goes on acting as a master until it learns of the failover, which takes about 10 s even
// if it is not cut off. So before each request the Sentinels are asked again, unless they were asked within
// the last 100 ms (2 s if none of them named a master then).
class SentinelRoute final : public Route {
 public:
  explicit SentinelRoute(const SentinelUrl& url, const IdleConnections& idle = {})
      : url_(url), idle_(idle), sentinels_(url.sentinels) {}

  // Faults, besides those of Route::open():
  //   no_contact, timeout: no Sentinel answers.
  //   login: no Sentinel answers the question, and one of them refuses the login.
  //   final: no Sentinel knows the master.
  //   later: the vote is tied, or the named server is unreachable; a failover may be under way.
  // A named server that is not a master shows only in the connection's first read, also as Cause::later.
  Io<std::unique_ptr<Connection>> open(Instant deadline, Interrupt interrupt) override;
  bool may_change() const override { return true; }
  bool is_current(Instant deadline, Interrupt interrupt) override;
  // After a timeout it returns true only if a majority of the Sentinels names another master.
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
  const IdleConnections idle_;
  std::vector<RedisUrl> sentinels_;  // in the order of asking; those that fail move to the end
  RedisUrl master_;                  // the server that open() last tried to connect to
  bool has_failed_ = false;          // since the Sentinels have named `master_`
  Instant ask_again_{};
};

// What one of the Sentinels said, for the doctor.
struct Vote {
  std::string server;  // the master that the Sentinel names; empty: none
  std::string failed;  // why the request to the Sentinel failed; empty: it did not fail
};

// The doctor's finding on whether the Sentinels agree. `votes` has one entry for each Sentinel of the URL.
// Does no I/O.
Finding judge_sentinels(const std::vector<Vote>& votes);
// Whether several servers have the highest number of votes. Does no I/O.
bool is_tied(const std::vector<Vote>& votes);

// Asks all Sentinels of the URL for the master at the same time, for 300 ms at most (600 with TLS).
std::vector<Vote> ask_sentinels(const SentinelUrl& url, Instant deadline, Interrupt interrupt);

// The "failover" finding (failover.hpp), based on the longest down-after-milliseconds that a Sentinel
// reports. Asks one Sentinel after another, each for 300 ms at most (600 with TLS).
Finding ask_failover(const SentinelUrl& url, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
