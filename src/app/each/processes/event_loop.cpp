// SPDX-License-Identifier: MIT
#include "app/each/processes/event_loop.hpp"

#include "app/each/processes/workers.hpp"
#include "app/locking/lease_advice.hpp"
#include "supervise/suspension.hpp"
#include "supervise/terminal.hpp"
#include "util/system_calls.hpp"
#include "util/threads/task_pool.hpp"

namespace klock {
namespace {

class EventLoop final : public TaskRunner {
 public:
  EventLoop(Run& run, const Batch& batch, WorkerGuards& guards, InvocationState& state, MarkStore* host_marks,
            TaskPool tasks)
      : run_(run),
        batch_(batch),
        guards_(guards),
        state_(state),
        host_marks_(host_marks),
        tasks_(std::move(tasks)) {}

  Result<Dispatched> dispatch() {
    KLOCK_CHECK(dispatcher_.begin(workers_));
    if (auto suspension = Suspension::open()) suspension_.emplace(*std::move(suspension));
    guards_.table().has_begun = true;
    if (const Status counted = run_.locks->set_command_started(true); !counted)
      tell_unwritten(context_, batch_.request.name, counted.error().what);
    run_.locks->do_deferred_work();
    KLOCK_CHECK(holds_.start());
    while (const auto until = dispatcher_.advance()) wait(*until);
    dispatcher_.finish();
    return Dispatched{std::move(invocation_.end), dispatcher_.held().lacks_marks()};
  }

 private:
  void run(std::function<void()> task, std::function<void()> then) override {
    tasks_.run(std::move(task), std::move(then));
  }
  void flush(std::function<void()> then) override {
    const auto warning = std::make_shared<std::optional<Warning>>();
    run([warning, disks = disks_] { *warning = disks->run(); },
        [this, warning, then = std::move(then)] {
          if (*warning) invocation_.tell((*warning)->what, (*warning)->hint);
          then();
        });
  }
  std::size_t disk_errors() const override { return disks_ ? disks_->errors() : 0; }
  Status check_disks(std::size_t earlier_errors) const override { return disks_->check(earlier_errors); }

  // The terminal sends a signal to the commands too, so we have to hear of it before we hear of their end.
  void wait(Instant until) {
    enum : std::size_t { signals, suspension, guard, holds, tasks, messages, workers };
    fds_ = {{run_.signals.fd(), POLLIN, 0},
            {suspension_ ? suspension_->fd() : -1, POLLIN, 0},
            {invocation_.end.stopped == StopCause::guard_gone ? -1 : run_.command->event_fd(), POLLIN, 0},
            {holds_.fd(), POLLIN, 0},
            {tasks_.fd(), POLLIN, 0},
            invocation_.messages.wanted()};
    workers_.add_descriptors(fds_);
    poll_or_exit(fds_, poll_timeout(std::min(until, workers_.next_due())));
    take_signals();  // poll(2) may have looked at them before it found a command's end
    if (fds_[suspension].revents != 0) suspend();
    if (fds_[guard].revents != 0 && run_.command->next_event().value_or(std::nullopt))
      dispatcher_.stop(StopCause::guard_gone);
    workers_.serve(std::span(fds_).subspan(workers));
    if (fds_[holds].revents != 0) dispatcher_.take_hold_news();
    if (fds_[tasks].revents != 0) tasks_.finish_tasks();
    invocation_.messages.flush();
  }

  // Signals that have come together count as one.
  void take_signals() {
    int ending_signal = 0;
    while (const auto signal = run_.signals.take()) {
      const int number = static_cast<int>(signal->ssi_signo);
      const bool ends_invocation = asks_batch_to_end(number, run_.plan.command.stop_signal);
      if (ends_invocation && ending_signal == 0) ending_signal = number;
      workers_.forward(*signal, ends_invocation);
    }
    if (ending_signal != 0) dispatcher_.on_ending_signal(ending_signal);
  }

  void suspend() {
    if (!invocation_.lock.lost) tell_of_suspension(context_, batch_.request.name, workers_.safe_until());
    obey_pending(SIGTSTP);
  }

  Run& run_;
  const Batch& batch_;
  WorkerGuards& guards_;
  InvocationState& state_;
  MarkStore* const host_marks_;
  const Context& context_ = run_.context();
  TaskPool tasks_;
  const std::shared_ptr<DiskFlush> disks_ =
      context_.settings.sync.value ? std::make_shared<DiskFlush>(batch_.output_place()) : nullptr;
  PipelinedHolds holds_{context_, batch_.store_access, run_.command.get()};
  Invocation invocation_{batch_,          context_,         run_.locks->first(),
                         guards_.table(), guards_.limits(), holds_,
                         *this,           host_marks_,      run_.witness ? &*run_.witness : nullptr};
  Dispatcher dispatcher_{invocation_, state_};
  Workers workers_{run_, invocation_, dispatcher_, guards_};
  std::optional<Suspension> suspension_;
  std::vector<pollfd> fds_;
};

}  // namespace

// The commands run under NAME, but the variables of a single hold are those of their item.
void begin_invocation(Run& run) {
  for (const std::string& variable : begin_work(run)) {
    const std::string name = variable.substr(0, variable.find('='));
    if (name == "KLOCK_HELD" || name == "KLOCK_PLACES")
      setenv(name.c_str(), variable.c_str() + name.size() + 1, 1);
    else
      unsetenv(name.c_str());
  }
  unsetenv("KLOCK_ITEM");
}

Result<Dispatched> dispatch_items(Run& run, const Batch& batch, WorkerGuards& guards, InvocationState& state,
                                  MarkStore* host_marks) {
  KLOCK_TRY(tasks, TaskPool::open());
  return EventLoop(run, batch, guards, state, host_marks, std::move(tasks)).dispatch();
}

}  // namespace klock
