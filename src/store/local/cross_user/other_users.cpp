// SPDX-License-Identifier: MIT
#include "store/local/cross_user/other_users.hpp"

#include "holder/identity.hpp"
#include "proc/file_locks.hpp"
#include "proc/procfs.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/files/base_name.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <set>

namespace klock {
namespace {

constexpr auto k_unknown_user = static_cast<uid_t>(-1);

const ProcessInfo& self() {
  static const ProcessInfo who = describe_self({}, {});
  return who;
}

uid_t user_of(pid_t pid) {
  struct stat info {};
  return stat(("/proc/" + std::to_string(pid)).c_str(), &info) == 0 ? info.st_uid : k_unknown_user;
}

std::vector<PublicHold> flock_holders(const std::string& path) {
  std::vector<PublicHold> holders;
  for (const FileLock& lock : locks_on(file_identity(path)).value_or(std::vector<FileLock>())) {
    if (lock.waits) continue;
    PublicHold& holder = holders.emplace_back();
    holder.mode = lock.shared ? Mode::shared : Mode::exclusive;
    holder.pid = lock.locker;
    holder.pid_namespace = pid_namespace_of(self());
    holder.uid = user_of(holder.pid);
  }
  return holders;
}

// If several public holds belong to the same hold, the one with the lowest rank is shown.
int rank_of(const PublicHold& one) {
  return one.cooldown ? 2 : one.joined ? 1 : 0;
}

}  // namespace

std::uint32_t pid_namespace_of(const ProcessInfo& who) {
  return leading_number<std::uint32_t>(std::string_view(who.origin).substr(who.origin.find('[') + 1));
}

Result<std::vector<PublicHold>> holds_of(CrossUserLock& lock, OtherPrograms others) {
  KLOCK_TRY(all, lock.public_holds());
  // Reading /proc/locks delays every lock of the system for milliseconds, so do it only if the file is
  // locked.
  const auto is_locked = [&] { return !lock.has_room({}).value_or(true); };
  if (all.empty() && others == OtherPrograms::named && is_locked()) {
    all = flock_holders(lock.path());
    // /proc/locks leaves out processes in another container.
    if (all.empty() && is_locked()) all.push_back({.id = {}, .uid = k_unknown_user});
    return all;
  }
  std::sort(all.begin(), all.end(), [](const PublicHold& a, const PublicHold& b) {
    return std::pair(a.fence, rank_of(a)) < std::pair(b.fence, rank_of(b));
  });
  const auto is_same_hold = [](const PublicHold& a, const PublicHold& b) { return a.fence == b.fence; };
  all.erase(std::unique(all.begin(), all.end(), is_same_hold), all.end());
  return all;
}

Holder as_holder(const PublicHold& public_hold) {
  Holder holder;
  holder.id = public_hold.id;
  holder.fingerprint = public_hold.id;
  if (public_hold.uid != k_unknown_user) holder.who.user = user_name(public_hold.uid);
  holder.who.host = self().host;
  holder.who.pid = public_hold.pid;
  if (public_hold.pid_namespace == pid_namespace_of(self())) holder.who.origin = self().origin;
  holder.fence = public_hold.fence;
  if (const Instant now = BootClock::now(); public_hold.since != Instant{} && public_hold.since <= now) {
    holder.held = std::chrono::floor<Milliseconds>(now - public_hold.since);
    holder.since_wall_ms = wall_ms() - holder.held->count();
  }
  holder.shares = public_hold.mode != Mode::exclusive;
  holder.in_slot = public_hold.mode == Mode::slots;
  if (public_hold.until)
    holder.expires_in = std::chrono::ceil<Milliseconds>(*public_hold.until - BootClock::now());
  holder.cooldown = public_hold.cooldown;
  return holder;
}

bool has_every_hold(const LockState& state, CrossUserLock& lock) {
  std::set<std::string> known;
  for (const Holder& holder : state.holders) known.insert(holder.id);
  if (known.size() < 2 || known.contains("")) return false;
  const auto ids = lock.public_hold_ids();
  const auto is_known = [&](const std::string& id) { return known.contains(id); };
  // If there is no public hold at all, another program may have the file locked.
  return ids && (lock.path().empty() || !ids->empty()) && std::ranges::all_of(*ids, is_known);
}

void add_holds(LockState& state, const std::vector<PublicHold>& holds) {
  if (holds.empty()) return;
  // A holder without an id is one of our own processes, which is only testing whether it can get the lock.
  std::erase_if(state.holders, [](const Holder& holder) { return holder.id.empty(); });
  std::set<std::uint64_t> known;
  for (const Holder& holder : state.holders) known.insert(holder.fence);
  for (const PublicHold& hold : holds) {
    if (known.contains(hold.fence)) continue;
    if (state.occupancy != Occupancy::held)
      state.occupancy = hold.cooldown ? Occupancy::cooldown : Occupancy::held;
    state.mode = hold.mode;
    state.slots = std::max(state.slots, hold.slots);
    state.holders.push_back(as_holder(hold));
  }
}

std::map<std::string, std::size_t> cross_user_locks(const std::string& path) {
  std::map<std::string, std::size_t> slots;  // by the name of the lock's file
  for (const std::string& name : names_in(open_cross_user_directory(AT_FDCWD, path, Want::existing))) {
    const std::size_t dot = name.rfind('.');
    if (dot == std::string::npos) continue;
    std::size_t& most = slots[name.substr(0, dot) + ".lock"];
    const auto slot = to_number<std::size_t>(std::string_view(name).substr(dot + 1));
    if (slot && *slot < k_most_slots) most = std::max(most, *slot + 1);
  }
  return slots;
}

std::set<std::string> directories_of(const PublicHold& hold, const std::string& file_name,
                                     const std::string& cross_user) {
  if (hold.until) return {hold.directory};
  std::set<std::string> found;
  const std::string ending = "/" + file_name;
  // Only the last part of the path counts, as /proc shows it with its links resolved.
  const std::string common = "/" + std::string(base_name(cross_user)) + "/";
  for (const pid_t pid : all_processes()) {
    if (user_of(pid) != hold.uid) continue;
    std::set<std::string> directories;
    bool takes_part = false;
    any_descriptor(pid, [&](const std::string& link) {
      const std::string target = link_target(link);
      takes_part |= target.find(common) != target.npos;
      if (target.ends_with(ending)) directories.insert(target.substr(0, target.size() - ending.size()));
      return false;
    });
    if (takes_part) found.merge(directories);
  }
  return found;
}

}  // namespace klock
