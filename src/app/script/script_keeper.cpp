// SPDX-License-Identifier: MIT
#include "app/script/script_keeper.hpp"

#include "app/script/release_notice.hpp"
#include "app/script/script_steps.hpp"
#include "app/stop/process_names.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/signals.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/files/descriptors.hpp"
#include "util/small_file.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

namespace klock {
namespace {

// A shell that may have a trap gets at least k_least_shell_grace, which is half of what force-release waits.
// Its trap runs only after the step has ended, so the shell also gets at least k_least_trap_time after the
// step's SIGKILL.
constexpr Duration k_least_shell_grace = std::chrono::seconds(15);
constexpr Duration k_least_trap_time = std::chrono::seconds(10);
constexpr Duration k_rest_of_trap = std::chrono::seconds(2);  // after its release
constexpr Duration k_poll_of_steps = std::chrono::milliseconds(100);
constexpr Duration k_longest_step_pause = std::chrono::seconds(1);
// A check costs more with each child of the shell. A pause of this many times that cost keeps the keeper
// below 5 percent of a processor.
constexpr int k_rest_factor = 20;
// If each acquire in a row of many woke all earlier keepers, the cost would grow with the square of the
// locks. So those keepers find the step after that row by their periodic check.
constexpr int k_most_acquires_followed = 3;
// The byte that is sent over the socket. From the keeper, this byte alone means "ready"; after a failure it
// separates the error from the hint. To the keeper, it means that the shell has received its hold.
constexpr char k_handshake = '\n';

std::string steps_address(std::string_view id) {
  return "klock-steps/" + std::string(id);
}

std::string keeper_address(std::string_view id) {
  return "klock-keeper/" + std::string(id);
}

// Best effort. Nobody accepts the connections, as they only serve to learn our pid.
Fd listen_as_keeper(std::string_view id) {
  Fd socket = above_stdio(bind_abstract(keeper_address(id), SOCK_STREAM));
  if (socket && listen(socket.get(), SOMAXCONN) != 0) socket.reset();
  return socket;
}

// If each release searched all keepers, the cost would grow with the square of the holds. But an older keeper
// does not listen, a sandbox may rule the socket out, and anybody can listen at such an address.
std::vector<pid_t> likely_keepers(std::string_view id) {
  const auto listener = peer_of(connect_abstract(keeper_address(id), SOCK_STREAM));
  return listener && has_hold_label(listener->pid, id) ? std::vector{listener->pid} : all_keepers();
}

class Script final : public KeptWork {
 public:
  Script(const KeeperOptions& options, const ProcessHandle& shell, int signal, Fd& socket)
      : options_(options),
        shell_(shell),
        signal_(signal),
        socket_(socket),
        steps_(shell, options.claim.token.id()),
        notices_(*options.context.store, options.claim.lock, options.claim.token) {}

  std::array<int, 3> fds() const override {
    if (steps_.is_shell_gone()) return {-1, -1, -1};
    return {shell_.fd(), socket_ || !step_ ? socket_.get() : step_->fd(), -1};
  }
  Instant next_check() const override { return std::min(shell_.look(), next_check_); }

  const char* end(bool is_stopping) override {
    const bool has_shell = !shell_.has_ended();
    note_end_of_step();
    if (!has_shell) {
      if (!steps_.is_shell_gone()) steps_.on_shell_end(is_stopping);
      next_check_ = BootClock::now() + k_poll_of_steps;
      if (steps_.keep_the_lock() && !is_stopping) {
        listener_ = 0;
        return nullptr;
      }
      return !is_stopping && was_cut_short() ? "the shell has ended during a step" : "the shell has ended";
    }
    follow_steps();
    if (!socket_ || wait_ready(socket_.get(), POLLIN, {}, {}) != Ready::descriptor) return nullptr;
    char byte = 0;
    const ssize_t got = read(socket_.get(), &byte, 1);
    socket_.reset();
    return got == 1 ? nullptr : "klock died before the shell had its lock";
  }

  bool was_cut_short() override { return steps_.were_cut_short(); }
  bool prepare_release(const std::function<void()>& answer) override {
    note_end_of_step();
    return steps_.prepare_release(answer);
  }
  bool may_release() const override { return true; }
  bool is_ending() const override {
    return !steps_.is_shell_gone() &&
           those_that_live_on({{.pid = shell_.pid(), .name = {}}}, k_poll_of_steps).empty();
  }
  bool has_asked_for_release() override { return notices_.has_arrived(); }

