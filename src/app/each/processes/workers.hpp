// SPDX-License-Identifier: MIT
// The commands of an invocation of `klock each`. Each of the -P workers runs one command after another, under
// a guard that it keeps for as long as that guard can serve. Files are touched in other threads, as they may
// hang.
#pragma once

#include "app/each/argument_room.hpp"
#include "app/each/dispatcher.hpp"
#include "app/each/processes/file_look.hpp"
#include "app/each/processes/worker_guards.hpp"

namespace klock {

// For the main thread. No function blocks, unless a guard has died, or the program's file hangs.
class Workers final : public CommandRunner {
 public:
  Workers(Run& run, Invocation& invocation, Dispatcher& dispatcher, WorkerGuards& guards);

  std::function<bool(ItemIndex)> room_for_arguments() const override;
  void start(const Items& items) override;
  void retry(ItemIndex item) override;
  void give_up(ItemIndex item) override;
  void on_trouble(const HeldItem& item) override;
  void on_renewed() override;
  void stop() override;
  Instant safe_until() const override;

  void add_descriptors(std::vector<pollfd>& fds) const;
  // Handles the descriptors of add_descriptors(), and whatever is due.
  void serve(std::span<const pollfd> fds);
  Instant next_due() const;
  // `ends_invocation`: see asks_batch_to_end(). Items that have not started are then given back, and
  // those that wait for a retry fail.
  void forward(const signalfd_siginfo& signal, bool ends_invocation);

 private:
  // What another thread finds out for a worker.
  struct Findings {
    std::vector<FileDetails> files = {};  // before the command
    std::vector<ItemSuccess> successes = {};
    Result<OutputFile> output = {};
    std::optional<Warning> survivors = {};
    std::string last_lines = {};
  };
  struct Worker {
    // After `ending` it is free, or `waiting` for a retry, which begins with `looking` again.
    enum class Stage { free, waiting, looking, opening, running, expiring, ending } stage = Stage::free;
    std::vector<HeldItem*> items = {};
    Instant begun{};
    std::size_t attempts = 0;  // that have started
    CommandOutcome end = {};   // of the last attempt, like the next two
    FailureText failure = {};
    std::string last_lines = {};
    OutputFile output = {};
    std::shared_ptr<Findings> awaited = {};  // of the task that is under way
    std::shared_ptr<FileLook> look = {};     // while it is `looking`
    std::unique_ptr<GuardedCommand> command = {};
    Fd shown_variables = {};    // of the guard of `command`
    bool is_launching = false;  // see Schedule::on_launch()

    bool awaits_start() const { return stage > Stage::free && stage < Stage::running; }
  };

  void in_background(Worker& worker, Worker::Stage stage, Findings given, std::function<void(Findings&)> task,
                     void (Workers::*then)(Worker&, Findings&));
  void look(Worker& worker);
  void on_looked(Worker& worker, Findings& found);
  bool has_limited_look(const Worker& worker) const;
  void on_opened(Worker& worker, Findings& found);
  void launch(Worker& worker);
  Status start_guarded(Worker& worker, CommandOptions options);
  Instant deadline_of(const Worker& worker) const;
  void on_guard_event(Worker& worker);
  void end_launch(Worker& worker, bool has_started);
  void on_command_end(Worker& worker);
  void examine_end(Worker& worker, Duration time_for_survivors);
  void on_ended(Worker& worker, Findings& found);
  void on_failure(Worker& worker, const std::string& last_lines);
  void end_for_file(HeldItem& item, const FileState& file, ItemEnd if_regular);
  void fail(Worker& worker, const FailureText& text);
  void give_back(Worker& worker);
  void set_free(Worker& worker);
  void tell(const Worker& worker, const Warning& warning) const;
  void check_for_unstoppable();

  Run& run_;
  Invocation& invocation_;
  Dispatcher& dispatcher_;
  WorkerGuards& guards_;
  HeldItems& held_ = dispatcher_.held();
  const Batch& batch_ = invocation_.batch;
  const Settings& settings_ = run_.settings;
  const std::vector<int> descriptors_ = run_.locks->descriptors();  // of the kernel lock of NAME
  std::vector<Worker> workers_;
  const ArgumentRoom room_;                      // of a command without items
  std::pair<std::string, std::string> program_;  // the last that was found: as typed, and its path
  Fd child_signals_;
  Instant next_resume_ = k_never;
  Backoff unstoppable_pauses_{Milliseconds(100), std::chrono::seconds(30)};
  Instant next_unstoppable_check_ = k_never;
};

}  // namespace klock
