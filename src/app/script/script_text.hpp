// SPDX-License-Identifier: MIT
// Guesses from the text of a shell's script whether its hold will end before the work that it acquires for.
// The text is not parsed, so only the usual forms are recognised. A text that cannot be read gives false.
#pragma once

#include "proc/process_facts.hpp"

namespace klock {

// Guesses from the arguments whether this is `sh -c 'klock acquire NAME'`: the -c text has " acquire " and no
// `;`, `&&`, `& ` or newline. Does not check that the process is a shell.
bool only_acquires(const ProcessFacts& process);

// The text of a shell's -c, or of its script if that is a short file.
class ScriptText {
 public:
  explicit ScriptText(ProcessFacts shell);

  // Like only_acquires(), but other commands may come first.
  bool ends_with_acquire() const;
  // Likewise for the manual's `lock=$(klock acquire NAME) && eval "$lock" || exit` in a script file or a
  // Makefile. With any other `sh -c`, somebody is only trying the line.
  bool ends_with_evaluated_acquire() const;
  // Guesses whether the shell will end in `exec setsid PROGRAM` without a release, and
  // setsid will fork, as it does in the leader of a process group.
  bool ends_in_forking_setsid() const;
  // Guesses whether the whole script is `until klock acquire -n NAME; do sleep 1; done`, or a wrapper as in
  // `./retry klock acquire NAME`.
  bool only_retries_acquire() const;
  // Guesses whether the process, which need not be a shell, is a wrapper around `klock "$@"`.
  bool only_passes_on_arguments() const;
  // Guesses whether each release ends a trap or the script, or comes just before `exit`, so that the script
  // means to hold the lock until its end.
  bool releases_only_to_end() const;
  // Guesses whether each release is in a trap, or in a function that only traps call.
  bool releases_only_in_traps() const;
  // Guesses whether the shell is a subshell that does no work after it has acquired, as in `take_lock | tee
  // log` or `list | while read name; do ACQUIRE; done`.
  bool is_idle_subshell() const;

 private:
  ProcessFacts shell_;
  std::string text_;
};

}  // namespace klock
