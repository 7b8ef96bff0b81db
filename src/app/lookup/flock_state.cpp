// SPDX-License-Identifier: MIT
#include "app/lookup/flock_state.hpp"

#include "flock/file_name.hpp"
#include "flock/keeper_socket.hpp"
#include "flock/lock_probe.hpp"
#include "holder/identity.hpp"
#include "proc/file_locks.hpp"
#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <map>

namespace klock {
namespace {

constexpr Duration k_time_for_names = std::chrono::milliseconds(500);

// "." and every name with a slash count as a lock file. Another name counts only if it is a regular file that
// is not executable: a lock called "backup" has nothing to do with a script or a directory of that name.
bool looks_like_lock_file(const std::string& name) {
  struct stat info {};
  if (name == "." || name.find('/') != name.npos) return true;
  return stat(name.c_str(), &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & S_IXUSR) == 0;
}

ProcessInfo describe_process(pid_t pid) {
  const ProcessFacts process = facts_of(pid).value_or(ProcessFacts{});
  ProcessInfo who = describe_self(process.name, {});
  who.pid = pid;
  struct stat info {};
  who.user = stat(process.path("").c_str(), &info) == 0 ? user_name(info.st_uid) : "";
  return who;
}

// Whether /proc/locks lists all file locks of this host. A container is not shown the locks of processes
// outside, and a sandbox may hide the whole list.
bool shows_all_locks() {
  struct stat info {};
  return is_initial_pid_namespace() && stat("/proc/locks", &info) == 0 && S_ISREG(info.st_mode);
}

// A reading of /proc/locks may skip a line, so only several readings without a lock count.
std::optional<std::vector<FileLock>> listed_locks(const std::string& file) {
  constexpr int k_readings = 5;
  auto listed = locks_on(file);
  for (int reading = 1; reading < k_readings && listed && listed->empty(); ++reading) listed = locks_on(file);
  return listed;
}

// The search is only for the names of the holders, and a server beside us may have a million descriptors. So
// it begins with the newest processes, and has a time limit.
std::vector<FileLockUser> find_users(const std::string& file, Descriptors which) {
  std::vector<FileLockUser> users;
  std::vector<pid_t> processes = is_our_proc() ? all_processes() : std::vector<pid_t>();
  std::erase(processes, getpid());
  const Duration limit = thread_processor_time() + k_time_for_names;
  for (; !processes.empty() && thread_processor_time() < limit; processes.pop_back()) {
    const std::vector<FileLockUser> more = users_of(file, living_thread_of(processes.back()), which);
    users.insert(users.begin(), more.begin(), more.end());
  }
  return users;
}

// Returns each lock on the file once, whether held or waited for, with the process to show for it. That is
// the process that took the lock, unless it has left the lock to other processes, as `flock 9` does.
std::vector<FileLockUser> locks_with_users(const std::string& path, Descriptors which) {
  const FileLock ours{.file = file_identity(path), .device = device_of(path)};
  std::vector<FileLockUser> found;
  const auto add = [&](const FileLockUser& user) {
    const auto known =
        std::find_if(found.begin(), found.end(), [&](auto& one) { return one.lock == user.lock; });
    if (known == found.end())
      found.push_back(user);
    else if (user.fd >= 0 && user.pid == user.lock.locker)
      *known = user;
  };
  const auto listed = shows_all_locks() ? listed_locks(ours.file) : std::nullopt;
  if (ours.file.empty() || (listed && listed->empty())) return found;
  for (const FileLockUser& user : find_users(ours.file, which)) add(user);
  // A lock may have ended during the search.
  for (const FileLock& lock : listed_locks(ours.file).value_or(std::vector<FileLock>()))
    add({lock.locker, -1, lock});
  const auto lacks_user = [](const FileLockUser& user) { return user.fd < 0 && !user.lock.waits; };
  if (which == Descriptors::low && std::ranges::any_of(found, lacks_user))
    return locks_with_users(path, Descriptors::all);
  // /proc/locks does not tell the files of btrfs subvolumes, or of the layers of an overlay, apart.
  std::erase_if(found, [&](const FileLockUser& user) { return !user.lock.is_on_file_of(ours); });
  const auto is_seen = [](const FileLockUser& user) { return user.fd >= 0; };
  if (!found.empty() && std::none_of(found.begin(), found.end(), is_seen) &&
      LockProbe(path).is_locked(true) == false)
    found.clear();
  return found;
}

// Matches the locks of one file with the store's holders and waiters. Each lock is compared with each of
// those, so what /proc tells of a process is read only once.
class LockOwners {
 public:
  // Guesses whether `who` is the owner of `lock`. A keeper takes the file lock itself, but appears in the
  // store as its shell, so a keeper's lock matches any `who` of this host.
  bool stands_for(const ProcessInfo& who, const FileLock& lock) {
    if (who.pid <= 0 || who.origin.empty() || who.origin != origin_) return false;
    if (who.pid == lock.locker) return true;
    const Seen& process = look_at(who.pid, lock);
    return (lock.locker == 0 && !process.name) ||
           std::ranges::count(process.descriptors, lock, &FileLockUser::lock) > 0 ||
           look_at(lock.locker, lock).name == k_keeper_name;
  }