  StopPlan stop_plan() override {
    const Settings& settings = options_.context.settings;
    StopPlan plan = steps_.stop_plan();
    plan.grace = kill_after_within_lease(settings);
    if (steps_.is_releasing()) return plan;
    // Only a shell that may have a trap needs more time than its steps.
    const auto shell = facts_of(shell_.pid());
    const bool may_trap = shell && !shell->ignores(shell_signal()) && !is_interactive_shell(*shell);
    const Duration with_trap =
        std::max({k_least_shell_grace, settings.kill_after.value, plan.grace + k_least_trap_time});
    plan.shell = &shell_;
    plan.shell_signal = shell_signal();
    plan.shell_grace = may_trap ? with_trap : plan.grace;
    return plan;
  }

  std::string describe_stop() const override {
    if (steps_.is_releasing()) return "a step that still runs is stopped first";
    if (shell_.has_ended()) return "its steps are stopped";
    return "this shell is sent SIG" + signal_name(shell_signal()) + ", and its steps are stopped";
  }
  bool is_visible() const override { return is_our_proc() && (facts_of(shell_.pid()) || shell_.has_ended()); }
  std::optional<Warning> last_warning(const std::optional<ProcessStop>& stop) const override {
    if (!stop) return std::nullopt;
    const std::vector<ProcessFacts> shell{{.pid = shell_.pid(), .name = {}}};
    if (stop->has_spared_shell() && !those_that_live_on(shell, k_rest_of_trap).empty())
      return Warning{"the script has survived the stop: " + describe_survivors(shell),
                     "end its trap with exit"};
    return warn_of_surviving_steps(steps_.survivors());
  }
  std::vector<pid_t> listeners() const override {
    return shell_.has_ended() ? std::vector<pid_t>() : std::vector{shell_.pid()};
  }
  pid_t listener_to_keep() const override { return listener_; }
  pid_t main_process() const override { return shell_.pid(); }
  std::optional<GuardedWork> for_guard(bool /*has_lease*/) override {
    return GuardedWork{.fds = {shell_.fd(), notices_.fd()},
                       .needs_lock = [this] { return needs_lock(); },
                       .stop_plan = [this] { return stop_plan(); },
                       .listeners = [this] { return listeners(); },
                       .last_warning = [this](const auto& stop) { return last_warning(stop); },
                       .is_releasing = [this] { return notices_.has_arrived(); },
                       .keeps_stderr = true,
                       .last_resort = script_to_kill()};
  }
  void close() override { steps_.untag_shell(); }

 private:
  // A person's shell, or a program, may do much else than the work of this hold. A process group that the
  // script does not lead has the script's caller too.
  pid_t script_to_kill() const {
    const auto shell = facts_of(shell_.pid());
    if (!shell || !is_shell(*shell) || is_interactive_shell(*shell) || shell_.has_ended()) return 0;
    return getpgid(shell->pid) == shell->pid ? -shell->pid : shell->pid;
  }

  // Chooses the shell if its standard error is a pipe. After `exec 2> >(tee log)` the logger stands in for
  // the shell, because a logger cannot end while we keep its input open.
  void choose_listener(const ScriptSnapshot& script, const Steps& children) {
    // A shell may just be starting its logger. A program that has taken the shell's place needs no step.
    if (children.empty() && script.is_script) return;
    const ino_t errors = script.shell.errors;
    const auto logger = std::ranges::find_if(
        children, [&](const Step& one) { return !one.is_earlier && one.input == errors; });
    listener_ = logger == children.end() ? shell_.pid() : logger->pid;
    if (errors == 0) listener_ = 0;
  }

  bool needs_lock() {
    if (notices_.has_arrived()) return steps_.prepare_release({});
    if (!shell_.has_ended()) {
      steps_.look();
      return true;
    }
    if (!steps_.is_shell_gone()) steps_.on_shell_end(false);
    return is_our_proc() && steps_.were_cut_short();
  }

  // Nothing tells us when the shell starts a step. Mostly it does so when the step before has ended, so from
  // then on we look often again.
  void note_end_of_step() {
    if (!step_ || !step_->has_ended()) return;
    steps_.on_step_end(*step_);
    step_.reset();
    pauses_.restart();
    next_check_ = std::min(next_check_, std::max(BootClock::now() + pauses_.next(), rested_at_));
  }

