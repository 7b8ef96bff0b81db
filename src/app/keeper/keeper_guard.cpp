// SPDX-License-Identifier: MIT
#include "app/keeper/keeper_guard.hpp"

#include "app/keeper/keeper.hpp"
#include "holder/hold_label.hpp"
#include "proc/procfs.hpp"
#include "util/command_line.hpp"
#include "util/files/descriptors.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>

namespace klock {
namespace {

// A keeper counts as frozen when it has not renewed for half of the lease, and at least for this long.
constexpr Duration k_least_silence = std::chrono::milliseconds(2500);
constexpr Duration k_guard_poll = std::chrono::milliseconds(100);
constexpr int k_most_wakes = 20;  // after so many polls, a keeper counts as deaf to SIGCONT
constexpr Duration k_last_message_time = std::chrono::seconds(5);

void become_guard(const KeeperGuard::Options& options, std::vector<int> kept) {
  prctl(PR_SET_PDEATHSIG, SIGCONT);  // we may be frozen when the keeper dies
  // The name and the command line keep `pkill -9 klock` from killing both processes.
  prctl(PR_SET_NAME, k_guard_name);
  set_command_line(k_guard_name);
  // `force-release --stale` must not take us for work under an earlier hold of the script.
  for (const char* name : {"KLOCK_TOKEN", "KLOCK_HELD"})
    if (char* const value = std::getenv(name)) std::memset(value, 0, std::strlen(value));
  if (!options.work.keeps_stderr) options.output.forget_inherited();
  kept.insert(kept.end(), options.work.fds.begin(), options.work.fds.end());
  kept.insert(kept.end(), options.lock_fds.begin(), options.lock_fds.end());
  kept.push_back(options.output.fd());
  close_all_but(kept);
}

// Waits until `until` at most, and returns true if the keeper has died. A byte from the keeper is no death;
// see KeeperGuard::forget_stderr().
bool hears_of_death(int socket, Instant until, CallerStderr& output) {
  while (wait_ready(socket, POLLIN, until, {}) != Ready::timeout) {
    if (char byte = 0; recv(socket, &byte, 1, MSG_DONTWAIT) != 1) return true;
    output.forget_inherited();
  }
  return false;
}

// SIGCONT does nothing to a keeper that is merely cut off from the store.
void await_death(pid_t keeper, int socket, const KeeperGuard::Shared& shared,
                 const KeeperGuard::Options& options) {
  const Duration ttl = options.ttl;
  const auto overdue_at = [&] {
    const Instant deadline = shared.deadline;
    return deadline == k_never ? k_never : deadline - ttl + std::max(ttl / 2, k_least_silence);
  };
  int wakes = 0;
  while (!hears_of_death(socket, std::max(overdue_at(), BootClock::now() + k_guard_poll), options.output)) {
    const Instant now = BootClock::now();
    wakes = now >= overdue_at() ? wakes + 1 : 0;
    const bool is_deaf =
        wakes > k_most_wakes || (wakes > 0 && facts_of(keeper).value_or(ProcessFacts{}).state == 't');
    const bool is_stuck = is_deaf && options.stops && !shared.is_stopping && !shared.is_dismissed &&
                          now >= shared.deadline.load() - options.margins.stop / 2;
    if (wakes > 0) kill(keeper, is_stuck ? SIGKILL : SIGCONT);
    if (is_stuck) break;
  }
  // The socket closes before we are adopted, and the search for orphans goes by our new parent.
  for (const Instant limit = BootClock::now() + k_guard_poll;
       getppid() == keeper && BootClock::now() < limit;)
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
}

void tell_work(const KeeperGuard::Options& options, const Warning& warning, int harmless, Duration time) {
  options.output.write(
      options.work.listeners(), [say = options.say, warning] { say(warning.what, warning.hint); }, true,
      harmless, BootClock::now() + time);
}

void report_death(const KeeperGuard::Options& options, Instant stop_at, int harmless) {
  std::string hint = "the work is stopped";
  if (!options.stops)
    hint = "the work goes on, but its lock does not (--on-lost warn)";
  else if (stop_at > BootClock::now())
    hint = "nobody renews the lease, so the work is stopped before the lease ends";
  tell_work(options, {"the keeper has died", hint}, harmless, std::min(k_guard_poll, options.ttl / 10));
}

// The lease is good until its end, so the work gets the chance to finish. Returns whether it has to be
// stopped.
bool await_time_to_stop(Instant deadline, const KeeperGuard::Options& options, int harmless) {
  if (!options.work.needs_lock()) return false;
  const Instant stop_at = deadline != k_never ? deadline - options.margins.stop : BootClock::now();
  report_death(options, stop_at, harmless);
  if (!options.stops) return false;
  for (bool is_releasing = false; !is_releasing && BootClock::now() < stop_at;) {
    sleep_until(std::min(stop_at, BootClock::now() + k_guard_poll), {});
    is_releasing = options.work.is_releasing();
    if (!options.work.needs_lock()) return false;
  }
  return true;
}

// Returns a warning if a part of the work goes on.
std::optional<Warning> end_work_by(Instant deadline, const KeeperGuard::Options& options, int harmless) {
  const bool has_lease = deadline != k_never;
  Fd label = has_lease ? label_hold(id_for_keeper_guard(options.hold_id)) : Fd();
  std::optional<ProcessStop> stop;
  if (await_time_to_stop(deadline, options, harmless)) stop.emplace(options.work.stop_plan());
  while (stop) {
    if (options.work.is_releasing()) stop->spare_shell();
    const Instant next = stop->tend(has_lease ? deadline - options.margins.kill : k_never);
    if (!stop->any_alive()) break;
    // Without a lease, our descriptors keep the lock for a process that we may not kill.
    if (has_lease && stop->is_stuck())
      return Warning{"klock may not stop the work, which goes on without the lock", "end it yourself"};
    sleep_until(next, {});
  }
  label.reset();
  for (const int fd : options.lock_fds) close(fd);
  return options.work.last_warning(stop);
}

}  // namespace

void KeeperGuard::start(const Options& options) {
  auto shared = map_shared<Shared>();
  if (!shared) return;
  shared_ = *std::move(shared);
  shared_->deadline = options.deadline;
  const pid_t keeper = getpid();
  signal(SIGCHLD, SIG_DFL);  // the pid of a dead guard must not pass to another process
  if (options.stops && options.work.last_resort != 0) switch_.emplace().arm(options.work.last_resort);
  auto child = KeeperFork::make();
  if (!child) return;
  pid_ = child->pid;
  socket_ = std::move(child->socket);
  if (pid_ != 0) return;
  const std::array<int, 2> ends = switch_ ? switch_->fds() : std::array{-1, -1};
  become_guard(options, {socket_.get(), ends[0], ends[1]});
  await_death(keeper, socket_.get(), *shared_, options);
  if (shared_->is_dismissed) _exit(0);
  const auto warning = end_work_by(shared_->deadline, options, socket_.get());
  if (switch_) switch_->disarm();
  if (warning) tell_work(options, *warning, socket_.get(), k_last_message_time);
  _exit(0);
}

void KeeperGuard::extend(Instant deadline) {
  if (shared_ != nullptr) shared_->deadline = deadline;
}

void KeeperGuard::note_stop() {
  if (shared_ != nullptr) shared_->is_stopping = true;
}

void KeeperGuard::forget_stderr() const {
  if (pid_ > 0) send(socket_.get(), "\n", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void KeeperGuard::dismiss() {
  if (switch_) switch_->disarm();
  reap();
}

void KeeperGuard::reap() {
  if (pid_ <= 0) return;
  shared_->is_dismissed = true;  // a sandbox may deny kill(2)
  if (kill(pid_, SIGKILL) == 0) TEMP_FAILURE_RETRY(waitpid(pid_, nullptr, 0));
  pid_ = 0;
}

}  // namespace klock
