// SPDX-License-Identifier: MIT
#include "flock/lock_watch.hpp"

#include "flock/keeper_socket.hpp"
#include "proc/procfs.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/interrupt.hpp"

#include <linux/magic.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

namespace klock {
namespace {

// The holder of the turn may be frozen, or no klock at all.
constexpr Duration k_longest_wait_for_list = std::chrono::seconds(10);
constexpr Duration k_time_to_exit = std::chrono::milliseconds(250);

bool is_same_lock(const FileLock& ours, const std::optional<FileLock>& seen) {
  if (!seen || !seen->is_on_file_of(ours) || seen->shared != ours.shared || seen->waits) return false;
  return seen->locker == ours.locker || (seen->locker == 0 && ours.locker != pid_in_proc());
}

bool has_lock(const FileLockUser& user, const FileLock& lock, const std::optional<ByteRange>& tag) {
  return is_same_lock(lock, user.lock) && (user.lock.locker != 0 || !tag || has_byte_lock(user, tag->start));
}

// The kernel hands out /proc/locks page by page, and skips a line if another lock ends between two pages. So
// one reading without our lock proves nothing, and we read up to `readings` times. Returns nullopt if the
// list cannot be read, as when the host has run out of descriptors.
std::optional<std::vector<FileLock>> listed_holders(const FileLock& lock, int readings = 3) {
  std::vector<FileLock> holders;
  for (int reading = 0;
       reading < readings && std::find(holders.begin(), holders.end(), lock) == holders.end(); ++reading) {
    auto listed = locks_on(lock.file);
    if (!listed) return std::nullopt;
    for (FileLock& seen : *listed)
      if (!seen.waits) holders.push_back(std::move(seen));
  }
  return holders;
}

bool may_be_in_list(const FileLock& lock) {
  constexpr int k_readings = 10;
  const auto holders = listed_holders(lock, k_readings);
  return !holders || std::find(holders->begin(), holders->end(), lock) != holders->end();
}

// A hardened service has no /proc/locks, or another file in its place.
bool has_lock_list() {
  struct statfs mount {};
  return statfs("/proc/locks", &mount) == 0 && mount.f_type == PROC_SUPER_MAGIC &&
         access("/proc/locks", R_OK) == 0;
}

}  // namespace

LockWatch::LockWatch(const std::string& link, const std::string& path, const FileLockUser& likely_user,
                     const TiedHold& hold, std::optional<LockProbe> early_probe)
    : lock_(likely_user.lock),
      user_(likely_user),
      file_(link, path),
      successor_tag_(successor_tag(hold.id)),
      closes_(inotify_init1(IN_CLOEXEC | IN_NONBLOCK)) {
  // Without inotify, the periodic checks have to suffice.
  if (inotify_add_watch(closes_.get(), link.c_str(), IN_CLOSE) < 0) closes_.reset();
  trusts_list_ = has_lock_list() && (lock_.locker == pid_in_proc() || is_initial_pid_namespace());
  // Without the list only the probe can tell, and the file may be out of reach by the time that we need it.
  if (!trusts_list_)
    probe_ = early_probe && early_probe->is_possible() ? *std::move(early_probe) : LockProbe(link);
  // Other readers may keep the file locked for ever, so the probe is not enough to see the end of a reader.
  if (lock_.shared && !trusts_list_ && is_same_lock(lock_, lock_of_descriptor(0, user_.fd)))
    own_tag_ = tag_description(user_.fd, hold.place);
  if (has_known_user())
    if (auto process = ProcessHandle::open(user_.pid)) first_user_.emplace(*std::move(process));
}

bool LockWatch::was_closed() {
  std::array<char, 4096> events;
  const ssize_t size = read(closes_.get(), events.data(), events.size());
  inotify_event event{};
  for (std::size_t at = 0; static_cast<ssize_t>(at) < size; at += sizeof event + event.len) {
    std::memcpy(&event, events.data() + at, sizeof event);
    if (event.len == 0) return true;  // an event with a name is about a file within a locked directory
  }
  return false;
}

// Each close wakes the keepers of all readers, so their cost would grow with the square of their number.
bool LockWatch::is_among_busy_readers() {
  constexpr int k_most_closes = 2;
  return ++other_closes_ > k_most_closes && lock_.shared && first_user_ && first_user_->fd() >= 0 &&
         !first_user_->has_ended();
}

// A keeper that waits for its turn does not listen to closes, for the same reason.
int LockWatch::fd() const {
  if (turn_missed_since_ != k_never) return -1;
  return ignores_closes_ ? hidden_user_fd() : closes_.get();
}

LockWatch::Seen LockWatch::check_if_due() {
  const bool has_close = was_closed() && turn_missed_since_ == k_never;
  const bool is_of_other = has_close && has_known_user();
  ignores_closes_ = is_of_other && is_among_busy_readers();
  // The kernel reports a close just before the lock ends, so after a close the pauses start short again. An
  // unlock causes no event, which is why we also poll.
  if (has_close && !is_of_other)
    pauses_.restart();
  else if (BootClock::now() < next_check_)
    return Seen::held;
  if (!has_close) other_closes_ = 0;
  const Seen seen = check_in_turn().value_or(Seen::held);
  next_check_ = BootClock::now() + pauses_.next();
  return seen;
}

// The probe stays open between checks, because each close would wake all keepers of the file.
void LockWatch::open_probe() {
  if (!probe_ || !probe_->is_possible()) probe_.emplace(file_);
}

// Beside other readers, only /proc/locks shows the end of our lock, and each reading holds up every file lock
// of the host. If the readers end together, the file is free before most of their keepers have had a turn.
std::optional<LockWatch::Seen> LockWatch::check_in_turn() {
  const Instant missed_since = std::exchange(turn_missed_since_, k_never);
  if (!lock_.shared || !trusts_list_) return check();
  if (confirm_user()) return Seen::held;
  const Fd turn = bind_abstract("klock-lock-list/" + std::to_string(geteuid()), SOCK_STREAM);
  const bool is_taken = !turn && errno == EADDRINUSE;
  const Instant now = BootClock::now();
  if (is_taken) turn_missed_since_ = std::min(missed_since, now);
  if (!is_taken || now >= turn_missed_since_ + k_longest_wait_for_list) return check();
  open_probe();
  if (probe_->is_locked(true) != false) return std::nullopt;
  probe_.reset();
  return Seen::ended;
}

bool LockWatch::confirm_user() {
  const Instant now = BootClock::now();
  if (!has_known_user()) return false;
  user_seen_at_ = now;
  if (trusts_list_) probe_.reset();
  return true;
}

LockWatch::Seen LockWatch::check() {
  if (confirm_user()) return Seen::held;
  open_probe();
  const Seen seen = check_without_user();
  if (seen == Seen::ended) probe_.reset();
  return seen;
}

// An exiting process shows no descriptors, but its locks end only one by one. The keepers of all its files
// would search the whole host meanwhile. Returns true if it has waited.
bool LockWatch::await_exit_of_user() const {
  if (!may_find_user_ || !first_user_ || first_user_->pid() != user_.pid || first_user_->has_ended() ||
      !facts_of(user_.pid).value_or(ProcessFacts{}).is_exiting)
    return false;
  sleep_until(BootClock::now() + k_time_to_exit, Interrupt{first_user_->fd()});
  return true;
}

LockWatch::Seen LockWatch::check_without_user() {
  std::optional<bool> is_locked = probe_->is_locked(lock_.shared);
  if (is_locked != false && await_exit_of_user()) is_locked = probe_->is_locked(lock_.shared);
  if (is_locked == false) return Seen::ended;
  // The lock may end during the slow search for its user, and an open probe would then make umount(8) fail.
  if (trusts_list_ && may_find_user_) probe_.reset();
  const Seen seen = check_in_proc();
  if (seen != Seen::locked_unseen) return seen;
  if (!probe_) probe_.emplace(file_);
  if (tags_show_end()) return Seen::ended;
  if (trusts_list_ && (lock_.shared || !is_locked)) return may_be_in_list(lock_) ? Seen::held : Seen::ended;
  if (is_locked) return seen;
  // If neither the probe nor the list can tell whether the file is locked, the lock counts as held only while
  // a hidden process lives that may have the descriptor.
  return has_hidden_heir() ? Seen::held : Seen::ended;
}

bool LockWatch::has_known_user() const {
  return user_.pid != 0 && is_same_lock(lock_, lock_of_descriptor(user_.pid, user_.fd));
}

std::string LockWatch::path_at_user() const {
  return link_target(in_proc(user_.pid, "fd/" + std::to_string(user_.fd)));
}

std::vector<ProcessFacts> LockWatch::known_users() const {
  std::vector<ProcessFacts> found;
  for (auto one = has_known_user() ? facts_of(user_.pid) : std::nullopt; one; one = facts_of(one->parent))
    if (const auto seen = lock_of_descriptor(one->pid, user_.fd);
        seen && has_lock({one->pid, user_.fd, *seen}, lock_, own_tag_))
      found.insert(found.begin(), *one);
  return found;
}

bool LockWatch::has_unkept_lock() const {
  const auto now = user_.pid != 0 ? lock_of_descriptor(user_.pid, user_.fd) : std::nullopt;
  if (!now || !now->is_on_file_of(lock_) || is_same_lock(lock_, now)) return false;
  // A reader's keeper is found by the pid that took the lock, which a container forgets when that process
  // ends.
  if (now->shared && now->locker == 0 && Keepers().has_reader_beside(*now)) return false;
  // flock(1) may be just about to end.
  const bool has_locker = now->locker != 0 && !those_that_live_on({{.pid = now->locker, .name = {}}}).empty();
  // Meanwhile a script's loop may have closed the descriptor, and locked it again with another keeper.
  const auto is_unchanged = [&] { return is_same_lock(*now, lock_of_descriptor(user_.pid, user_.fd)); };
  return !has_locker && is_unchanged() && !Keepers().ask_about(*now) && is_unchanged();
}

bool LockWatch::tags_show_end() const {
  if (is_tag_present(probe_->fd(), successor_tag_)) return true;
  return own_tag_ &&
         (is_tag_absent(probe_->fd(), *own_tag_) || is_unlocked_with_byte(user_, own_tag_->start));
}

std::optional<ProcessFacts> LockWatch::hidden_user() const {
  auto process = user_.pid != 0 && is_our_proc() ? facts_of(user_.pid) : std::nullopt;
  if (!process && first_user_ && first_user_->pid() == user_.pid && !first_user_->has_ended())
    return ProcessFacts{.pid = user_.pid, .name = {}};  // hidepid hides the whole process
  // If the process started after we last saw the lock's user, it is another process with a reused pid.
  if (process && (process->started > user_seen_at_ || process->state == 'Z' || !process->is_hidden()))
    process.reset();
  return process;
}

// Whether a living process may have the lock unseen: /proc hides its descriptors, and it is either the last
// known user of the lock, or was started in the caller's process session since this klock began.
bool LockWatch::has_hidden_heir() const {
  const std::vector<pid_t> processes = all_processes();
  return hidden_user() || std::any_of(processes.begin(), processes.end(), [this](pid_t pid) {
           const auto process = getsid(pid) == session_ ? facts_of(pid) : std::nullopt;
           return process && process->state != 'Z' && process->is_hidden() && process->started >= begun_;
         });
}

// Called when the file is locked, or the probe cannot tell. Finds out from /proc whether the watched lock is
// still held, or has ended and perhaps been followed by another.
LockWatch::Seen LockWatch::check_in_proc() {
  std::vector<FileLock> holders = listed_holders(lock_).value_or(std::vector<FileLock>());
  const bool is_listed = std::find(holders.begin(), holders.end(), lock_) != holders.end();
  if (is_listed && !may_find_user_) return Seen::held;
  // A lock that is missing from /proc/locks has ended, except in a container: there the list leaves out a
  // lock once the process that took it has ended.
  if (!is_listed && !holders.empty() && (lock_.locker == pid_in_proc() || is_initial_pid_namespace()))
    return Seen::ended;
  // The other locks may have ended during the slow reading, which saves the far slower search.
  if (holders.empty() && trusts_list_ && LockProbe(file_).is_locked(lock_.shared) == false)
    return Seen::ended;
  // A forking daemon may escape one search, so the second one reads the low descriptors again.
  for (const Descriptors which : {Descriptors::low, Descriptors::all})
    for (FileLockUser& user : users_of(lock_.file, which, user_.fd)) {
      if (has_lock(user, lock_, own_tag_)) {
        user_ = std::move(user);
        user_seen_at_ = BootClock::now();
        return Seen::held;
      }
      holders.push_back(std::move(user.lock));
    }
  may_find_user_ = false;
  if (is_listed) return Seen::held;
  const bool is_replaced =
      std::any_of(holders.begin(), holders.end(), [this](auto& other) { return is_ended_by(other); });
  // To find no user proves nothing: a mapping keeps a lock too, and /proc hides descriptors in many ways.
  return is_replaced ? Seen::ended : Seen::locked_unseen;
}

// Whether `other` could not have been granted while the watched lock lasted.
bool LockWatch::is_ended_by(const FileLock& other) const {
  return other.is_on_file_of(lock_) && !is_same_lock(lock_, other) && !(other.shared && lock_.shared);
}

std::vector<FileLockUser> LockWatch::users(Descriptors which) const {
  return users_of(lock_, which, user_.fd, own_tag_);
}

std::vector<FileLockUser> users_of(const FileLock& lock, Descriptors which, int likely_fd,
                                   const std::optional<ByteRange>& tag) {
  std::vector<FileLockUser> users;
  for (FileLockUser& user : users_of(lock.file, which, likely_fd))
    if (has_lock(user, lock, tag) && (users.empty() || users.back().pid != user.pid))
      users.push_back(std::move(user));
  return users;
}

}  // namespace klock
