// SPDX-License-Identifier: MIT
#include "app/flock/flock_keeper.hpp"

#include "app/keeper/search_turn.hpp"
#include "flock/file_name.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/survivors.hpp"
#include "util/files/base_name.hpp"
#include "util/interrupt.hpp"

#include <algorithm>
#include <iterator>

namespace klock {
namespace {

// A taker whose descriptors are hidden may merely have started the script, as another user.
pid_t visible_script(const LockedFile::Options& options) {
  if (!options.takers || options.takers->empty()) return 0;
  const ProcessFacts& taker = options.takers->back();
  return taker.is_hidden() ? options.watch.user() : taker.pid;
}

// Whether /proc shows that the klock process `run` holds a plain name, and so does not keep our file's lock.
bool holds_no_file(pid_t run) {
  const std::string name = shown_values(run, "KLOCK_NAME");
  return !name.empty() && !flock_path(name);
}

}  // namespace

StopPlan stop_plan_for_file(const UserSearch& users, int signal, Duration grace) {
  const auto find = [users](bool thorough) {
    std::vector<ProcessFacts> found;
    if (!thorough) return found;
    // The slow search must not delay the first signal. It follows when the processes found so far are dead.
    for (const Descriptors which : {Descriptors::low, Descriptors::all}) {
      for (const FileLockUser& user : users(which))
        if (auto process = facts_of(user.pid)) found.push_back(*std::move(process));
      if (!found.empty()) break;
    }
    return found;
  };
  return {.find = find, .spares = is_daemon_of, .signal = signal, .grace = grace};
}

std::vector<ProcessFacts> hidden_among(std::vector<ProcessFacts> processes) {
  std::erase_if(processes,
                [](auto& one) { return has_ended(one) || (facts_of(one.pid) && !one.is_hidden()); });
  return processes;
}

LockedFile::LockedFile(const Options& options)
    : watch_(options.watch),
      socket_(options.socket),
      takers_(options.takers),
      left_behind_(options.left_behind),
      signal_(options.signal),
      grace_(options.grace),
      is_host_only_(options.is_host_only),
      tag_(visible_script(options), {}) {
  if (!is_host_only_ && pipe_at(in_proc(watch_.user(), "fd/2")) != 0) listener_ = watch_.first_user();
  if (!takers_ || takers_->empty()) return;
  if (auto taker = ProcessHandle::open(takers_->back().pid)) taker_.emplace(*std::move(taker));
}

// Whether both are true: the processes for which the file was locked have ended, and the file was removed or
// replaced. A script may remove its lock file when it ends, so that a service which has inherited the
// descriptor does not keep the next run out.
bool LockedFile::is_abandoned() const {
  // Unlike /proc, the handle shows the end of a hidden zombie.
  const auto is_gone = [this](const ProcessFacts& one) {
    return taker_ && taker_->pid() == one.pid ? taker_->has_ended() : has_ended(one);
  };
  return takers_ && std::all_of(takers_->rbegin(), takers_->rend(), is_gone) && watch_.file().has_lost_name();
}

std::array<int, 3> LockedFile::fds() const {
  if (is_stopping_) return {socket_.fd(), -1, -1};
  return {socket_.fd(), watch_.fd(), listener_ != nullptr ? listener_->fd() : -1};
}

Instant LockedFile::next_check() const {
  if (has_ended_) return BootClock::now();
  return is_stopping_ ? k_never : watch_.next_check();
}

const char* LockedFile::end(bool is_stopping) {
  std::erase_if(left_behind_, has_ended);  // their pids may be reused
  question_ = socket_.take_question();
  auto seen = LockWatch::Seen::held;
  const bool has_listener_ended = listener_ != nullptr && listener_->has_ended();
  if (question_ || (has_listener_ended && !is_stopping))
    seen = watch_.check();
  else if (!is_stopping)
    seen = watch_.check_if_due();
  has_ended_ |= seen == LockWatch::Seen::ended;
  if (has_ended_) return "the file was closed or unlocked";
  // The reader of the listener's pipe may have the file too, and cannot end while the keeper has that pipe.
  if (has_listener_ended) listener_ = nullptr;
  if (is_abandoned()) {
    // A rotation gives the file another name. A directory that was moved aside may come back.
    const std::string now = watch_.has_known_user() ? watch_.path_at_user() : "";
    if (base_name(now) == base_name(watch_.file().path())) moved_to_ = now;
    return "the file was removed, and the process that locked it has ended";
  }
  if (question_ && !is_stopping) KeeperSocket::answer_held(question_, seen == LockWatch::Seen::held);
  question_.reset();
  return nullptr;
}

StopPlan LockedFile::stop_plan_for_users() const {
  StopPlan plan =
      stop_plan_for_file([this](Descriptors which) { return watch_.users(which); }, signal_, grace_);
  plan.known = watch_.known_users();
  plan.find = [this, visible = std::move(plan.find)](bool thorough) {
    std::vector<ProcessFacts> found = visible(thorough);
    if (auto hidden = watch_.hidden_user()) found.push_back(*std::move(hidden));
    return found;
  };
  return plan;
}

void LockedFile::await_check(Instant limit) {
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(200)); !has_ended_;) {
    const std::optional<LockWatch::Seen> seen = watch_.check_in_turn();
    has_ended_ = seen == LockWatch::Seen::ended;
    if (seen || BootClock::now() >= limit) return;
    sleep_until(std::min(limit, BootClock::now() + pauses.next()), {});
  }
}

