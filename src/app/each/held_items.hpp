// SPDX-License-Identifier: MIT
// The items of an invocation of `klock each` from the request for their locks to the end of their holds.
// app/holds/hold_ending.hpp decides how each hold ends; this class flushes for it, and reports the outcome.
#pragma once

#include "app/each/invocation.hpp"
#include "app/each/item_failure.hpp"
#include "app/each/item_take.hpp"

#include <list>
#include <unordered_map>

namespace klock {

struct HeldItem : ItemHold {
  Instant deadline{};                      // of its lease
  CommandOutcome trouble = {};             // has a stop request or a loss
  std::optional<std::size_t> worker = {};  // while one has it
  std::size_t earlier_disk_errors = 0;     // see DiskFlush::check()
};

// For the main thread. No function blocks.
class HeldItems {
 public:
  // See the functions of Schedule.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void on_taken(const ItemTake& take) = 0;
    virtual void on_success(ItemIndex item) = 0;
    // The item has lost its lock, or is about to.
    virtual void on_end(ItemIndex item, const ItemResult& result) = 0;
    virtual void on_returned(ItemIndex item) = 0;
    virtual void on_fatal_error(const Error& error) = 0;
  };

  HeldItems(Invocation& invocation, Listener& listener) : invocation_(invocation), listener_(listener) {}

  // Leads to Listener::on_taken(), and releases the items that are not to start. One take at a time.
  void take(const Items& items);
  HeldItem& operator[](ItemIndex item) { return held_.at(item); }

  // Each other item needs one of these five. All but give_back() lead to Listener::on_end().
  void give_back(HeldItem& item);
  void succeed(HeldItem& item, const CommandOutcome& end, const MarkNote& note);
  // For ItemSuccess::Earns::failing_mark. The failure is reported once the mark is stored.
  void fail_with_mark(HeldItem& item, const CommandOutcome& end, const MarkNote& note);
  void leave(HeldItem& item, ItemEnd end);  // because of its file
  // Prints one line for all `items`. `end` is that of their command, if it has started.
  void fail(const std::vector<HeldItem*>& items, const FailureText& text, const CommandOutcome* end = nullptr,
            const std::string& output = {});
  // Flushes the disks for the items that have succeeded so far, and calls `then`.
  void flush(std::function<void()> then);

  // Returns the item if the news is of interest to its command.
  HeldItem* on_news(HoldNews& news);
  void on_loss_of_invocation();

  std::size_t size() const { return held_.size(); }
  bool empty() const { return held_.empty() && open_starts_ == 0 && !is_clearing_; }
  bool lacks_marks() const { return lacks_marks_; }

 private:
  void on_locks(TakenLocks& locks);
  void add(ItemTake& take);
  HoldEnding ending_of(EndPlan plan, Instant lease_end) const;
  void release(HeldItem& item, EndPlan plan);
  void end_with_mark(HeldItem& item, EndPlan plan, const MarkNote& note);
  void hand_over(HeldItem& item, HoldEnding ending);
  void report_failure(const std::vector<HeldItem*>& items, const FailureText& text,
                      const std::string& output = {});
  void report_success(HeldItem& item, const HoldOutcome& outcome);
  void clear_starts();
  void forget(const HeldItem& item);

  Invocation& invocation_;
  Listener& listener_;
  const Batch& batch_ = invocation_.batch;
  const ItemClaims claims_{invocation_.lock.claim, batch_, invocation_.context};
  std::unordered_map<ItemIndex, HeldItem> held_;
  std::vector<HoldId> free_ids_;  // see id_of_row()
  std::shared_ptr<ItemTake> take_;
  std::list<std::pair<ItemIndex, HoldEnding>> unflushed_;
  std::size_t marking_ = 0;                // the items that have succeeded, and are past their flush
  std::size_t open_starts_ = 0;            // see claim_of_start()
  std::vector<MarkName> needless_starts_;  // of the items that have their marks now
  bool is_clearing_ = false;
  bool has_told_of_wait_ = false;
  bool lacks_marks_ = false;
};

inline HoldId id_of_row(std::size_t row) {
  return k_hold_of_invocation + 1 + row;
}

}  // namespace klock
