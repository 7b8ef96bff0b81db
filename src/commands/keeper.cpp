// SPDX-License-Identifier: MIT
#include "commands/keeper.hpp"

#include "config/duration.hpp"
#include "lease/hold_mark.hpp"
#include "lease/renewer.hpp"
#include "output/message.hpp"
#include "supervise/keeper_process.hpp"
#include "supervise/others_stderr.hpp"
#include "supervise/process_kind.hpp"
#include "supervise/signals.hpp"
#include "util/descriptors.hpp"
#include "util/procfs.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>

namespace klock {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration k_release_time = seconds(10);
constexpr char k_shell_ended[] = "the shell has ended";
constexpr char k_word = '\n';  // over the socket: "ready", and then "confirmed"

class KeeperProcess {
 public:
  KeeperProcess(Fd line, const KeeperOptions& options)
      : options_(options),
        line_(std::move(line)),
        deadline_(options.lease.deadline),
        renewer_(
            options.session, options.lease, options.ttl,
            [this](Instant deadline) { deadline_.store(deadline); }, Renewer::WhenAsked::go_on) {}

  [[noreturn]] void run() {
    if (!settle()) _exit(1);
    if (options_.begin) options_.begin();
    for (;;) {
      arm_timer(timer_.get(), std::min(next_due(), options_.shell.look()));
      std::array<pollfd, 5> fds{pollfd{terminate_.get(), POLLIN, 0}, pollfd{options_.shell.fd(), POLLIN, 0},
                                pollfd{line_.get(), POLLIN, 0}, pollfd{renewer_.event_fd(), POLLIN, 0},
                                pollfd{timer_.get(), POLLIN, 0}};
      if (poll(fds.data(), fds.size(), -1) < 0) continue;
      if (fds[0].revents != 0 || fds[1].revents != 0)
        release_and_end(options_.shell.has_ended() ? k_shell_ended : "the keeper was ended by TERM");
      if (fds[2].revents != 0) hear();
      if (fds[3].revents != 0)
        for (const RenewalEvent& event : renewer_.take_events())
          std::visit([this](const auto& one) { on(one); }, event);
      on_time(BootClock::now());
    }
  }