StopPlan LockedFile::stop_plan() {
  is_stopping_ = true;
  StopPlan plan = stop_plan_for_users();
  if (watch_.lock().shared) plan.before_last_search = [this](Instant limit) { await_check(limit); };
  plan.find = [this, users = std::move(plan.find)](bool thorough) {
    if (thorough && !has_ended_) has_ended_ = watch_.check() == LockWatch::Seen::ended;
    thorough &= !has_ended_;
    std::vector<ProcessFacts> found = users(thorough);
    // If the file stays locked although no process is seen to have it, a hidden process has it.
    if (!thorough || !found.empty()) return found;
    std::vector<ProcessFacts> hidden = hidden_among(left_behind_);
    return hidden.empty() || watch_.check() == LockWatch::Seen::ended ? found : hidden;
  };
  return plan;
}

std::optional<Warning> LockedFile::last_warning(const std::optional<ProcessStop>& stop) const {
  if (!moved_to_.empty() && !stop && !is_host_only_)
    return Warning{"the file was moved to " + moved_to_ +
                       ", so other hosts can take the lock now, even if the file comes back",
                   "lock a file that stays in its place"};
  if (stop) {
    const SearchTurn turn(BootClock::now() + k_longest_wait_for_turn);
    const auto search = [&] {
      std::vector<ProcessFacts> left = tag_.find();
      std::ranges::copy(stop->spared(), std::back_inserter(left));
      return outside_inner_runs(std::move(left), holds_no_file);
    };
    return warn_of_surviving_steps(lasting_processes(search));
  }
  // A klock that changes the mode asks us for the release, and waits for our answer.
  if (is_host_only_ || was_asked_ || !watch_.has_unkept_lock()) return std::nullopt;
  return Warning{
      "another program has changed the mode of the file's lock or taken it anew, so other hosts can take the "
      "lock now",
      "use klock flock for each line of this descriptor"};
}

std::vector<pid_t> LockedFile::visible_users() const {
  if (watch_.has_known_user()) return {watch_.user()};
  std::vector<pid_t> processes;
  if (has_ended_) return processes;
  for (const FileLockUser& user : watch_.users(Descriptors::low)) processes.push_back(user.pid);
  return processes;
}

bool LockedFile::has_user() const {
  if (watch_.hidden_user()) return LockProbe(watch_.file()).is_locked(true) != false;
  return watch_.has_known_user() || !watch_.users(Descriptors::low).empty() ||
         !watch_.users(Descriptors::all).empty();
}

// Without a lease there are no other hosts, and the file's own lock needs no keeper.
std::optional<GuardedWork> LockedFile::for_guard(bool has_lease) {
  if (!has_lease) return std::nullopt;
  return GuardedWork{.fds = {taker_ ? taker_->fd() : -1, watch_.file().fd(), watch_.hidden_user_fd()},
                     .needs_lock = [this] { return !is_abandoned() && has_user(); },
                     .stop_plan = [this] { return stop_plan_for_users(); },
                     .listeners = [this] { return visible_users(); },
                     .last_warning = [this](const auto& stop) { return last_warning(stop); }};
}

std::vector<pid_t> LockedFile::listeners() const {
  std::vector<pid_t> processes = visible_users();
  if (taker_ && !taker_->has_ended()) processes.push_back(taker_->pid());
  return processes;
}

pid_t LockedFile::listener_to_keep() const {
  return listener_ != nullptr ? listener_->pid() : 0;
}

// Closes the sockets before the exit: a process that has used inotify takes milliseconds to exit, and nobody
// should wait for that.
void LockedFile::close() {
  tag_.remove();
  was_asked_ = static_cast<bool>(question_);
  question_.reset();
  socket_.close();
}

}  // namespace klock