 private:
  struct Seen {
    std::optional<std::string> name;  // nullopt: /proc does not show the process
    std::vector<FileLockUser> descriptors;
  };

  const Seen& look_at(pid_t pid, const FileLock& lock) {
    const auto [entry, is_new] = seen_.try_emplace(pid);
    if (const auto facts = is_new ? facts_of(pid) : std::nullopt)
      entry->second = {facts->name, users_of(lock.file, pid)};
    return entry->second;
  }

  const std::string origin_ = describe_self({}, {}).origin;
  std::map<pid_t, Seen> seen_;
};

void add_file_holder(LockState& state, const FileLockUser& user, LockOwners& owners) {
  for (const Waiter& waiter : state.waiters)
    if (owners.stands_for(waiter.who, user.lock)) return;
  const ProcessInfo process = describe_process(user.pid);
  for (Holder& holder : state.holders) {
    // A sandbox may have hidden from the holder which boot and namespace it is in.
    const bool has_left = holder.who.origin.empty() && holder.who.pid > 0 && !facts_of(holder.who.pid);
    const bool is_same = holder.who.host == process.host && (holder.who.pid == user.pid || has_left);
    if (holder.file_only || !(is_same || owners.stands_for(holder.who, user.lock))) continue;
    // The process on record may have left the lock to a child.
    if (user.fd >= 0 && users_of(user.lock.file, holder.who.pid).empty()) holder.who = process;
    return;
  }
  if (state.occupancy != Occupancy::held) state.mode = user.lock.shared ? Mode::shared : Mode::exclusive;
  state.occupancy = Occupancy::held;
  Holder& holder = state.holders.emplace_back();
  holder.who = process;
  holder.shares = user.lock.shared;
  holder.file_only = true;
}

void add_file_locks(LockState& state, const std::string& path, Descriptors which = Descriptors::low) {
  const std::vector<FileLockUser> users = locks_with_users(path, which);
  LockOwners owners;
  for (const FileLockUser& user : users)
    if (!user.lock.waits) add_file_holder(state, user, owners);
  for (const FileLockUser& user : users)
    if (user.lock.waits)
      state.waiters.push_back(
          {describe_process(user.pid), user.lock.shared ? Mode::shared : Mode::exclusive, {}});
}

// If `state` shows the file as free and /proc may hide locks, probes the file, and adds its holder, who may
// be unknown, if the file is locked. This is the last resort, because the probe locks a free file for a
// moment.
void add_hidden_lock(LockState& state, const std::string& path) {
  if (state.occupancy != Occupancy::free || !state.waiters.empty() || shows_all_locks()) return;
  const LockProbe probe(path);
  if (probe.is_locked(true) != true) return;
  add_file_locks(state, path, Descriptors::all);
  if (state.occupancy != Occupancy::free) return;
  state.occupancy = Occupancy::held;
  Holder& holder = state.holders.emplace_back();
  holder.shares = probe.is_locked(false) == false;
  holder.file_only = true;
  state.mode = holder.shares ? Mode::shared : Mode::exclusive;
}

}  // namespace

std::optional<LockName> file_lock_for(const std::string& prefix, const std::string& name) {
  auto path = flock_path(name);
  if (!path && (name.starts_with("flock:") || !looks_like_lock_file(name))) return std::nullopt;
  if (!path) path = real_path(name);
  const std::string stored = flock_name(*path);
  return LockName{.name = stored, .key = prefix + stored, .file = *path};
}

std::optional<std::string> file_pattern_for(const std::string& pattern) {
  if (!pattern.starts_with('/') && !pattern.starts_with("./")) return std::nullopt;
  return flock_name(real_path(pattern));
}

Result<LockName> lock_to_inspect(const std::string& prefix, const std::string& name,
                                 const std::optional<std::string>& key) {
  auto lock = make_lock_name(prefix, name, key);
  if (key || (lock && !flock_path(name))) return lock;
  if (auto of_file = file_lock_for(prefix, name)) return *std::move(of_file);
  return lock;
}

Result<LockState> inspect_lock(LockStore& store, const LockName& lock, Instant deadline,
                               Interrupt interrupt) {
  if (lock.file.empty()) return store.inspect(lock, deadline, interrupt);
  const Instant begun = BootClock::now();
  Keepers(lock.name).settle(false);
  KLOCK_TRY(state, store.inspect(lock, deadline + (BootClock::now() - begun), interrupt));
  state.lock = lock;
  add_file_locks(state, lock.file);
  add_hidden_lock(state, lock.file);
  return state;
}

bool may_hide_a_lock(const std::string& name) {
  const std::string path = flock_path(name).value_or(name);
  const auto is_denied = [&](int right) { return access(path.c_str(), right) != 0 && errno == EACCES; };
  // In a closed working directory every name would be denied.
  if (!path.starts_with('/') && !path.starts_with('.') && access(".", X_OK) != 0) return false;
  return looks_like_lock_file(path) &&
         (is_denied(F_OK) || (is_denied(R_OK) && is_denied(W_OK) && !shows_all_locks()));
}

std::optional<Holder> holder_of_file(const std::string& path) {
  LockState state;
  add_file_locks(state, path);
  if (state.holders.empty()) return std::nullopt;
  return std::move(state.holders.front());
}

}  // namespace klock
