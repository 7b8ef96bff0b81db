// SPDX-License-Identifier: MIT
// An invocation with klock's own Dispatcher, HeldItems and PipelinedHolds. Its commands, threads and disks
// are events of a World. It checks the rules for starts with the assertions of GoogleTest.
#pragma once

#include "app/each/dispatcher.hpp"
#include "unit/app/simulation/world.hpp"

namespace klock::simulation {

class SimulatedInvocation final : CommandRunner, TaskRunner {
 public:
  SimulatedInvocation(World& world, std::size_t number);

  void send_signal();
  std::optional<int> wait_status() const { return invocation_.end.wait_status; }
  bool lacks_marks() { return dispatcher_.held().lacks_marks(); }
  ItemCounts counts() const { return dispatcher_.schedule().counts(); }
  Instant ended_at() const { return ended_at_; }
  const Batch& batch() const { return batch_; }
  const Items& starts() const { return starts_; }

 private:
  struct Command {
    std::vector<HeldItem*> items;
    Instant begun;
    CommandOutcome end = {};
    std::size_t attempts = 0;
    bool is_waiting = false;  // for a retry
  };

  std::function<bool(ItemIndex)> room_for_arguments() const override;
  void start(const Items& items) override;
  void retry(ItemIndex item) override;
  void give_up(ItemIndex item) override;
  void on_trouble(const HeldItem& item) override;
  void on_renewed() override {}
  void stop() override;
  Instant safe_until() const override { return lock_.lease.deadline; }
  void run(std::function<void()> task, std::function<void()> then) override;
  void flush(std::function<void()> then) override;
  std::size_t disk_errors() const override { return 0; }
  Status check_disks(std::size_t) const override { return {}; }

  HeldLock take_name(std::size_t number);
  void at(Instant time, std::function<void()> event);
  void wake_at(Instant time, Instant& planned, void (SimulatedInvocation::*event)());
  void follow();
  void work();
  void note_start(const HeldItem& item);
  void launch(std::size_t worker);
  void guard(std::size_t worker);
  void stop_command(std::size_t worker, StopCause cause);
  void end_attempt(std::size_t worker);
  void end_command(std::size_t worker);

  World& world_;
  const std::vector<std::string> texts_;
  const EachRequest request_;
  const Batch batch_;
  const Context context_;
  HeldLock lock_;
  const std::unique_ptr<HoldTable> table_ = std::make_unique<HoldTable>();
  PipelinedHolds holds_{context_, batch_.store_access, nullptr};
  Invocation invocation_{batch_, context_, lock_, *table_, world_.scene.limits, holds_, *this};
  InvocationState state_;
  Dispatcher dispatcher_{invocation_, state_};

  std::map<std::size_t, Command> commands_;  // each gets a worker of its own
  std::size_t workers_ = 0;
  Items starts_;
  std::set<ItemIndex> started_;
  std::vector<std::string> unflushed_;
  Instant next_advance_ = k_never, next_work_ = k_never;
  Instant next_launch_{}, link_free_at_{};
  bool is_in_round_ = false;
  Instant ended_at_ = k_never;
};

}  // namespace klock::simulation
