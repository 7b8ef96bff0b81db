// SPDX-License-Identifier: MIT
#include "commands/flock_keeper.hpp"

#include "supervise/others_stderr.hpp"

namespace klock {

StopPlan stop_plan_for_file(const FileLock& lock, int signal, Duration grace) {
  const auto find = [lock](bool thorough) {
    std::vector<ProcessFacts> found;
    if (!thorough) return found;
    for (const FileLockUser& user : users_of(lock))
      if (auto process = facts_of(user.pid)) found.push_back(*std::move(process));
    return found;
  };
  return {.find = find, .spares_daemons = true, .signal = signal, .grace = grace};
}

const char* LockedFile::end(bool is_stopping) {
  question_ = socket_.take_question();
  if (question_ ? !watch_.is_held() : watch_.has_ended()) return "the file was closed or unlocked";
  if (question_ && !is_stopping) KeeperSocket::answer_held(question_);
  question_.reset();
  return nullptr;
}

Fd LockedFile::open_stderr() const {
  for (const FileLockUser& user : users_of(watch_.lock()))
    if (const auto process = OtherProcess::open(user.pid))
      if (Fd its = OthersStderr(*process).open()) return its;
  return {};
}

// The end of a process that has used inotify takes milliseconds, and nobody should wait for that.
void LockedFile::close() {
  question_.reset();
  socket_.close();
}

}  // namespace klock