 private:
  bool settle() {
    terminate_ = become_keeper(options_.shell.fd());
    timer_.reset(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
    const Status ready = prepare();
    const std::string said =
        ready ? std::string(1, k_word) : ready.error().what + k_word + ready.error().hint;
    return send(line_.get(), said.data(), said.size(), MSG_NOSIGNAL) > 0 && ready;
  }

  Status prepare() {
    if (!terminate_ || !timer_) return system_failure("the keeper could not start", errno);
    mark_ = mark_hold(options_.id);
    if (!mark_) return system_failure("the keeper could not start: memfd_create", errno);
    return renewer_.reserve();
  }

  void hear() {
    char word = 0;
    const ssize_t got = read(line_.get(), &word, 1);
    if (got < 0 && errno == EINTR) return;
    if (got != 1) release_and_end("klock died before the shell had its lock");
    line_.reset();
  }

  Instant next_due() const { return std::min({start_at_, warn_at(), release_at_, kill_at_}); }

  // When the shell has to be told that the lease will end, if nothing else extends it.
  Instant warn_at() const {
    const Instant deadline = deadline_.load();
    if (!options_.signal_when_lost || deadline == k_never || release_at_ != k_never) return k_never;
    return deadline - options_.grace;
  }

  void on_time(Instant now) {
    if (now >= start_at_) start_at_ = renewer_.start_or_look() ? k_never : now + k_start_again;
    if (now >= release_at_) release_and_end("the lease could not be renewed");
    if (now >= kill_at_) kill_shell();
    if (now < warn_at()) return;
    tell("the lease ends in " + format_duration(std::chrono::floor<milliseconds>(deadline_.load() - now)) +
             " and could not be renewed",
         signalled());
    options_.shell.send(shell_signal());
    release_at_ = deadline_.load();
    renewer_.stop();
  }

  void on(const Trouble& trouble) {
    tell("the lease can't be renewed just now: " + trouble.error.what, "trying again");
  }
  void on(const Recovered&) { tell("the lease is renewed again", {}); }
  void on(const Reclaimed&) {}
  void on(const Lost& lost) {
    const bool by_token = lost.removed && lost.removed->released;
    const bool wanted = options_.signal_when_lost || lost.removed;
    if (lost.removed && !by_token)
      tell(*lost.removed);
    else if (!by_token && release_at_ == k_never)
      tell("the lease was lost: " + lost.why, wanted ? signalled() : "");
    if (!by_token && wanted && release_at_ == k_never) options_.shell.send(shell_signal());
    _exit(0);  // nothing of ours is left to release
  }
  void on(const StopAsked& asked) {
    if (asked.request.released) release_and_end("klock release");
    tell(asked.request);
    // The hold stays while the shell lives. Only a shell that handles the signal needs time to clean up.
    const auto shell = facts_of(options_.shell.pid());
    const bool hears = shell && !shell->ignores(shell_signal()) && !is_interactive_shell(*shell);
    options_.shell.send(shell_signal());
    kill_at_ = std::min(kill_at_, BootClock::now() + (hears ? options_.clean_up : options_.grace));
  }

  void kill_shell() {
    kill_at_ = k_never;
    tell("this shell still runs after the forced release", "it is sent SIGKILL");
    if (!options_.shell.send(SIGKILL) && !options_.shell.has_ended())
      release_and_end("the shell is another user's and could not be stopped");
  }

  // Interactive shells ignore TERM. On HUP they end, and their jobs with them.
  int shell_signal() const {
    const auto shell = facts_of(options_.shell.pid());
    return options_.signal == SIGTERM && shell && is_interactive_shell(*shell) ? SIGHUP : options_.signal;
  }

  std::string signalled() const { return "this shell is sent SIG" + signal_name(shell_signal()); }

  void tell(const StopRequest& order) { tell(describe_release(order), signalled()); }

  void tell(const std::string& what, const std::string& hint) {
    const Fd shells = stderr_.open();
    if (!shells || dup2(shells.get(), STDERR_FILENO) < 0) return;
    options_.tell(what, hint);
    release_standard(options_.shell.fd());
  }

  [[noreturn]] void release_and_end(const char* why) {
    renewer_.stop();
    const Instant now = BootClock::now();
    const Instant limit = std::min(deadline_.load(), now + k_release_time);
    options_.session.explain_end(EventKind::gave_up, why);
    if (now < limit)
      static_cast<void>(options_.session.release(limit, {}));
    else
      options_.session.note_lost("the lease ended by itself before the release");
    _exit(0);
  }

  const KeeperOptions& options_;
  const OthersStderr stderr_{options_.shell};
  Fd line_;
  Fd terminate_;
  Fd mark_;   // the hold is not dead while we live
  Fd timer_;  // counts time in suspend, which poll(2) does not
  std::atomic<Instant> deadline_;
  Renewer renewer_;
  Instant start_at_{};            // of the renewing
  Instant release_at_ = k_never;  // set: the shell was told that the lease ends
  Instant kill_at_ = k_never;     // set: the shell was told of a forced release
};

}  // namespace

Result<Keeper> Keeper::start(const KeeperOptions& options) {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return system_failure("cannot create a socket to the keeper", errno);
  Fd ours = off_standard(Fd(ends[0]));
  Fd keepers = off_standard(Fd(ends[1]));
  options.session.prepare_fork();
  const pid_t pid = fork();
  if (pid < 0) return system_failure("cannot start the keeper", errno);
  if (pid == 0) {
    ours.reset();
    KeeperProcess(std::move(keepers), options).run();
  }
  keepers.reset();
  Keeper keeper(std::move(ours), pid);
  char word = 0;
  ssize_t got = -1;
  do got = read(keeper.line_.get(), &word, 1);
  while (got < 0 && errno == EINTR);
  if (got != 1) return failure(ErrorKind::system, "the keeper could not start");
  if (word == k_word) return keeper;
  // It says why not, and in a second line what to do.
  const std::string said = word + read_all(keeper.line_.get(), 1000);
  const std::size_t end = said.find(k_word);
  return failure(ErrorKind::system, said.substr(0, end), said.substr(end + 1));
}

Keeper::~Keeper() {
  if (!line_) return;
  line_.reset();
  while (waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

void end_keepers(std::string_view id) {
  for (const pid_t pid : all_processes()) {
    if (!marks_hold(pid, id)) continue;
    const auto keeper = OtherProcess::open(pid);
    // Check again: the pid may have been reused before we opened it.
    if (keeper && marks_hold(pid, id)) keeper->send(SIGTERM);
  }
}

Status Keeper::confirm() {
  if (send(line_.get(), &k_word, 1, MSG_NOSIGNAL) != 1)
    return system_failure("the keeper has ended already", errno);
  line_.reset();
  return {};
}

}  // namespace klock
