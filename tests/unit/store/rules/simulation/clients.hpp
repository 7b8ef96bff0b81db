// SPDX-License-Identifier: MIT
// What the simulated processes do. They use klock's own Session and wait loop. Only the loop of the Renewer,
// which needs a thread, is written again here.
#pragma once

#include "lease/wait_loop.hpp"
#include "unit/store/rules/simulation/network.hpp"

namespace klock::simulation {

struct Job {
  Claim claim;
  WaitPolicy policy;
  Duration length{};      // of the work
  bool is_plain = false;  // it starts no nested run, and nobody uses its token
};

class Clients {
 public:
  // `reclaims`: whether most claims have --on-gone reclaim.
  Clients(Network& network, bool reclaims);

  // An exclusive run with a token of its own, which waits without a limit.
  Job plain_job();
  Job random_job();

  // Each of these is the whole life of a process.
  void run(const Job& job);
  void force_release();

 private:
  Instant now() const { return scheduler_.now(); }
  std::unique_ptr<Hold> attach(const Claim& claim);
  void start_nested_run(const Job& outer);
  void use_token(const Job& job, Work& work);
  void renew_by_token(Claim claim, Work& work);
  bool keep(Hold& hold, const Claim& claim, Work& work, Instant end);
  void release_as_guard(const Claim& claim, Work& work);

  Network& network_;
  Scheduler& scheduler_;
  Random& random_;
  Referee& referee_;
  const bool reclaims_;
  std::uint64_t tokens_ = 0;
};

}  // namespace klock::simulation
