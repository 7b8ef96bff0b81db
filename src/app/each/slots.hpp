// SPDX-License-Identifier: MIT
// The commands of a call of `klock each`. Each of the -P slots runs one command after another, under a guard
// that it keeps for as long as that guard can serve. Files are touched in other threads, as they may hang.
#pragma once

#include "app/each/held_items.hpp"
#include "app/each/item_failure.hpp"

namespace klock {

// For the main thread. No function blocks, unless a guard has died, or the program's file hangs.
class Slots {
 public:
  // `on_free` gets the time for which a slot was taken, or nullopt if no command has started in it.
  Slots(const Call& call, HeldItems& held, std::size_t count,
        std::function<void(std::optional<Duration>)> on_free);

  // For Schedule::start(): accepts items for as long as the kernel would take them as arguments.
  std::function<bool(std::string_view)> room_for_arguments() const;
  // Precondition: a slot is free. Each item leads to Call::on_success or Call::on_end.
  void start(const Items& items);

  void add_descriptors(std::vector<pollfd>& fds) const;
  // Handles the descriptors of add_descriptors(), and whatever is due.
  void serve(std::span<const pollfd> fds);
  Instant next_due() const;

  void on_trouble(const HeldItem& item);  // it has got a stop request, or is lost
  void extend();                          // call it when a lease has been renewed
  // `ends_call`: see asks_batch_to_end(). Items that have not started are then given back, as with stop().
  void forward(const signalfd_siginfo& signal, bool ends_call);
  void stop(StopCause cause);
  // When the first command is stopped unless the leases are renewed, or else when the call's lease ends.
  Instant safe_until() const;

 private:
  // What another thread finds out for a slot.
  struct Findings {
    std::vector<FileState> files = {};
    Result<OutputFile> output = {};
    std::optional<Warning> survivors = {};
    std::string last_lines = {};
  };
  struct Slot {
    enum class Stage { free, looking, opening, running, expiring, ending } stage = Stage::free;
    std::vector<HeldItem*> items = {};
    Instant begun{};
    CommandOutcome end = {};
    OutputFile output = {};
    std::shared_ptr<Findings> awaited = {};  // of the task that is under way
    std::unique_ptr<GuardedCommand> command = {};
    Fd shown_variables = {};  // of the guard of `command`
    bool has_started = false;
  };

  void in_background(Slot& slot, Slot::Stage stage, Findings given, std::function<void(Findings&)> task,
                     void (Slots::*then)(Slot&, Findings&));
  void look(Slot& slot);
  void on_looked(Slot& slot, Findings& found);
  void on_opened(Slot& slot, Findings& found);
  void launch(Slot& slot);
  Status start_guarded(Slot& slot, CommandOptions options);
  Instant deadline_of(const Slot& slot) const;
  void on_guard_event(Slot& slot);
  void on_command_end(Slot& slot);
  void on_ended(Slot& slot, Findings& found);
  void end_for_file(HeldItem& item, const FileState& file, ItemEnd if_regular);
  void fail(Slot& slot, const FailureText& text, const std::string& output = {});
  void give_back(Slot& slot);
  void set_free(Slot& slot);
  void tell(const Slot& slot, const Warning& warning) const;
  void check_for_unstoppable();

  const Call& call_;
  const Batch& batch_ = call_.batch;
  const Settings& settings_ = call_.context.settings;
  HeldItems& held_;
  const std::function<void(std::optional<Duration>)> on_free_;
  std::vector<Slot> slots_;
  const std::size_t room_;                       // bytes for the items of one command
  std::pair<std::string, std::string> program_;  // the last that was found: as typed, and its path
  Fd child_signals_;
  Instant next_resume_ = k_never;
  Backoff unstoppable_pauses_{Milliseconds(100), std::chrono::seconds(30)};
  Instant next_unstoppable_check_ = k_never;
};

}  // namespace klock
