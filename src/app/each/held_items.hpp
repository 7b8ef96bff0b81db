// SPDX-License-Identifier: MIT
// The items of a call of `klock each` from the request for their locks to the release: which are held, which
// wait for a flush, and which for their marks.
#pragma once

#include "app/each/call_guard.hpp"
#include "app/each/item_failure.hpp"
#include "app/each/item_take.hpp"
#include "app/marks/late_marker.hpp"
#include "util/threads/task_pool.hpp"

#include <unordered_map>

namespace klock {

// What the parts of a running call share. All of them belong to the main thread, and do not block.
struct Call {
  Run& run;
  const Batch& batch;
  const Context& context;
  CallGuard& guard;
  PipelinedHolds& holds;
  TaskPool& tasks;
  PendingMessages& messages;
  std::vector<int> descriptors;                           // of the kernel lock of NAME
  std::shared_ptr<DiskFlush> disks;                       // nullptr with --no-sync
  std::function<void(std::string_view item)> on_success;  // see Schedule::on_success()
  // An item's turn has ended. It has lost its lock, or is about to.
  std::function<void(std::string_view item, const ItemResult&)> on_end;
  std::function<void(std::string_view item)> on_returned;  // see Schedule::on_returned()
  std::function<void(const Error&)> on_fatal_error;

  void tell(const std::string& what, const std::string& hint = {}) const;
};

struct HeldItem : ItemHold {
  enum class Stage { held, unflushed, marking, returning, over } stage = Stage::held;
  CommandOutcome trouble = {};           // has a stop request or a loss
  std::optional<std::size_t> slot = {};  // while it is held
  std::size_t earlier_disk_errors = 0;   // see DiskFlush::check()
  std::size_t open_requests = 0;
};

class HeldItems {
 public:
  explicit HeldItems(const Call& call) : call_(call), claims_(call.run, call.batch) {}

  // Call it before take_items(), and add() afterwards. That releases the items that are not to start, and
  // leaves it to the caller to end their turns.
  ItemTake plan_take(const Items& items);
  void add(ItemTake& take);
  HeldItem& operator[](std::string_view item) { return held_.at(id_of_item_.at(item.data())); }

  // Each item that add() has kept needs one of these four. All but give_back() lead to Call::on_end.
  void give_back(HeldItem& item);
  void succeed(HeldItem& item, const std::string& note);
  void leave(HeldItem& item, ItemEnd end);  // because of its file
  // Prints one line for all `items`. `end` is that of their command, if it has started.
  void fail(const std::vector<HeldItem*>& items, const FailureText& text, const CommandOutcome* end = nullptr,
            const std::string& output = {});
  // Flushes the disks, marks the items that have succeeded so far, and calls `then`.
  void flush(std::function<void()> then);

  // Returns the item if the news is of interest to its command.
  HeldItem* on_news(HoldNews& news);
  void on_signal();
  void on_loss_of_call();
  // Gives up the requests for which we have waited long enough. Returns when to call it again.
  Instant give_up_if_due();

  bool empty() const { return held_.empty(); }
  bool lacks_marks() const { return lacks_marks_; }

 private:
  void ask_release(HeldItem& item, HoldEnd end);
  void mark(HeldItem& item);
  void release(HeldItem& item, const std::string& reason);
  void report_failure(const std::vector<HeldItem*>& items, const FailureText& text,
                      const std::string& output = {});
  void on_hold_ended(HeldItem& item, HoldEnded& ended);
  void on_marked(HeldItem& item, const Status& marked);
  void hurry(Duration time);
  void forget(const HeldItem& item);

  const Call& call_;
  const ItemClaims claims_;
  std::unordered_map<HoldId, HeldItem> held_;  // a row of the table has the id of its index plus one
  std::unordered_map<const char*, HoldId> id_of_item_;
  std::vector<HoldId> free_ids_, unflushed_;
  bool is_taking_ = false, has_taken_ = false;
  std::vector<HoldNews> early_news_;  // about the take that is under way
  std::size_t marking_ = 0;
  std::optional<MarkerPatience> patience_;   // while marks are on their way
  Instant least_{};                          // they get this long in any case
  Instant give_up_at_ = k_never;             // for the other requests
  std::optional<Duration> time_to_release_;  // once the call must not wait for the store
  bool is_signalled_ = false;
  bool has_told_of_wait_ = false;
  bool has_given_up_ = false;
  bool lacks_marks_ = false;
};

}  // namespace klock
