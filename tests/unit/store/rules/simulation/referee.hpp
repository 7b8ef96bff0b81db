// SPDX-License-Identifier: MIT
// Judges a simulation by what the clients were told and did. It knows none of the rules.
//
// Law 1 excuses an overlap in three cases, and only for the work that they hit:
// - The store's clock steps forward, which shortens the leases. The excuse ends with the next renewal.
// - Somebody deletes an entry of the hold. This excuse, too, ends with the next renewal.
// - An administrator removes the hold without waiting for its work.
// A step backward excuses no overlap, and neither does a crash of the store. Nothing excuses a fence.
#pragma once

#include "unit/store/rules/simulation/memory_store.hpp"

#include <optional>
#include <string>

namespace klock::simulation {

enum class Law {
  exclusion,  // incompatible work never overlaps, and a --min-hold counts as work
  fence,      // fences grow, and no hold is confirmed once an incompatible one with a greater fence has begun
  once,       // work that is marked as done does not start again
  order,      // nobody passes a waiter that is awake and has met no fault
  progress,   // a free lock finds its waiter, a release succeeds, and nothing is left at the end
  renewal,    // other clients never make a renewal fail, or even repeat its write
  log         // each hold has one beginning and one end
};
std::string_view law_name(Law law);

// What runs under a hold. It ends when it is stopped, and at its deadline at the latest.
struct Work {
  std::string id;    // of its claim
  std::string hold;  // the id of the claim that has taken the lock
  std::uint64_t fence = 0;
  Instant deadline{};
  Instant confirmed{};  // when the read was sent from which the deadline comes
  bool is_stopped = false;
};

class Referee {
 public:
  Referee(Scheduler& scheduler, const MemoryStore& store) : scheduler_(scheduler), store_(store) {}

  // The first violation of each law.
  const std::map<Law, std::string>& violations() const { return violations_; }
  std::size_t holds() const { return grants_.size(); }

  // The current process reports what it does. All ids are those of Token::id().
  void on_claim(const Claim& claim);
  void on_end_of_wait(const Claim& claim);
  Work& start_work(const Claim& claim, const Lease& lease);
  void extend_work(Work& work, Instant deadline);
  void on_renewal(const Work& work, const Result<Renewal>& renewal);
  // For the release of a run by itself, which began at `asked`.
  void on_release(const Work& work, const HoldEnd& end, const Result<ReleaseResult>& result, Instant asked);
  // Somebody else is about to use the token of a hold, or to force its release.
  void on_interference(const std::string& id, bool removes);

  // The store has written a change that was made from a read sent at `read`.
  void on_written(const rules::Change& change, Instant read);

  // Waiters may be delayed by a fault that lasts until then.
  void on_fault(Instant until);
  void on_clock_step(Duration step);
  void on_deletion(const rules::Entry& entry);

  void check_progress();
  // Call it when all processes have ended, and the record has been swept after all leases.
  void check_end();

 private:
  struct Client {
    Claim claim;
    std::string entry;
    Process* process = nullptr;
    Instant queued = k_never;  // when it first stood in the queue
    Instant asleep{};          // when it was last seen asleep
    Instant granted{};         // no later than the start of its hold
    Instant deleted{};         // when an entry of its hold was last deleted
    bool is_asked = false;     // somebody else has interfered with its hold
    bool is_removed = false;
  };
  struct Grant {
    Instant written{};
    std::uint64_t fence = 0;
    Mode mode = Mode::exclusive;
  };
  struct Done {
    Instant since{};
    Instant until{};
  };

  void report(Law law, const std::string& text);
  bool is_excused(const Work& work) const;
  void check_fence(const Work& work);
  void check_exclusion(const Work& work);
  void check_order(const Client& taker);
  void check_log();

  Scheduler& scheduler_;
  const MemoryStore& store_;
  std::map<Law, std::string> violations_;
  std::map<std::string, Client> clients_;
  std::map<std::string, Client*> waiting_;
  std::deque<Work> works_;
  std::vector<const Work*> running_;
  std::vector<Grant> grants_;
  std::map<std::string, Done> done_;  // by the key of --once
  Instant stepped_forward_{};
  bool has_stepped_back_ = false;
  Instant delayed_until_{};  // until then the lock was taken, or a fault may have delayed its waiters
};

}  // namespace klock::simulation
