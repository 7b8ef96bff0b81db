// SPDX-License-Identifier: MIT
// Performs the steps of the Schedule of an invocation of `klock each`, and decides the invocation's outcome.
// It never waits: its caller does, and tells it what has happened.
#pragma once

#include "app/each/held_items.hpp"
#include "app/each/invocation_state.hpp"
#include "app/each/item_marks.hpp"
#include "app/each/left_items.hpp"
#include "app/locking/overdue.hpp"
#include "app/wait/waiting.hpp"
#include "lease/wait_loop.hpp"

namespace klock {

// For the main thread. Only finish() blocks.
class Dispatcher final : public HeldItems::Listener {
 public:
  Dispatcher(Invocation& invocation, InvocationState& state) : invocation_(invocation), state_(state) {}

  // Call it first. Errors: system; nothing has started then.
  Status begin(CommandRunner& commands);
  // Performs all steps that are due. Returns when to call it again, unless something happens before; nullopt
  // once all commands and holds of items have ended.
  std::optional<Instant> advance();
  // Then completes Invocation::end, which has the status of klock-each(1), with 75 in place of -E.
  // With InvocationState::findings() it prints no message, and the gate has the true status.
  void finish();

  void take_hold_news();              // when PipelinedHolds::fd() is readable
  void on_ending_signal(int signal);  // see asks_batch_to_end()
  void stop(StopCause cause);         // the invocation and its commands
  const Schedule& schedule() const { return schedule_; }

  // For the CommandRunner.
  HeldItems& held() { return held_; }
  void on_launch(bool has_started) { schedule_.on_launch(has_started, BootClock::now()); }
  // Returns whether the command that begins with `item` gets a further attempt. `why` the last has failed.
  bool plan_retry(ItemIndex item, std::size_t attempts, const std::string& why);
  void on_command_end(std::optional<Duration> took) { schedule_.on_command_end(took); }
  void on_end(ItemIndex item, const ItemResult& result) override;
  void on_fatal_error(const Error& error) override;

 private:
  void on_taken(const ItemTake& take) override;
  void on_success(ItemIndex item) override { schedule_.on_success(item, BootClock::now()); }
  void on_returned(ItemIndex item) override { schedule_.on_returned(item); }

  void perform(Schedule::Step::Kind step, Instant now);
  template <class Request, class Then>
  void ask(Request request, Then then);
  void read_first_marks();
  bool on_first_marks(const Items& items, const Result<MarksAtStart>& found);
  void keep_witness();
  void inspect();
  Instant rest() const;
  void on_inspected(const Items& items, Inspection& found);
  void start();
  void recount();
  Instant show_progress() { return progress_.update(schedule_.counts(), schedule_.estimate()); }
  void on_own_news(const HoldNews& news);
  void abort();
  void check_reader();
  void on_failed_request(const Error& error);
  void on_error(const Error& error);
  void on_store_works();
  std::optional<ItemFindings> find_refusal() const;
  bool knows_no_file() const;
  ExitResult conclude() const;

  Invocation& invocation_;
  InvocationState& state_;
  CommandRunner* commands_ = nullptr;
  const Batch& batch_ = invocation_.batch;
  const Context& context_ = invocation_.context;
  const Settings& settings_ = context_.settings;
  const std::string& name_ = batch_.request.name;
  const std::string store_ = context_.store->describe();
  const bool has_leases_ = context_.store->capabilities().leases;
  HeldLock& lock_ = invocation_.lock;
  const std::string id_ = lock_.lease.joined ? lock_.lease.joined_id : lock_.claim.token.id();
  const MarkName drain_request_ = DrainRequest{batch_.names.batch(), lock_.claim.token.id()}.as_mark();
  Fd interrupted_;
  Interrupt interrupt_;  // is raised when the invocation is to end early

  Schedule schedule_{batch_.texts.size(), invocation_.limits};
  ProgressLine progress_{context_.say, batch_.request};
  HeldItems held_{invocation_, *this};

  int idle_inspections_ = 0;
  Instant next_drain_read_{};
  Backoff drain_pauses_{std::chrono::seconds(1), std::chrono::seconds(30)};
  std::optional<Instant> away_since_;
  Backoff outage_pauses_ = k_outage_pauses;
  std::size_t confirmations_ = 0;  // of the invocation's lease, since the store has begun to refuse
  bool has_failed_take_ = false;
  bool can_extend_ = true;
  bool has_started_ = false;
  bool is_keeping_witness_ = false;
  bool is_last_recount_ = false;
  bool is_list_known_ = false;          // an item had a mark, or was running
  std::set<ItemIndex> earlier_paused_;  // see find_earlier_pauses()

  // Why the invocation ends early, in the order of precedence.
  CommandOutcome& end_ = invocation_.end;
  std::string marked_on_host_;
  std::optional<Error> error_;
  Overdue overdue_;
  LeftItems left_;
};

}  // namespace klock
