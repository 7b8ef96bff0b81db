// SPDX-License-Identifier: MIT
// The holds of an invocation of `klock each`, and the thread that takes, renews and ends them in rounds.
#pragma once

#include "app/each/holds/pipelined_endings.hpp"
#include "app/each/holds/store_turn.hpp"
#include "app/each/list/hold_limit.hpp"
#include "app/each/list/link_rate.hpp"
#include "supervise/guarded_command.hpp"
#include "util/threads/thread.hpp"

#include <map>

namespace klock {

inline constexpr HoldId k_hold_of_invocation = 0;
inline constexpr HoldId k_no_hold = SIZE_MAX;  // for news that is about none, or about several

struct Confirmed {
  Instant deadline;
};
struct TakenLock {
  Attempt attempt;
  std::vector<int> descriptors = {};
};
// The answer to take(), with one element for each claim.
using TakenLocks = Result<std::vector<TakenLock>>;
struct HoldNews {
  HoldId id;
  // Only the invocation's hold has Trouble, Recovered and Reclaimed. HoldOutcome is the answer to end().
  std::variant<Confirmed, Trouble, Recovered, Reclaimed, Lost, StopAsked, TakenLocks, HoldOutcome> event;
};

// Nobody can wake so many holds over one connection, so each is checked for a stop request twice a second, or
// less often if there are thousands. The invocation's own hold shows whether the store takes our login.
//
// The functions are for one thread. They leave a request for work(), and only stop() blocks.
class PipelinedHolds {
 public:
  // `guard` may be nullptr in a store with leases. It gets the descriptors of all holds, and keeps at most a
  // quarter more.
  PipelinedHolds(const Context& context, StoreAccess& access, const GuardedCommand* guard);
  ~PipelinedHolds() { stop(); }

  // Begins to keep the invocation's own hold, which must outlive this object. Errors: system.
  Status open(Hold& hold, const Lease& lease);
  // Has a thread call work() whenever that is due. Errors: system.
  Status start();
  // Ends the thread without a further release. A quick round is not worth `interrupts`, which costs the
  // connection.
  void stop(bool interrupts = false);
  // Takes the requests, and performs a round if one is due. Blocks for as long as the store does.
  void work();
  Instant due();  // for the caller of work()

  // Tries each claim once. A Lease needs an end(), and so does each claim after an error. One take at a time.
  void take(std::vector<std::pair<HoldId, SharedClaim>> claims);
  // Keeps a hold that a dead process has taken.
  void attach(HoldId id, Claim claim);
  void note_start(HoldId id);  // see Hold::set_command_started()
  // For a hold whose command has ended. Once a later check has confirmed it, its loss is no news.
  void note_end(HoldId id);
  // Brings that check on, unless the holds end very soon.
  void settle(std::vector<HoldId> ids);
  // For a hold whose command a guard has stopped, as its lease was about to end. It then counts as Lost.
  void expire(HoldId id);
  // Tells `ending` what is known of the hold, and drives it. Precondition: it is past its flush.
  void end(HoldId id, HoldEnding ending);
  // Likewise for a mark alone, or for the hold of a dead process, which is attached anew.
  void end_unheld(HoldId id, Claim claim, HoldEnding ending, bool has_started = false);
  // These are for all endings, also later ones. See HoldEnding.
  void on_signal();
  void hurry(Duration time);

  // As it was at the last call of open() or take_news(). The caller must keep to it: nothing renews a hold
  // once end() has got it.
  const StoreCapacity& capacity() const { return capacity_; }

  int fd() const { return has_news_.get(); }  // readable while take_news() has something
  std::vector<HoldNews> take_news();

 private:
  struct Entry {
    PipelinedLock lock;
    Hold* hold = lock.hold.get();
    Instant renew_at{};
    Instant check_from{};  // a short hold is not worth a check
    std::optional<Lost> loss = {};
    bool is_asked = false;  // to stop
    bool has_ended = false, is_settled = false;
  };
  struct Take {
    std::vector<std::pair<HoldId, SharedClaim>> claims;
    std::vector<std::unique_ptr<Acquisition>> acquisitions = {};
    std::vector<TakenLock> taken = {};
    std::optional<Error> error = {};
  };
  using Checks = std::vector<std::pair<HoldId, Hold::Extend>>;

  void request(std::function<void()> change, bool is_urgent = true);
  void tell(HoldId id, decltype(HoldNews::event) event) { round_news_.push_back({id, std::move(event)}); }
  void publish_news();
  Instant next_due();
  void plan_renewal(Entry& entry, Instant time);
  void lose(HoldId id, Lost loss);
  StoreCapacity find_capacity() const;
  void perform_request(Round& round);
  void perform_round(Instant now);
  Duration check_interval() const;
  Instant end_of_request(Instant now);
  Checks choose_checks(Instant now, bool& has_more);
  void add_check(Round& round, HoldId id, Hold::Extend extend);
  void on_checked(Round& round, HoldId id, Hold::Extend extend, Result<Renewal> renewal);
  void add_take(Round& round);
  void on_attempt(Round& round, std::size_t index, Result<Attempt> attempt);
  void answer_take();
  void show_descriptors();
  void show_new_descriptors(const std::vector<TakenLock>& taken);

  const Context& context_;
  StoreAccess& access_;
  const GuardedCommand* const guard_;
  const Duration ttl_ = context_.settings.ttl.value;
  const bool has_leases_ = context_.store->capabilities().leases;
  Fd has_requests_, has_news_;
  Fd interruption_;  // a timer that ends a round which does not know of hurry() yet

  StoreCapacity capacity_;

  Mutex mutex_;
  std::vector<std::function<void()>> requests_ KLOCK_GUARDED_BY(mutex_);
  bool is_woken_ KLOCK_GUARDED_BY(mutex_) = false;
  std::vector<HoldNews> news_ KLOCK_GUARDED_BY(mutex_);
  StoreCapacity published_capacity_ KLOCK_GUARDED_BY(mutex_);

  // These belong to work().
  std::map<HoldId, Entry> entries_;
  PipelinedEndings endings_{*context_.store};
  std::optional<Take> take_;
  std::vector<HoldNews> round_news_;
  RenewalTries tries_{ttl_};
  RequestSize size_{LinkRate::k_locks_in_request, LinkRate::k_locks_in_request};
  LinkRate rate_{ttl_};
  Backoff pauses_{Milliseconds(20), k_longest_renewal_pause};
  Instant due_{}, next_check_{}, next_renewal_ = k_never, not_before_{};
  std::optional<Duration> hurry_;
  std::size_t shown_ = 0;    // the guard has the descriptors of so many holds
  bool can_mark_ = false;    // see MarkStore::prepare_marks()
  bool has_failed_ = false;  // the last round
  bool is_stopped_ = false;

  Thread thread_;
};

}  // namespace klock