  void follow_steps() {
    const Instant now = BootClock::now();
    if (now < next_check_) return;
    const Duration used = thread_processor_time();
    steps_.look();
    // One check may be slow by chance, as on a busy virtual machine, and must not leave the next steps
    // unseen.
    const Duration cost = thread_processor_time() - used;
    const Duration usual_cost = std::min(cost, std::exchange(last_cost_, cost));
    rested_at_ = now + std::min(usual_cost * k_rest_factor, k_longest_step_pause);
    next_check_ = std::max(now + pauses_.next(), rested_at_);
    if (!steps_socket_ && !steps_.notes().su_sessions.empty())
      steps_socket_ = above_stdio(bind_abstract(steps_address(options_.claim.token.id()), SOCK_DGRAM));
    const Steps children = children_in(steps_.notes().last, shell_.pid());
    choose_listener(steps_.notes().last, children);
    if (children.empty() || (step_ && step_->pid() == children.back().pid)) return;
    step_.reset();
    if (count_acquires(children.back()) > k_most_acquires_followed) return;
    if (auto step = ProcessHandle::open(children.back().pid)) step_.emplace(*std::move(step));
  }

  // Returns how many steps in a row, up to `step`, were seen to be `klock acquire`. A fork may yet become
  // one.
  int count_acquires(const Step& step) {
    if (step.only_forked) return 0;
    if (!runs_subcommand(step, "acquire")) return acquires_in_a_row_ = 0;
    return ++acquires_in_a_row_;
  }

  int shell_signal() const { return signal_for(facts_of(shell_.pid()).value_or(ProcessFacts{}), signal_); }

  const KeeperOptions& options_;
  const ProcessHandle& shell_;
  const int signal_;
  Fd& socket_;
  ScriptSteps steps_;
  ReleaseNotices notices_;
  const Fd address_ = listen_as_keeper(options_.claim.token.id());
  Fd steps_socket_;                    // its address is what has_steps_in_other_sessions() finds
  std::optional<ProcessHandle> step_;  // the youngest step at the last check
  Backoff pauses_{std::chrono::milliseconds(10), k_longest_step_pause};
  pid_t listener_ = 0;  // see listener_to_keep()
  int acquires_in_a_row_ = 0;
  Duration last_cost_{};  // the processor time of the last check
  Instant rested_at_{};
  Instant next_check_ = BootClock::now() + pauses_.next();
};

}  // namespace

Result<ScriptKeeper> ScriptKeeper::start(const KeeperOptions& options, const ProcessHandle& shell,
                                         int signal) {
  options.hold.prepare_fork();
  KLOCK_TRY(child, KeeperFork::make());
  if (child.pid == 0) {
    Script script(options, shell, signal, child.socket);
    const Status lasts = check_lease_lasts(options.lease);
    const Error error = lasts ? keep_hold(options, script, child.socket) : lasts.error();
    script.close();
    const std::string said = error.what + k_handshake + error.hint.text;
    send(child.socket.get(), said.data(), said.size(), MSG_NOSIGNAL);
    _exit(1);
  }
  ScriptKeeper keeper(std::move(child));
  const int socket = keeper.keeper_.socket.get();
  char byte = 0;
  if (TEMP_FAILURE_RETRY(read(socket, &byte, 1)) != 1)
    return failure(ErrorKind::system, "the keeper could not start");
  if (byte == k_handshake) return keeper;
  const std::string said = byte + read_all(socket, 1000);
  const std::size_t end = said.find(k_handshake);
  return failure(ErrorKind::system, said.substr(0, end), said.substr(end + 1));
}

ScriptKeeper::~ScriptKeeper() {
  if (!keeper_.socket) return;
  keeper_.socket.reset();
  TEMP_FAILURE_RETRY(waitpid(keeper_.pid, nullptr, 0));
}

Status ScriptKeeper::confirm() {
  if (send(keeper_.socket.get(), &k_handshake, 1, MSG_NOSIGNAL) != 1)
    return system_failure("the keeper has ended already", errno);
  keeper_.socket.reset();
  return {};
}

bool has_steps_in_other_sessions(std::string_view id) {
  return static_cast<bool>(connect_abstract(steps_address(id), SOCK_DGRAM));
}

std::optional<ProcessHandle> guard_without_keeper(std::string_view id) {
  for (const pid_t pid : all_processes())
    if (facts_of(pid).value_or(ProcessFacts{}).name == k_guard_name &&
        has_hold_label(pid, id_for_keeper_guard(id)))
      if (auto guard = ProcessHandle::open(pid)) return *std::move(guard);
  return std::nullopt;
}

std::vector<ProcessHandle> end_keepers(std::string_view id) {
  std::vector<ProcessHandle> keepers;
  for (const pid_t pid : likely_keepers(id)) {
    if (!has_hold_label(pid, id)) continue;
    auto keeper = ProcessHandle::open(pid);
    // Check again: the pid may have been reused before we opened it.
    if (keeper && has_hold_label(pid, id) && keeper->send(SIGTERM)) keepers.push_back(*std::move(keeper));
  }
  return keepers;
}

}  // namespace klock
