// SPDX-License-Identifier: MIT
// What the klock process and its guard exchange: shared memory, messages to the guard, and reports from it.
#pragma once

#include "supervise/guarded_command.hpp"
#include "supervise/stop_margins.hpp"

#include <sys/types.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>

namespace klock {

// Texts in shared memory, each of which ends in NUL. Only the used part takes up memory.
class SharedTexts {
 public:
  // Returns false, and leaves the content undefined, if the texts do not fit.
  bool assign(const std::vector<std::string>& texts) {
    std::size_t used = 0;
    for (const std::string& text : texts) {
      if (text.size() >= bytes_.size() - used) return false;
      std::memcpy(bytes_.data() + used, text.c_str(), text.size() + 1);
      used += text.size() + 1;
    }
    size_.store(used);
    return true;
  }

  std::vector<char*> texts() {
    std::vector<char*> found;
    char* const end = bytes_.data() + size_.load();
    for (char* text = bytes_.data(); text < end; text += std::strlen(text) + 1) found.push_back(text);
    return found;
  }

 private:
  std::atomic<std::size_t> size_{0};
  std::array<char, 160 * 1024> bytes_;  // for the longest item of a batch; unused pages cost nothing
};

// Whom a guard serves: the run that has forked it, nobody, or the run of GuardState::later_run.
enum class GuardDuty : std::uint8_t { first_run, idle, later_run };

// The memory that the klock process and the guard share. It has what each must know without a message,
// because the other may be frozen or dead.
struct GuardState {
  std::atomic<std::int64_t> deadline_ns{INT64_MAX};  // the end of the lease, as an Instant
  std::atomic<StopCause> stop{StopCause::none};      // why the klock process wants a stop; set only once
  std::atomic<std::int64_t> most_kill_after_ns{INT64_MAX};  // see GuardedCommand::bound_kill_after()
  std::atomic<bool> stays{false};  // see GuardedCommand::is_guard_staying(); the klock process clears it
  std::atomic<int> passed_on{0};   // the guard writes these two; see CommandEnded
  std::atomic<int> outlasted{0};
  // The command's process writes the next four members itself, between its fork and its exec.
  std::atomic<pid_t> command{0};
  std::atomic<bool> in_group{false};  // the command has entered its process group
  // The signals that were pending for klock when the command entered klock's group; HUP is bit 0.
  std::atomic<std::uint64_t> missed{0};
  std::atomic<int> exec_error{0};  // the errno of a failed exec
  std::atomic<GuardDuty> duty{
      GuardDuty::first_run};  // the guard sets `idle`, and the klock process ends that
  SharedTexts environment;    // NAME=VALUE
  SharedTexts later_run;      // of its CommandOptions: `program`, and then `argv`

  Duration kill_after(const CommandOptions& options) const {
    return std::min(options.kill_after, Duration(most_kill_after_ns.load(std::memory_order_relaxed)));
  }
  Instant deadline() const { return Instant(Duration(deadline_ns.load(std::memory_order_relaxed))); }
};
static_assert(std::atomic<std::int64_t>::is_always_lock_free && std::atomic<StopCause>::is_always_lock_free);

// Each message to the guard is one datagram, and EOF on the socket means that the other side is dead.
// `start` starts the command, and `forward` passes a signal on to it. `spread` is for a signal that the
// command's group has got from the terminal: with --tree the guard sends it to the processes outside that
// group. `wake` makes the guard read GuardState again, or brings new lock descriptors. `more` brings
// descriptors that belong to the next message. Those of `add` do not replace the earlier ones.
enum class GuardMessageKind : std::int32_t { start, forward, spread, wake, more, add };
struct GuardMessage {
  GuardMessageKind kind{};
  std::int32_t value = 0;  // start: the group to join, or 0 for a new group; forward, spread: the signal
  std::int32_t descriptors = 0;  // how many come with the message
  std::int32_t has_output = 0;   // 1: the last of them is for the command's output, and not for a lock
};
inline constexpr std::size_t k_most_message_fds = 250;  // the kernel allows 253

enum class ReportKind : std::int32_t { started, not_started, too_late, suspended, refused, ended };
struct Report {
  ReportKind kind{};
  // `value` is the pid for `started`, the errno for `not_started`, the signal for `suspended`, and the wait
  // status for `ended`. It is unused for `too_late` (too little of the lease was left to start the command)
  // and for `refused` (a process could not be signalled).
  std::int32_t value = 0;
  std::int32_t stopped = 0;            // for `ended`: a StopCause
  SignalDenied refusal{};              // for `refused`
  Leftover leftover = Leftover::none;  // for `ended`
};

// The pause between checks of a process that cannot be stopped. It is long, as the process may run for hours.
inline constexpr Duration k_unstoppable_poll = std::chrono::milliseconds(200);

// When a stop has to begin, so that the command is dead by the deadline. Returns k_never if there is no
// deadline, or if the command may outlive it (--on-lost warn).
inline Instant stop_begins(const GuardState& shared, const CommandOptions& options) {
  const Instant deadline = shared.deadline();
  if (!options.stop_at_deadline || deadline == k_never) return k_never;
  return deadline - margins_of_command(shared.kill_after(options)).stop;
}

}  // namespace klock
