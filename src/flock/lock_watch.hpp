// SPDX-License-Identifier: MIT
// Tells when a flock(2) lock has ended, without having its descriptor: a copy would keep the lock alive.
#pragma once

#include "flock/file_reference.hpp"
#include "flock/file_tags.hpp"
#include "flock/lock_probe.hpp"
#include "proc/file_locks.hpp"
#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"
#include "util/backoff.hpp"
#include "util/fd.hpp"

#include <unistd.h>

namespace klock {

// Watches one flock(2) lock. Only one thread may use the object.
class LockWatch {
 public:
  enum class Seen {
    held,
    ended,
    locked_unseen  // the file is locked, but /proc does not show by whom
  };

  // The hold in a store that lasts as long as the lock. `place` is the store and the prefix.
  struct TiedHold {
    std::string place;
    std::string id;
  };

  // `link` is a path that leads to the file, and `path` is the file's real name. `likely_user` is a process
  // that has the lock and probably keeps it; if its pid is 0, the watch searches for such a process.
  // If this process too has the lock, it is at the descriptor `likely_user.fd`. `early_probe` was opened
  // before the work could change the file's owner or mode.
  LockWatch(const std::string& link, const std::string& path, const FileLockUser& likely_user,
            const TiedHold& hold, std::optional<LockProbe> early_probe);

  // Call check_if_due() when fd() is readable, or when the time next_check() has come.
  int fd() const;  // may be -1
  Instant next_check() const { return next_check_; }

  // Calls check_in_turn() if a descriptor of the file was closed or next_check() has come. Without an answer,
  // returns `held`.
  Seen check_if_due();
  // Checks now whether the lock is still held. If the process that was known to have the lock no longer has
  // it, this may search /proc, which takes some 20 ms or more, and wait up to 250 ms for that process to
  // exit.
  Seen check();
  // Like check(), but returns nullopt if a reader would have to read /proc/locks while another keeper does.
  // After ten seconds of that, it checks all the same.
  std::optional<Seen> check_in_turn();

  // Returns the process user() if it still lives but /proc now hides its descriptors, as after it has
  // executed a set-user-ID program.
  std::optional<ProcessFacts> hidden_user() const;
  int hidden_user_fd() const { return first_user_ ? first_user_->fd() : -1; }  // hidden_user() needs it

  // Whether the descriptor of user() was converted or locked anew, by a process that has ended and has left
  // no keeper. Blocks like Keepers::ask_about(), so close our own KeeperSocket first.
  bool has_unkept_lock() const;

  // Whether the end of the lock can only be guessed once its visible users have gone.
  bool has_to_guess() const { return !trusts_list_ && !(probe_ && probe_->is_possible()); }

  // Whether /proc shows that user() still has the lock. Takes microseconds.
  bool has_known_user() const;
  // The path that /proc shows for that process's descriptor, or "". Does not touch the file system.
  std::string path_at_user() const;
  // That process and those of its ancestors that have the lock at the same descriptor, parents first.
  std::vector<ProcessFacts> known_users() const;

  // See users_of().
  std::vector<FileLockUser> users(Descriptors which) const;

  const FileReference& file() const { return file_; }
  const FileLock& lock() const { return lock_; }
  pid_t user() const { return user_.pid; }  // the process that was last seen to have the lock; 0: none
  // The `likely_user`, if that process did have the lock; otherwise nullptr.
  const ProcessHandle* first_user() const { return first_user_ ? &*first_user_ : nullptr; }

 private:
  bool was_closed();
  bool is_among_busy_readers();
  void open_probe();
  bool confirm_user();
  bool await_exit_of_user() const;
  Seen check_without_user();
  Seen check_in_proc();
  bool has_hidden_heir() const;
  bool tags_show_end() const;
  bool is_ended_by(const FileLock& other) const;

  const FileLock lock_;
  FileLockUser user_;
  Instant user_seen_at_ = BootClock::now();
  bool may_find_user_ = true;
  // /proc/locks shows the lock to its end. In a container it does so only if we are the locker.
  bool trusts_list_ = false;
  const pid_t session_ = getsid(0);  // the caller's process session, which the keeper leaves only later
  const Instant begun_ = facts_of(getpid()).value_or(ProcessFacts{}).started;
  const FileReference file_;
  const ByteRange successor_tag_;
  std::optional<ByteRange> own_tag_;         // on the description that has the lock
  std::optional<ProcessHandle> first_user_;  // `likely_user`, watched even if /proc hides it later
  std::optional<LockProbe> probe_;           // with `trusts_list_`, open only while /proc shows no user
  Fd closes_;                                // inotify: reports when a descriptor of the file is closed
  Backoff pauses_{std::chrono::milliseconds(4), std::chrono::milliseconds(500)};
  Instant next_check_{};
  Instant turn_missed_since_ = k_never;
  int other_closes_ = 0;         // since the last check that has found none
  bool ignores_closes_ = false;  // until the next check, or the end of `first_user_`
};

// The processes besides this one that have a descriptor with `lock`, as far as we may see them. Each process
// is listed once. Reads all of /proc; see proc/file_locks.hpp. In a container the shared locks of ended
// lockers all look alike, unless `lock` has the `tag`.
std::vector<FileLockUser> users_of(const FileLock& lock, Descriptors which, int likely_fd = -1,
                                   const std::optional<ByteRange>& tag = std::nullopt);

}  // namespace klock
