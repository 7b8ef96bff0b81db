// SPDX-License-Identifier: MIT
#include "app/script/script_keeper.hpp"

#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/signals.hpp"
#include "util/small_file.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

// A shell that may have a trap gets at least k_least_shell_grace, which is half of what force-release waits.
// Its trap runs only after the step has ended, so the shell also gets at least k_least_trap_time after the
// step's SIGKILL.
constexpr Duration k_least_shell_grace = std::chrono::seconds(15);
constexpr Duration k_least_trap_time = std::chrono::seconds(10);
// The byte that is sent over the socket. From the keeper, this byte alone means "ready"; after a failure it
// separates the error from the hint. To the keeper, it means that the shell has received its hold.
constexpr char k_handshake = '\n';

class Script final : public KeptWork {
 public:
  Script(const KeeperOptions& options, const ProcessHandle& shell, int signal, Fd& socket)
      : options_(options), shell_(shell), signal_(signal), socket_(socket), earlier_(children()) {
    const auto facts = facts_of(shell_.pid());
    if (facts) orphans_.add_parent(*facts);
    is_interactive_ = facts && is_interactive_shell(*facts);
  }

  std::array<int, 2> fds() const override { return {shell_.fd(), socket_.get()}; }
  Instant next_check() const override { return std::min(shell_.look(), next_check_); }

  const char* end(bool /*is_stopping*/) override {
    if (shell_.has_ended()) {
      find_steps_left_behind();
      return was_cut_short() ? "the shell has ended during a step" : "the shell has ended";
    }
    if (BootClock::now() >= next_check_) record_awaited();
    if (!socket_ || wait_ready(socket_.get(), POLLIN, {}, {}) != Ready::descriptor) return nullptr;
    char byte = 0;
    const ssize_t got = read(socket_.get(), &byte, 1);
    socket_.reset();
    return got == 1 ? nullptr : "klock died before the shell had its lock";
  }

  bool was_cut_short() const override { return shell_.has_ended() && !awaited_.empty(); }
  bool prepare_release() override {
    find_interrupted(children());
    std::erase_if(interrupted_, has_ended);
    return is_releasing_ = !interrupted_.empty();
  }
  bool may_release() const override { return true; }

  StopPlan stop_plan() const override {
    const Settings& settings = options_.context.settings;
    const Duration grace = kill_after_within_lease(settings);
    if (is_releasing_) return {.find = [this](bool) { return steps(); }, .grace = grace};
    // Only a shell that may have a trap needs more time than its steps.
    const auto shell = facts_of(shell_.pid());
    const bool may_trap = shell && !shell->ignores(shell_signal()) && !is_interactive_shell(*shell);
    const Duration with_trap =
        std::max({k_least_shell_grace, settings.kill_after.value, grace + k_least_trap_time});
    return {.find = [this](bool) { return steps(); },
            .owns_orphan = has_our_token(),
            .grace = grace,
            .shell = &shell_,
            .shell_signal = shell_signal(),
            .shell_grace = may_trap ? with_trap : grace};
  }

  std::string describe_stop() const override {
    if (is_releasing_) return "a step that still runs is stopped first";
    if (shell_.has_ended()) return "its steps are stopped";
    return "this shell is sent SIG" + signal_name(shell_signal()) + ", and its steps are stopped";
  }
  bool is_visible() const override { return is_our_proc() && (facts_of(shell_.pid()) || shell_.has_ended()); }
  std::vector<pid_t> listeners() const override {
    if (!shell_.has_ended()) return {shell_.pid()};
    std::vector<pid_t> pids;
    for (const ProcessFacts& step : steps()) pids.push_back(step.pid);
    return pids;
  }
  pid_t main_process() const override { return shell_.pid(); }

 private:
  int shell_signal() const { return signal_for(facts_of(shell_.pid()).value_or(ProcessFacts{}), signal_); }

  std::vector<ProcessFacts> children() const {
    std::vector<ProcessFacts> found = all_children(shell_.pid());
    if (shell_.has_ended()) found.clear();  // the shell's pid may have been reused
    return found;
  }

  bool is_earlier(const ProcessFacts& child) const {
    return std::any_of(earlier_.begin(), earlier_.end(),
                       [&](const ProcessFacts& earlier) { return is_same_process(earlier, child); });
  }

  // Whether `child` is spared when the shell ends or releases: it is older than the hold, or it ignores
  // SIGHUP, as under nohup(1), and so is meant to outlive the shell. If the whole script runs under nohup,
  // all its steps ignore SIGHUP, and only those in the background are spared.
  bool may_outlive_hold(const ProcessFacts& child) const {
    return is_earlier(child) ||
           (child.ignores(SIGHUP) && (!shell_ignores_hup_ || looks_like_background(child)));
  }

