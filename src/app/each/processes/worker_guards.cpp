// SPDX-License-Identifier: MIT
#include "app/each/processes/worker_guards.hpp"

#include "app/run/survivors.hpp"
#include "app/stop/unstoppable.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

namespace klock {
namespace {

constexpr std::size_t k_spare_descriptors = 64;
constexpr std::size_t k_descriptors_of_worker = 6;  // for its guard, its variables and its output
// While the guard gets the two descriptors of each lock anew, it has them twice, and some of released locks.
constexpr std::size_t k_descriptors_of_lock = 5;

}  // namespace

Result<std::unique_ptr<WorkerGuards>> WorkerGuards::plan(Run& run, const Batch& batch) {
  std::unique_ptr<WorkerGuards> guards(new WorkerGuards(run, batch));
  KLOCK_TRY(table, map_shared<HoldTable>());
  guards->table_ = std::move(table);
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return system_failure("cannot create a pipe to the guard", errno);
  guards->guards_end_.reset(ends[0]);
  guards->each_guard_.reset(ends[1]);

  rlimit original{};
  getrlimit(RLIMIT_NOFILE, &original);
  rlimit limit = original;
  limit.rlim_cur = std::max(limit.rlim_cur, std::min<rlim_t>(limit.rlim_max, 8 * HoldTable::k_rows));
  guards->most_descriptors_ = setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : original.rlim_cur;

  KLOCK_TRY(options, make_command_options(batch.request, run.settings));
  options.original_mask = run.signals.original_mask();
  options.ignore_chld = run.signals.chld_was_ignored();
  options.file_limit = original;
  options.file_mask = umask(0);
  umask(*options.file_mask);
  options.kept_fds = {ends[1]};
  options.serves_again = true;
  options.report_start = batch.request.delay > Duration::zero();
  options.on_outlived = [&run](const SignalDenied& denied, Instant) {
    run.warn(warn_of_denied_signal(denied));
  };
  options.on_missed = [&run] { run.warn(warn_of_missed(Plan(), {})); };
  guards->options_ = std::move(options);

  run.plan.command.kept_fds = {ends[0]};
  return guards;
}

ScheduleLimits WorkerGuards::limits() const {
  const EachRequest& request = batch_.request;
  const bool has_leases = run_.context().store->capabilities().leases;
  const std::size_t free = most_descriptors_ - std::min(most_descriptors_, k_spare_descriptors);
  const std::size_t parallel = std::clamp<std::size_t>(
      free / (k_descriptors_of_worker + (has_leases ? 0 : k_descriptors_of_lock)), 1, request.parallel);
  const std::size_t for_locks =
      has_leases ? SIZE_MAX
                 : (free - std::min(free, parallel * k_descriptors_of_worker)) / k_descriptors_of_lock;
  const std::size_t most_holds = std::clamp(for_locks, parallel, HoldTable::k_rows);
  return {parallel,
          std::min(request.max_args, most_holds / parallel),
          most_holds,
          run_.settings.wait.value,
          request.max_failures,
          run_.settings.sync.value,
          request.retries,
          request.retry_delay,
          request.delay};
}

CommandOptions WorkerGuards::options_for(std::size_t worker) const {
  CommandOptions options = options_;
  options.on_success = [this, worker] { table_->has_succeeded.at(worker) = true; };
  return options;
}

void WorkerGuards::fork_first() {
  first_guards_.resize(limits().parallel);
  for (std::size_t worker = 0; worker < std::min(first_guards_.size(), batch_.texts.size()); ++worker) {
    CommandOptions options = options_for(worker);
    options.argv.clear();
    first_guards_[worker] = GuardedCommand::prepare(std::move(options)).value_or(nullptr);
  }
}

std::unique_ptr<GuardedCommand> WorkerGuards::take_first_of(std::size_t worker) {
  return std::move(first_guards_.at(worker));
}

void WorkerGuards::await_all() const {
  wait_ready(guards_end_.get(), POLLIN, k_never, {});
}

}  // namespace klock
