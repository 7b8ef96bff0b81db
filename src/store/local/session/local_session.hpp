// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/local/cross_user/cross_user_lock.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/event_file.hpp"
#include "store/local/history/markers.hpp"
#include "store/local/lockfile/byte_watch.hpp"
#include "store/local/lockfile/fence_clock.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "store/local/lockfile/lock_file.hpp"
#include "store/local/lockfile/records.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// The session of one claim on one lock file. States: outside, queued (with a ticket), holding (our own lease
// or a joined one). Kernel locks need no connection and no renewal; the only risk is that the file is
// removed. A detached hold exists only as its record, so the session is outside again once it has taken one.
class LocalSession final : public LockSession {
 public:
  LocalSession(std::shared_ptr<const LockDirectory> directory, Markers markers, EventFile events,
               std::string prefix, Claim claim);
  // Leaves the queue. A hold ends with the last copies of hold_fds().
  ~LocalSession() override;

  void begin(bool, Instant, Interrupt) override {}  // an attempt takes microseconds
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  void withdraw(Instant deadline) override;
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) override;
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) override;
  Result<Released> release(Instant deadline, Interrupt interrupt) override;
  Result<Released> complete(Instant deadline, Interrupt interrupt) override;
  Status marked() const override { return marked_; }
  Status count_min_hold(bool counts) override;
  std::optional<StopRequest> stop_at_release() const override { return stop_at_release_; }
  bool stays() const override { return stays_; }
  std::vector<int> hold_fds() const override;

 private:
  // Our place in the queue: the file, our ticket, and the byte that we sleep on.
  struct Place {
    std::shared_ptr<LockFile> file;
    std::optional<Ticket> ticket;
    std::shared_ptr<ByteWatch> watch;
    std::shared_ptr<ByteWatch> lookout;  // far back in the queue: wakes us when we get near the front
    bool behind_holder = false;          // the only ticket before ours is the holder's
    Fd changes;             // inotify: the file is removed, renamed, or touched to tell of an order to stop
    std::size_t ahead = 0;  // tickets before ours, the holder's included, when we last looked
    bool cooldown = false;  // it is our turn once the cooldown ends: no byte to sleep on
    bool no_room = false;   // likewise once a slot is free, or another user has let go
    std::vector<Ticket> idle;              // these are before us, and none of them has taken the free lock
    Instant idle_since{};                  // since then
    Instant looked_at = BootClock::now();  // when we last checked whether we could take the lock
    Instant overtake_at = k_never;         // then we wait for them no longer
    Instant watch_from = looked_at + k_short_wait;  // `changes`: closing it takes milliseconds
    bool overtake = false;
    Instant move_at = k_never;  // the file is removed: until then its holder may take the new one first
  };
  // no_room, cooldown, joined: `hold` itself was free. blind: busy, and nothing can wake us.
  enum class Step { held, busy, no_room, cooldown, joined, completed, again, blind };

  bool alone() const { return claim_.mode == Mode::exclusive; }
  Result<bool> is_completed();
  Attempt outcome();
  Result<Attempt> enter(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<std::optional<Attempt>> enter_once(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<std::optional<Attempt>> go_on(std::shared_ptr<LockFile> file, Step step, bool enqueue,
                                       Instant deadline, Interrupt interrupt);
  Result<Step> try_newcomer(LockFile& file, bool enqueue);
  Result<std::optional<Busy>> queue_up(std::shared_ptr<LockFile> file);
  Result<Attempt> advance(Instant deadline, Interrupt interrupt);
  Result<Step> reach_hold();
  Result<Step> sit_down(LockFile& file);
  Result<Step> look_back(const LockFile& file, bool past_the_queue);
  Result<bool> is_joined(const LockFile& file) const;
  Result<bool> take_hold(LockFile& file) { return alone() ? file.try_hold() : file.try_share(); }
  Result<Step> confirm(LockFile& file, std::optional<Ticket> ticket, bool beside = false);
  Result<Step> get_in(LockFile& file, std::optional<Ticket> ticket, bool beside);
  Result<bool> must_move();
  Result<Attempt> move(Instant deadline, Interrupt interrupt);
  Step sleep_on(ByteRange byte, ByteWatch::For what);

  Status write_record(LockFile& file, const std::optional<HoldRecord>& last);
  void detach();

  // session_busy.cpp
  Result<Busy> describe_busy(LockFile& file);

  // local_join.cpp
  Result<Step> join(LockFile& file);
  Result<Step> join(LockFile& file, const Token& ancestor);
  Result<Step> become_part_of(LockFile& file, const FoundHold& hold);
  Result<Step> join_as_guest();
  Result<bool> enter_common(Mode mode, std::uint64_t fence);

  // session_common.cpp
  PublicHold as_public_hold(std::uint64_t fence) const;
  PublicHold as_public_hold(const HoldRecord& record) const;
  bool others_leave_room(Mode mode);
  Result<Step> exclude_others();
  void name_other_user(Busy& busy);
  Result<std::optional<PublicHold>> find_elsewhere(const std::vector<Token>& tokens);
  Result<bool> update_link(const HoldRecord& record);
  Result<bool> still_excludes(const HoldRecord& record);
  Renewal lost_to_others() const;

  // local_reclaim.cpp
  bool reclaim();
  Result<bool> reclaim_once();
  Result<std::optional<HolderIndex>> hold_again(LockFile& file);
  Result<std::optional<HolderIndex>> join_again(LockFile& file);
  bool may_have_had_rival() const;
  bool awaits_return();

  // local_hold.cpp
  Result<bool> is_file_current();
  Result<Renewal> renew_kept();
  Result<Renewal> confirm_without_hold(const LockFile& file) const;
  Result<Renewal> extend_detached(LockFile& file, const FoundHold& hold, Instant deadline,
                                  Interrupt interrupt);
  Result<Renewal> renew_by_token(bool extend, Instant deadline, Interrupt interrupt);
  std::optional<StopRecord> read_stop_request() const;
  std::optional<StopRecord> read_written_stop() const;
  Result<bool> rewrite(LockFile& file, const FoundHold& hold, Instant deadline, Interrupt interrupt,
                       const HoldRecord& record);
  Result<Released> end_hold();
  Result<Released> release_by_token(Instant deadline, Interrupt interrupt);
  Result<Released> ask_to_release(LockFile& file, HolderIndex index, Instant deadline,
                                  Interrupt interrupt) const;

  // session_news.cpp
  Result<bool> has_changed();
  Result<bool> may_overtake();
  bool is_behind() const;
  Instant next_look() const;
  Result<bool> is_open_to_us(const LockFile& file);
  Result<bool> is_queue_frozen(LockFile& file);
  void post_lookout(const std::vector<Ticket>& before);
  Status move_up();
  void watch_changes();
  Result<Wake> sleep_until_change(Instant until, Interrupt interrupt);
  static void leave(Place& place);

  const std::shared_ptr<const LockDirectory> directory_;
  const Markers markers_;
  Status marked_;
  const EventFile events_;
  const FenceClock fence_clock_;
  const std::string prefix_;
  const Claim claim_;
  const std::string path_;
  CrossUserLock cross_user_;
  Place place_;
  std::optional<Lease> lease_;
  HolderIndex index_ = k_exclusive_index;
  std::optional<std::string> joined_;  // the id of the hold that we have joined
  bool guest_ = false;                 // it is another user's
  std::optional<Marker> completed_;
  HoldRecord record_;   // of our own hold
  bool stays_ = false;  // our hold goes on after our release
  std::optional<StopRequest> stop_at_release_;
  bool stop_reported_ = false;
  bool release_reported_ = false;  // StopRequest::released
};

}  // namespace klock