  // Adds to `interrupted_` the steps that the shell has stopped waiting for; `now` has its current children.
  // A shell starts nothing new while it waits for a step. So if it has a new child and the step still runs,
  // we assume that the shell is in a trap for a fatal signal, and will never come back to that step.
  void find_interrupted(const std::vector<ProcessFacts>& now) {
    const auto was_awaited = [this](const ProcessFacts& child) {
      return std::ranges::any_of(all_at_last_check_,
                                 [&](auto& known) { return is_same_process(known, child); });
    };
    if (awaited_.empty() || std::ranges::all_of(now, was_awaited) || std::ranges::any_of(awaited_, has_ended))
      return;
    const auto shell = facts_of(shell_.pid());
    if (!shell || !is_shell(*shell) || is_interactive_shell(*shell)) return;
    for (const ProcessFacts& step : awaited_)
      if (!may_outlive_hold(step) && !looks_like_background(step)) interrupted_.push_back(step);
    awaited_.clear();
  }

  OrphanSearch::Test has_our_token() const {
    return [this](const ProcessFacts& orphan) { return runs_under_hold(orphan.pid, options_.id); };
  }

  // Sets `awaited_` to the steps that must not outlive the shell, which has ended. All steps of a killed
  // script are unfinished work, unlike the jobs of a person who closes a terminal. The shell's status may be
  // unknown or set by a trap, so a shell also counts as killed if all children that it waited for are still
  // running.
  void find_steps_left_behind() {
    if (!is_interactive_ && fatal_signal(shell_.wait_status()) != 0) {
      awaited_ = orphans_.find(checked_at_, has_our_token());
      awaited_.insert(awaited_.end(), all_at_last_check_.begin(), all_at_last_check_.end());
    } else if (std::any_of(awaited_.begin(), awaited_.end(), has_ended)) {
      awaited_.clear();
    }
    awaited_.insert(awaited_.end(), interrupted_.begin(), interrupted_.end());
    std::erase_if(awaited_, [this](auto& child) {
      return child.name == k_keeper_name || may_outlive_hold(child) || has_ended(child);
    });
  }

  std::vector<ProcessFacts> steps() const {
    std::vector<ProcessFacts> found = is_releasing_        ? interrupted_
                                      : shell_.has_ended() ? awaited_
                                                           : children();
    std::erase_if(found, [this](const ProcessFacts& child) { return is_earlier(child) || has_ended(child); });
    return found;
  }

  // Records the children that the shell is waiting for. They cannot be found any more once the shell has been
  // killed.
  void record_awaited() {
    const Instant now = BootClock::now();
    next_check_ = now + pauses_.next();
    std::vector<ProcessFacts> before = children();
    find_interrupted(before);
    const auto shell = before.empty() ? std::nullopt : facts_of(shell_.pid());
    if (shell) shell_ignores_hup_ = shell->ignores(SIGHUP);  // the script may have set a trap meanwhile
    std::vector<ProcessFacts> awaited = before;
    if (!shell || !waits_for_a_child(*shell))
      std::erase_if(awaited,
                    [&](const ProcessFacts& child) { return !shell || !captures_output_of(*shell, child); });
    if (!std::ranges::equal(before, children(), is_same_process)) awaited.clear();
    if (shell_.has_ended()) return;
    awaited_ = std::move(awaited);
    all_at_last_check_ = std::move(before);
    checked_at_ = now;
  }

  const KeeperOptions& options_;
  const ProcessHandle& shell_;
  const int signal_;
  Fd& socket_;
  const std::vector<ProcessFacts> earlier_;  // the shell's children from before the hold
  std::vector<ProcessFacts> awaited_;        // the children that the shell was waiting for at the last check
  std::vector<ProcessFacts> all_at_last_check_;  // all the shell's children at the last check, awaited or not
  std::vector<ProcessFacts> interrupted_;        // steps that the shell has stopped waiting for
  Instant checked_at_ = BootClock::now();        // when the last check began
  OrphanSearch orphans_;
  bool is_interactive_ = false;
  bool is_releasing_ = false;  // only `interrupted_` is to be stopped, as the shell has asked for the release
  bool shell_ignores_hup_ = facts_of(shell_.pid()).value_or(ProcessFacts{}).ignores(SIGHUP);
  Backoff pauses_{std::chrono::milliseconds(10), std::chrono::seconds(1)};
  Instant next_check_ = BootClock::now() + pauses_.next();
};

}  // namespace

Result<ScriptKeeper> ScriptKeeper::start(const KeeperOptions& options, const ProcessHandle& shell,
                                         int signal) {
  options.hold.prepare_fork();
  KLOCK_TRY(child, KeeperFork::make());
  if (child.pid == 0) {
    Script script(options, shell, signal, child.socket);
    const Error error = keep_hold(options, script, child.socket);
    const std::string said = error.what + k_handshake + error.hint;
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

std::vector<ProcessHandle> end_keepers(std::string_view id) {
  std::vector<ProcessHandle> keepers;
  for (const pid_t pid : all_processes()) {
    if (!has_hold_label(pid, id)) continue;
    auto keeper = ProcessHandle::open(pid);
    // Check again: the pid may have been reused before we opened it.
    if (keeper && has_hold_label(pid, id) && keeper->send(SIGTERM)) keepers.push_back(*std::move(keeper));
  }
  return keepers;
}

}  // namespace klock
