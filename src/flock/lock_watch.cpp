// SPDX-License-Identifier: MIT
#include "flock/lock_watch.hpp"

#include <sys/inotify.h>

#include <array>
#include <cstring>

namespace klock {
namespace {

bool is_same_lock(const FileLock& ours, const std::optional<FileLock>& seen) {
  if (!seen || seen->file != ours.file || seen->shared != ours.shared || seen->waits) return false;
  return seen->locker == ours.locker || (seen->locker == 0 && ours.locker != getpid());
}

bool still_uses(const FileLockUser& user, const FileLock& lock) {
  return user.pid != 0 && is_same_lock(lock, lock_of_descriptor(user.pid, user.fd));
}

// The kernel hands the list out page by page. If another lock ends between two pages, a line is skipped: so
// one reading without our lock proves nothing.
bool is_listed(const FileLock& lock) {
  for (int reading = 0; reading < 3; ++reading)
    for (const FileLock& seen : locks_on(lock.file))
      if (seen == lock) return true;
  return false;
}

}  // namespace

LockWatch::LockWatch(const std::string& link, const FileLockUser& likely_user)
    : lock_(likely_user.lock), user_(likely_user), closes_(inotify_init1(IN_CLOEXEC | IN_NONBLOCK)) {
  // Without it the regular looks have to do.
  if (inotify_add_watch(closes_.get(), link.c_str(), IN_CLOSE) < 0) closes_.reset();
}

bool LockWatch::was_closed() {
  std::array<char, 4096> events;
  const ssize_t size = read(closes_.get(), events.data(), events.size());
  inotify_event event{};
  for (std::size_t at = 0; static_cast<ssize_t>(at) < size; at += sizeof event + event.len) {
    std::memcpy(&event, events.data() + at, sizeof event);
    if (event.len == 0) return true;  // one with a name is about a file within a locked directory
  }
  return false;
}

bool LockWatch::has_ended() {
  // The event comes just before the lock ends, so the next looks follow quickly. An unlock has no event.
  if (was_closed())
    looks_.restart();
  else if (BootClock::now() < next_look_)
    return false;
  const bool held = is_held();
  next_look_ = BootClock::now() + looks_.next();
  return !held;
}

bool LockWatch::is_held() {
  if (still_uses(user_, lock_)) return true;
  // In a container the list leaves out a lock whose locker has ended.
  if (!is_listed(lock_)) return lock_.locker != getpid() && find_user();
  if (may_find_user_) may_find_user_ = find_user();
  return true;
}

bool LockWatch::find_user() {
  std::vector<FileLockUser> users = users_of(lock_);
  if (users.empty()) users = users_of(lock_);  // a daemon may have forked and ended during the search
  if (!users.empty()) user_ = users.front();
  return !users.empty();
}

std::vector<FileLockUser> users_of(const FileLock& lock) {
  std::vector<FileLockUser> users;
  for (FileLockUser& user : users_of(lock.file))
    if (is_same_lock(lock, user.lock) && (users.empty() || users.back().pid != user.pid))
      users.push_back(std::move(user));
  return users;
}

}  // namespace klock
