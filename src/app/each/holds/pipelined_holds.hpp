// SPDX-License-Identifier: MIT
// The holds of a call of `klock each`, and the thread that takes, renews and releases them. It works in
// rounds: all that has become due meanwhile goes to the store together (Hold::announce_check()).
#pragma once

#include "app/each/holds/store_turn.hpp"
#include "app/locking/lock_set.hpp"
#include "lease/renewer.hpp"
#include "supervise/guarded_command.hpp"
#include "util/backoff.hpp"
#include "util/threads/thread.hpp"

#include <atomic>
#include <deque>
#include <future>
#include <map>

namespace klock {

// The caller chooses the ids. One id has one hold, or one marker, at a time.
using HoldId = std::size_t;
inline constexpr HoldId k_hold_of_call = 0;

struct Confirmed {
  Instant deadline;
};
// The answer to release(). The hold may also have been left to the end of its lease.
struct HoldEnded {
  bool is_marked = false;
  bool was_lost = false;  // the hold was not ours, and may not have been during its command
  std::optional<StopRequest> stop = {};
};
// The answer to add_marker().
struct MarkerAdded {
  Status status;
};
struct HoldNews {
  HoldId id;
  // Only the call's hold has Trouble, Recovered and Reclaimed.
  std::variant<Confirmed, Trouble, Recovered, Reclaimed, Lost, StopAsked, HoldEnded, MarkerAdded> event;
};

// Nobody can wake so many holds over one connection, so each is checked for a stop request twice a second, or
// less often if there are thousands. After an error, a request is repeated for as long as the store is away.
// A refusal counts as that while the call's own hold is refused too, as a renewed password may come late.
//
// Any thread may call these functions. Only take() and stop() block.
class PipelinedHolds {
 public:
  // `guard` may be nullptr. It gets the descriptors of all holds, and keeps at most a quarter more.
  PipelinedHolds(const Context& context, StoreAccess& access, const GuardedCommand* guard);
  ~PipelinedHolds() { stop(); }

  // Begins to keep the call's own hold, which must outlive this object. Errors: system.
  Status start(Hold& hold, const Lease& lease);
  // Ends the thread without a further release.
  void stop();

  struct Taken {
    Attempt attempt;
    std::vector<int> descriptors = {};
  };
  // Tries each claim once, and returns one result for each. A Lease needs a release(), and so does each claim
  // after an error. One thread at a time may call it.
  Result<std::vector<Taken>> take(std::vector<std::pair<HoldId, Claim>> claims);
  // Keeps a hold that a dead process has taken.
  void attach(HoldId id, Claim claim);
  void note_start(HoldId id);  // see Hold::set_command_started()
  // For a hold whose command has ended. Once a later check has confirmed it, its loss is no news.
  void note_end(HoldId id);
  // Brings that check on, unless the holds are released very soon.
  void settle(std::vector<HoldId> ids);
  // For a hold whose command a guard has stopped, as its lease was about to end. It then counts as Lost.
  void expire(HoldId id);
  void release(HoldId id, HoldEnd end);
  void add_marker(HoldId id, Claim claim, std::string note);
  // Answers all calls of those two functions so far, without waiting for the store.
  void give_up();

  // How many claims take() should get at most. A round has so many of each kind of request.
  std::size_t request_size() const { return published_size_; }

  int fd() const { return has_news_.get(); }  // readable while take_news() has something
  std::vector<HoldNews> take_news();

 private:
  static constexpr std::size_t k_most_of_a_kind = 2000;

  struct Entry {
    std::unique_ptr<Hold> owned;
    Hold* hold = owned.get();
    Lease lease = {};
    Instant renew_at{};
    Instant check_from{};  // a short hold is not worth a check
    std::optional<HoldEnd> end = {};
    bool is_asked = false, is_lost = false;
    bool has_ended = false, is_settled = false;
    bool is_repeated = false;  // a release has failed
  };
  struct LateMarker {
    HoldId id;
    Claim claim;
    std::string note;
  };
  struct Take {
    std::vector<std::pair<HoldId, Claim>> claims;
    std::promise<Result<std::vector<Taken>>> result;
  };
  struct Round;

  void request(std::function<void()> change, bool is_urgent = true);
  void tell(HoldId id, decltype(HoldNews::event) event) { round_news_.push_back({id, std::move(event)}); }
  void publish_news();
  void run();
  Instant next_due() const;
  void note_lease(Entry& entry, Instant deadline) const;
  void lose(HoldId id, Entry& entry, Lost lost);
  void perform_round(Instant now);
  Duration check_interval() const;
  Instant end_of_request(Instant now) const;
  void choose_checks(Round& round);
  void renew_call_first(Round& round);
  void announce(Round& round);
  void check(Round& round, HoldId id, Hold::Extend extend);
  void finish_release(Round& round, HoldId id);
  Result<std::vector<Taken>> finish_take(Round& round);
  void add_late_markers(Round& round);
  void show_descriptors();
  void show_new_descriptors(const std::vector<Taken>& taken);

  const Context& context_;
  StoreAccess& access_;
  const GuardedCommand* const guard_;
  const Duration ttl_ = context_.settings.ttl.value;
  const bool has_leases_ = context_.store->capabilities().leases;
  Fd has_requests_, has_news_, interrupted_;

  std::atomic<std::size_t> published_size_ = k_most_of_a_kind;
  Mutex mutex_;
  std::vector<std::function<void()>> requests_ KLOCK_GUARDED_BY(mutex_);
  bool is_woken_ KLOCK_GUARDED_BY(mutex_) = false;
  std::vector<HoldNews> news_ KLOCK_GUARDED_BY(mutex_);

  // These belong to the thread.
  std::map<HoldId, Entry> entries_;
  std::deque<HoldId> releases_;
  std::vector<LateMarker> late_markers_;
  std::optional<Take> take_;
  std::vector<HoldNews> round_news_;
  RenewalTries tries_{ttl_};
  RequestSize size_{k_most_of_a_kind, k_most_of_a_kind};
  Backoff pauses_{Milliseconds(20), k_longest_renewal_pause};
  Instant next_check_{}, next_renewal_{}, not_before_{};
  std::size_t shown_ = 0;    // the guard has the descriptors of so many holds
  bool has_failed_ = false;  // the last round
  bool is_stopped_ = false;

  Thread thread_;
};

}  // namespace klock
