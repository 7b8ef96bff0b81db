// SPDX-License-Identifier: MIT
// Decides how a run has ended: its report, its exit status, and the messages that explain them.
#pragma once

#include "app/holds/command_outcome.hpp"
#include "app/wait/waiting.hpp"
#include "output/run_report.hpp"

#include <functional>
#include <string>

namespace klock {

// What the check of --unless says once the lock is held.
enum class Answer {
  work_is_done,  // the check has exited with 0: skip the command
  not_done,      // the check has exited with another status: run the command
  none           // the check could not be run, or a signal, stop or loss disturbed it: run nothing
};

Answer answer_of(const CommandOutcome& check);

// The result of a run: the report, the exit status, and the signal that klock should die of (0: none). The
// command's own status is used only if the command ran under the lock the whole time.
struct RunOutcome {
  explicit RunOutcome(std::string name) { report.name = std::move(name); }

  void settle(Outcome outcome, int status);
  void acquired(std::uint64_t fence);
  void interrupted(const ExitResult& end);
  void failed(const Error& error, int status);
  void found_lost_at_release() { lost_at_release_ = true; }
  void found_free() { free_ = true; }  // the release has left every lock free
  bool is_free() const { return free_; }

  // A callback that prints a message. Its arguments are what happened, and a hint.
  using Teller = std::function<void(const std::string&, const std::string&)>;

  // Reports that `program` could not be started. `error` is the errno value.
  void cannot_run(const std::string& program, int error, const std::string& hint, const Teller& tell);

  // Decides the outcome once the command has ended. Prints a message if the command could not be started, the
  // hold was lost or forced, --max-hold ran out, or the guard died.
  void decide(const CommandOutcome& end, const Settings& settings, const std::string& program,
              const Teller& tell);

  // Like decide(), for a run whose command was not started because the check of --unless answered
  // work_is_done or none.
  void decide_check(const CommandOutcome& end, Answer answer, const Settings& settings, const Teller& tell);

  RunReport report;
  int die_of = 0;

 private:
  void command_ended(int wait_status);
  void not_run(const std::string& why, int status, const std::string& hint, const Teller& tell);
  bool decide_loss(const CommandOutcome& end, bool forced, const Settings& settings, const std::string& who,
                   const Teller& tell);

  bool lost_at_release_ = false;
  bool free_ = false;
};

}  // namespace klock
