// SPDX-License-Identifier: MIT
#include "commands/flock_keeper.hpp"

#include "flock/lock_users.hpp"
#include "lease/hold_mark.hpp"
#include "lease/renewer.hpp"
#include "supervise/keeper_process.hpp"
#include "supervise/others_stderr.hpp"
#include "supervise/signals.hpp"
#include "util/descriptors.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>

#include <array>
#include <atomic>
#include <cerrno>

namespace klock {
namespace {

constexpr Duration k_kill_again = std::chrono::milliseconds(100);  // a process may have forked meanwhile

class FlockKeeper {
 public:
  explicit FlockKeeper(const FlockKeeperOptions& options)
      : options_(options),
        settings_(options.context.settings),
        watch_(options.watch),
        deadline_(options.hold.lease.deadline),
        renewer_(
            *options.hold.session, options.hold.lease, settings_.ttl.value,
            [this](Instant deadline) { deadline_.store(deadline); }, Renewer::WhenAsked::go_on) {}

  Status prepare() {
    timer_.reset(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
    mark_ = mark_hold(options_.id);
    if (!timer_ || !mark_) return system_failure("cannot start the keeper", errno);
    return renewer_.reserve();
  }

  [[noreturn]] void run(Fd& ready) {
    Fd terminate = become_keeper(timer_.get());
    send(ready.get(), "\n", 1, MSG_NOSIGNAL);
    ready.reset();
    for (;;) {
      arm_timer(timer_.get(), std::min({start_at_, stop_at(), kill_at(), watch_.next_look()}));
      std::array<pollfd, 5> fds{pollfd{terminate.get(), POLLIN, 0}, pollfd{options_.socket.fd(), POLLIN, 0},
                                pollfd{renewer_.event_fd(), POLLIN, 0}, pollfd{watch_.fd(), POLLIN, 0},
                                pollfd{timer_.get(), POLLIN, 0}};
      if (poll(fds.data(), fds.size(), -1) < 0) continue;
      if (watch_.has_ended() && !users_.any_alive()) release_and_end();
      if (fds[0].revents != 0) {
        terminate.reset();
        stop("the keeper was sent TERM");
      }
      if (fds[1].revents != 0) answer();
      for (const RenewalEvent& event : renewer_.take_events())
        std::visit([this](const auto& one) { on(one); }, event);
      on_time();
    }
  }

 private:
  void answer() {
    question_ = options_.socket.take_question();
    if (!watch_.is_held() && !users_.any_alive()) release_and_end();
    if (!stopping_) KeeperSocket::answer_held(question_);
    question_.reset();
  }

  bool stops_when_lost() const { return settings_.on_lost.value == OnLost::stop; }

  // By then all must be dead. Finding them takes time too.
  Instant last_moment() const {
    const Instant deadline = deadline_.load();
    return stops_when_lost() && deadline != k_never ? deadline - settings_.ttl.value / 20 : k_never;
  }
  Instant stop_at() const {
    const Instant last = last_moment();
    return stopping_ || last == k_never ? k_never : last - kill_after_within_lease(settings_);
  }
  Instant kill_at() const { return stopping_ && !killing_ ? std::min(kill_at_, last_moment()) : kill_at_; }

  void on_time() {
    const Instant now = BootClock::now();
    if (now >= start_at_) start_at_ = renewer_.start_or_look() ? k_never : now + k_start_again;
    if (now >= stop_at()) stop("the lease could not be renewed");
    if (now < kill_at()) return;
    killing_ = true;
    // Another user's processes can only be waited for.
    const bool reached = users_.signal(SIGKILL);
    if (!reached && lost_) release_and_end();
    kill_at_ = BootClock::now() + (reached ? k_kill_again : 10 * k_kill_again);
  }

  void on(const Trouble& trouble) { tell("cannot renew the lease: " + trouble.error.what, "trying again"); }
  void on(const Recovered&) { tell("the lease is renewed again", {}); }
  void on(const Reclaimed&) {}
  void on(const StopAsked& asked) { stop(describe_release(asked.request)); }
  void on(const Lost& lost) {
    lost_ = true;
    const std::string why =
        lost.removed ? describe_release(*lost.removed) : "the lease was lost: " + lost.why;
    if (lost.removed || stops_when_lost() || stopping_) return stop(why);
    why_ = why;
    tell(why, "other hosts can take the lock now (--on-lost warn)");
    release_and_end();
  }

  void stop(const std::string& why) {
    if (std::exchange(stopping_, true)) return;
    why_ = why;
    tell(why, "stopping the processes that hold the file");
    users_.signal(options_.signal);
    kill_at_ = BootClock::now() + kill_after_within_lease(settings_);
  }

  // We have no standard error of our own: a pipe that we kept open would keep its reader waiting.
  void tell(const std::string& what, const std::string& hint) const {
    for (const FileLockUser& user : users_of(watch_.lock())) {
      const auto process = OtherProcess::open(user.pid);
      const Fd its = process ? OthersStderr(*process).open() : Fd();
      if (!its || dup2(its.get(), STDERR_FILENO) < 0) continue;
      options_.context.say.tell(about(options_.hold.name, what, options_.context.store->describe(), hint));
      return release_standard(timer_.get());
    }
  }

  [[noreturn]] void release_and_end() {
    renewer_.stop();
    LockSession& session = *options_.hold.session;
    const Instant limit = std::min(deadline_.load(), store_deadline(settings_));
    session.explain_end(EventKind::released, why_);
    if (lost_ || BootClock::now() >= limit)
      session.note_lost(why_);
    else
      static_cast<void>(session.release(limit, {}));
    // Now, as the end of a process that has used inotify takes milliseconds.
    question_.reset();
    options_.socket.close();
    _exit(0);
  }

  const FlockKeeperOptions& options_;
  const Settings& settings_;
  LockWatch& watch_;
  LockUsers users_{watch_.lock()};  // empty until a stop
  Fd mark_;                         // for --stale: the hold is not dead while we live
  Fd timer_;                        // counts time in suspend, which poll(2) does not
  Fd question_;                     // being answered
  std::atomic<Instant> deadline_;
  Renewer renewer_;
  std::string why_ = "the file was closed or unlocked";  // for the log
  Instant start_at_{};                                   // of the renewing
  Instant kill_at_ = k_never;
  bool stopping_ = false;
  bool killing_ = false;
  bool lost_ = false;
};

}  // namespace

Error keep_while_locked(const FlockKeeperOptions& options, Fd& ready) {
  FlockKeeper keeper(options);
  if (auto prepared = keeper.prepare(); !prepared) return std::move(prepared).error();
  keeper.run(ready);
}

Result<KeeperFork> KeeperFork::make() {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return system_failure("cannot start the keeper", errno);
  Fd parents(ends[0]);
  Fd childs(ends[1]);
  const pid_t child = fork();
  if (child < 0) return system_failure("cannot start the keeper", errno);
  return KeeperFork{child, std::move(child == 0 ? childs : parents)};
}

std::optional<int> KeeperFork::await() const {
  char byte = 0;
  if (TEMP_FAILURE_RETRY(read(line.get(), &byte, 1)) == 1) return std::nullopt;
  int status = SIGKILL;
  TEMP_FAILURE_RETRY(waitpid(pid, &status, 0));
  return status;
}

}  // namespace klock
