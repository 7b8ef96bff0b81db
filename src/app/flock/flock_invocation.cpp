// SPDX-License-Identifier: MIT
#include "app/flock/flock_invocation.hpp"

#include "app/flock/downgrade.hpp"
#include "app/flock/flock_keeper.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/locking/fallback.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/run/plan.hpp"
#include "app/wait/waiting.hpp"
#include "flock/descriptor_turn.hpp"
#include "flock/file_name.hpp"
#include "flock/file_tags.hpp"
#include "flock/own_lock.hpp"
#include "holder/hold_environment.hpp"
#include "holder/hold_label.hpp"
#include "holder/identity.hpp"
#include "output/stdout.hpp"
#include "proc/pipeline.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <cstdio>
#include <set>
#include <thread>

namespace klock {
namespace {

// A LockProbe mostly locks a free file for less than this time.
constexpr Duration k_probe_time = std::chrono::microseconds(300);
// The longest time for which we leave the file unlocked, so that a keeper that cannot see who has locked the
// file finds it free.
constexpr Duration k_longest_step_back = std::chrono::seconds(2);

// A store that is away must not delay a line that waits for its file anyway.
constexpr Duration k_time_to_ask = std::chrono::milliseconds(500);

// Even after the time of -w is over, the keeper of the previous holder gets this long for its release.
constexpr Duration k_least_keeper_time = std::chrono::milliseconds(500);

// Whether klock has taken one of `locks` on another file than that of `ours`. The locks of other programs do
// not count: cron, for one, locks its pid file.
bool has_other_file_of_klock(const std::vector<FileLock>& locks, const FileLock& ours) {
  std::set<pid_t> lockers;
  for (const FileLock& lock : locks)
    if (!lock.is_on_file_of(ours)) lockers.insert(lock.locker);
  return std::ranges::any_of(lockers, [](pid_t pid) { return !shown_values(pid, "KLOCK_NAME").empty(); });
}

// Whether a reader waits for the file of `ours`. Unless `any` reader counts, its caller must hold another
// file.
bool blocks_reader(const FileLock& ours, bool any) {
  return std::ranges::any_of(locks_on(ours.file).value_or(std::vector<FileLock>()), [&](auto& other) {
    return other.waits && other.shared &&
           (any || has_other_file_of_klock(locks_of_callers(other.locker), ours));
  });
}

}  // namespace

FlockInvocation::FlockInvocation(const FlockRequest& request, const Context& context, FlockFile& file,
                                 int stop_signal, Instant begun)
    : request_(request),
      context_(context),
      file_(file),
      stop_signal_(stop_signal),
      begun_(begun),
      limit_(request.wait ? begun_ + *request.wait : k_never) {}

FlockInvocation::~FlockInvocation() {
  remove_successor_tag();
  if (give_back_) file_.unlock();
}

// A hold that only stands in for the store's lock counts only for a line that would accept such a hold too.
std::optional<pid_t> FlockInvocation::keeper_of(const FileLock& lock, const Keepers& keepers) const {
  const auto keeper = keepers.ask_about(lock, place());
  return keeper || !wants_fallback(context_.settings) ? keeper : keepers.ask_about(lock, fallback_place());
}

// Whether the file has been locked for longer than --overdue. Asks the store, because only the store knows
// the age of the lock.
bool FlockInvocation::has_overdue_holder() {
  if (context_.settings.overdue.value == Duration::zero()) return false;
  return overdue_.check(context_, stored_state(context_.settings.store_timeout.value), request_.mode);
}

// A free lock stands for an answer that has not come within `time`.
LockState FlockInvocation::stored_state(Duration time) const {
  const std::string path = file_.path().value_or("");
  if (path.empty()) return {};
  return context_.store->inspect(lock_named(flock_name(path)), BootClock::now() + time, {})
      .value_or(LockState{});
}

std::optional<Pause> FlockInvocation::stored_pause() const {
  const Duration time = std::min(k_time_to_ask, limit_ - begun_);
  const KeptConnection connection(*context_.store);
  if (auto pause = stored_state(time).pause; pause || !request_.job) return pause;
  return context_.store->inspect(lock_named(*request_.job), BootClock::now() + time, {})
      .value_or(LockState{})
      .pause;
}

// A line may never get its file, and so never ask for the store's lock.
void FlockInvocation::store_expectation() const {
  const std::string path = request_.expect ? file_.path().value_or("") : "";
  if (path.empty()) return;
  if (const auto plan = make_plan(request_.named(flock_name(path)), context_))
    JobWriter(context_).store_expectation(plan->claims.front());
}

Result<std::optional<int>> FlockInvocation::await_busy_file() {
  store_expectation();
  if (limit_ != begun_ && !request_.may_be_unchecked() && !changes_mode_)
    if (auto pause = stored_pause()) {
      on_busy({.pause = std::move(pause)});
      return request_.busy_status;
    }
  std::vector<FileLock> own;
  if (limit_ == k_never) {
    const FileLock wanted{.file = file_identity(file_.proc_path()), .device = device_of(file_.proc_path())};
    own = locks_of_callers();
    std::erase_if(own,
                  [&](auto& lock) { return !lock.is_on_file_of(wanted) || (lock.shared && is_shared()); });
  } else {
    std::this_thread::sleep_for(k_probe_time);
    // On a busy host a keeper may be preempted in the middle of its probe.
    if (const auto path = is_host_only() ? std::string() : file_.path().value_or(""); !path.empty())
      Keepers(flock_name(path)).await_probes(BootClock::now() + k_least_keeper_time);
  }
  for (Backoff pauses(std::chrono::milliseconds(5), std::chrono::seconds(30));;) {
    const bool is_over = BootClock::now() >= limit_;
    KLOCK_TRY(is_free, file_.lock(is_shared(), {}));
    if (is_free) return std::nullopt;
    if (has_overdue_holder()) return overdue_.report(context_, request_);
    if (is_over) return report_busy_file();
    const Duration used = thread_processor_time();
    if (std::ranges::any_of(own, outlasts_us)) {
      context_.say.tell(about(request_.name, "busy: this shell or its caller holds it already", {},
                              "lock the file only once"));
      return request_.busy_status != k_exit_ok ? request_.busy_status : k_exit_no;
    }
    // A check may have to read all of /proc, and is then repeated more rarely.
    const Duration longest =
        std::max<Duration>(std::chrono::seconds(1), 1000 * (thread_processor_time() - used));
    const Instant next_check = own.empty() ? k_never : BootClock::now() + std::min(pauses.next(), longest);
    KLOCK_TRY(locked, file_.lock(is_shared(), std::min({limit_, overdue_.next_check(), next_check})));
    if (locked) return std::nullopt;
  }
}

Result<std::optional<int>> FlockInvocation::await_file() {
  const auto before = file_.is_inherited() ? lock_of_descriptor(0, fd()) : std::nullopt;
  const auto locked = file_.lock(is_shared(), begun_);
  lock_ = lock_of_descriptor(0, fd());
  turn_.reset();
  // A change of mode ends the descriptor's previous lock, even if the new lock is not granted.
  if (before && before->shared != is_shared()) {
    await_keeper_of(*before);
    changes_mode_ = true;
    is_downgrade_ |= is_shared();
  }
  KLOCK_CHECK(locked);
  if (*locked) return std::nullopt;
  KLOCK_TRY(busy, await_busy_file());
  if (!busy) lock_ = lock_of_descriptor(0, fd());
  return busy;
}

// Whether to stop waiting for another klock that is locking our descriptor. That klock's first attempt stands
// in for ours. It tags the descriptor once it has found the store busy.
bool FlockInvocation::gives_up_on_taker() const {
  const Instant now = BootClock::now();
  return now >= limit_ && (now >= begun_ + context_.settings.store_timeout.value || has_successor_tag(fd()));
}

// Takes the turn at an inherited descriptor, once no other klock is taking its lock in the other mode. A
// change of mode would take the lock from under that klock. Returns false if the time is up.
bool FlockInvocation::await_turn() {
  if (!file_.is_inherited() || is_host_only()) return true;
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(100));;) {
    turn_ = await_descriptor_turn(fd());
    const auto lock = lock_of_descriptor(0, fd());
    if (!lock || lock->shared == is_shared() || lock->locker == pid_in_proc() || !is_being_taken(*lock))
      return true;
    turn_.reset();
    if (gives_up_on_taker()) return false;
    sleep_until(BootClock::now() + pauses.next(), {});
  }
}

// Like await_file(), but also waits for another klock that is just locking the same descriptor.
Result<std::optional<int>> FlockInvocation::await_descriptor() {
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(100));;) {
    KLOCK_TRY(busy, await_file());
    if (busy) return busy;
    give_back_ = !lock_ || lock_->locker == pid_in_proc();
    // A plain `flock -u` leaves the tag of a reader, whose keeper would then take our lock for its own.
    if (give_back_ && lock_ && file_.is_inherited()) untag_description(fd());
    if (give_back_) break;
    // Read the lock a second time: a klock that has just failed has unlocked the descriptor.
    if (!is_being_taken(*lock_) && lock_ == lock_of_descriptor(0, fd())) break;
    if (gives_up_on_taker()) return report_busy_file();
    sleep_until(BootClock::now() + pauses.next(), {});
    if (!await_turn()) return report_busy_file();
  }
  return std::nullopt;
}

// Waits until the keepers of ended file locks have released. A keeper that cannot see who has locked the file
// would mistake our lock for the lock that it watches, and we would wait for each other. So we unlock the
// file until that keeper has released, but for k_longest_step_back at most, and then lock it again.
Result<std::optional<int>> FlockInvocation::await_old_keepers(const Keepers& keepers) {
  const Instant latest =
      limit_ == begun_ ? k_never : std::max(limit_, BootClock::now() + k_least_keeper_time);
  const auto settle = [&] { return keepers.settle(is_shared(), lock_ ? lock_->file : "", latest); };
  if (settle() || !give_back_) return std::nullopt;
  file_.unlock();
  give_back_ = false;
  const Instant limit = std::min(latest, BootClock::now() + k_longest_step_back);
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(100));
       !settle() && BootClock::now() < limit;)
    sleep_until(BootClock::now() + pauses.next(), {});
  return await_descriptor();
}

// flock(2) may have let us in although one of our callers has a lock of this name: both are readers, or the
// caller's file was removed. The store must let us in too, so we adopt the caller's tokens and join its hold,
// as a nested run does.
void FlockInvocation::adopt_holds_of_callers(const Keepers& keepers) const {
  if (!lock_) return;
  const auto adopt = [](pid_t holder) { adopt_tokens(parse_tokens(shown_values(holder, "KLOCK_HELD"))); };
  // The klock that runs us has locked this very descriptor, and our environment may have been cleared since.
  if (!give_back_ && known_tokens().empty() && is_our_caller(lock_->locker)) adopt(lock_->locker);
  if (keepers.is_empty()) return;
  for (const FileLock& lock : is_shared() ? locks_of_callers() : std::vector<FileLock>()) {
    if (!lock.is_on_file_of(*lock_) || lock == *lock_) continue;
    if (const auto keeper = keeper_of(lock, keepers)) adopt(*keeper);
  }
  for (const pid_t keeper : keepers.of_removed_files(*lock_)) {
    // In another namespace the same path may be another file that was never removed, and the same pid another
    // process.
    if (!shares_namespace(keeper, "mnt") || !shares_namespace(keeper, "pid")) continue;
    // A shell may have become this process, by exec(2) of its last command.
    const auto taker = leading_number<pid_t>(shown_values(keeper, k_taker_variable));
    if (taker == getpid() || is_our_caller(taker)) adopt(keeper);
  }
}

// A writer in the queue may be waiting for our caller, which waits for us. Either the caller is a reader of
// this file, whose token is out of our reach, as after sudo. Or the caller has another file, which a reader
// of this file wants. A wrong guess only passes a writer, as every reader of flock(2) does.
bool FlockInvocation::may_hold_up_writer(const Keepers& keepers) const {
  if (!lock_ || !is_shared() || is_host_only()) return false;
  const std::vector<FileLock> locks = locks_of_callers();
  const auto is_other_reader = [this](auto& lock) { return lock.is_on_file_of(*lock_) && lock != *lock_; };
  const auto may_be_reader = [&](const ProcessFacts& caller) {
    return (is_klock(caller) || (is_shell(caller) && !keepers.is_empty())) && caller.is_hidden();
  };
  return std::ranges::any_of(locks, is_other_reader) || has_other_file_of_klock(locks, *lock_) ||
         std::ranges::any_of(ancestor_processes(), may_be_reader);
}

// A reader at the other end of a pipe cannot end without us, so we must not queue behind a writer that waits
// for that reader. With the reader's token the store lets us pass, as it does a nested reader.
void FlockInvocation::adopt_holds_of_pipeline(const Keepers& keepers) const {
  if (!lock_ || !is_shared() || is_host_only()) return;
  for (const ProcessFacts& partner : pipeline_partners())
    for (const FileLockUser& user : users_of(lock_->file, partner.pid, Descriptors::low)) {
      if (!user.lock.is_on_file_of(*lock_) || user.lock == *lock_) continue;
      const pid_t holder = keeper_of(user.lock, keepers).value_or(user.lock.locker);
      // The earlier tokens are those of the reader's other locks, which are not ours.
      if (const auto held = parse_tokens(shown_values(holder, "KLOCK_HELD")); !held.empty())
        return adopt_tokens({held.back()});
    }
}

void FlockInvocation::avoid_waiting_for_ourselves(const Keepers& keepers) {
  adopt_holds_of_callers(keepers);
  adopt_holds_of_pipeline(keepers);
  passes_queue_ = passes_queue_ || may_hold_up_writer(keepers);
}

// A change of mode stays with the name of the descriptor's hold, even if the file has been renamed since.
Result<std::string> FlockInvocation::path_of_descriptor() const {
  const auto lock = is_host_only() ? std::nullopt : lock_of_descriptor(0, fd());
  const std::string name =
      lock && lock->shared != is_shared() ? shown_values(lock->locker, "KLOCK_NAME") : "";
  if (auto held = flock_path(name.substr(0, name.find(' ')))) return *std::move(held);
  return file_.path();
}

// The keeper of an exclusive hold releases once the file's lock has changed. So the change has to wait until
// we have joined that hold. Returns false if this is no downgrade, or the keeper's tokens are hidden.
Result<bool> FlockInvocation::defer_downgrade() {
  if (!is_shared() || is_host_only() || !command_of(request_).empty()) return false;
  const auto lock = lock_of_descriptor(0, fd());
  if (!lock || lock->shared) return false;
  KLOCK_TRY(path, path_of_descriptor());
  if (path.empty()) return false;
  const Keepers keepers(flock_name(path));
  if (const auto keeper = keeper_of(*lock, keepers))
    for (const KnownToken& known : parse_tokens(shown_values(*keeper, "KLOCK_HELD")))
      exclusive_.push_back(known.token);
  if (exclusive_.empty()) return false;
  changes_mode_ = true;
  lock_ = lock;
  adopt_holds_of_callers(keepers);
  name_ = flock_name(path);
  path_ = std::move(path);
  return true;
}

Status FlockInvocation::downgrade_file(Instant limit) {
  is_downgrade_ = give_back_ = true;
  const auto locked = file_.lock(true, {});
  lock_ = lock_of_descriptor(0, fd());
  turn_.reset();
  Keepers(name_).settle(true, {}, limit);
  KLOCK_CHECK(locked);
  if (*locked && lock_) return {};
  return failure(ErrorKind::system, "the file's lock was lost on the way from exclusive to shared",
                 "keep the exclusive lock on this file system");
}

std::unique_ptr<Acquisition> FlockInvocation::acquire(LockStore& store, const Claim& claim) {
  if (exclusive_.empty()) return store.acquire(claim);
  return acquire_as_downgrade(store, claim, exclusive_,
                              [this](Instant limit) { return downgrade_file(limit); });
}

// The descriptor has its hold already, so only a job needs the store: for its record and its pause. A time
// limit needs the guard of a run.
bool FlockInvocation::adopt_hold_of(pid_t keeper) {
  if (!request_.job && !request_.expect && !has_time_limit()) return false;
  const auto tokens = parse_tokens(shown_values(keeper, "KLOCK_HELD"));
  adopt_tokens(tokens);
  return has_keeper_ = !tokens.empty();
}

Result<std::optional<int>> FlockInvocation::lock_file() {
  if (!await_turn()) return report_busy_file();
  KLOCK_TRY(is_deferred, defer_downgrade());
  if (is_deferred) return std::nullopt;
  // The holder may rename the file while we wait, and other hosts go by the name that the script has opened.
  auto opened_as = file_.is_inherited() ? path_of_descriptor() : std::string();
  KLOCK_TRY(busy, await_descriptor());
  if (busy) return busy;
  if (request_.close) file_.hide_from_command();
  if (!lock_ && file_.is_inherited()) {
    if (is_host_only()) return std::nullopt;
    return failure(ErrorKind::system, "/proc does not show the file's lock, so its end would go unnoticed",
                   "use klock flock FILE COMMAND");
  }
  auto found = file_.is_inherited() ? std::move(opened_as) : file_.path();
  if (found ? found->empty() : is_host_only()) return std::nullopt;
  KLOCK_TRY(path, std::move(found));
  std::string name = flock_name(path);
  const Keepers keepers(name);
  if (const auto keeper = give_back_ ? std::nullopt : keeper_of(*lock_, keepers);
      keeper && !adopt_hold_of(*keeper))
    return std::nullopt;
  KLOCK_TRY(lost, await_old_keepers(keepers));
  if (lost) return lost;
  if (request_.close) file_.hide_from_command();  // the file may have been reopened
  avoid_waiting_for_ourselves(keepers);
  name_ = std::move(name);
  path_ = std::move(path);
  return std::nullopt;
}

int FlockInvocation::report_busy_file() {
  if (!request_.verbose && !context_.say.verbose()) return request_.busy_status;
  // The kernel knows only that a klock has locked the file. The store knows its command.
  const LockState state = stored_state(k_time_to_ask);
  const bool is_known = state.occupancy == Occupancy::held && !state.holders.empty() &&
                        !state.holders.front().who.program.empty();
  on_busy(
      {.holder = is_known ? state.holders.front() : holder_of_file(file_.proc_path()), .pause = state.pause});
  return request_.busy_status;
}

int FlockInvocation::open_probe() {
  return is_host_only() || !passes_file() ? -1 : probe_.emplace(file_.proc_path()).fd();
}

void FlockInvocation::close_file() {
  file_.close();
  probe_.reset();
}

RunRequest FlockInvocation::store_request() const {
  return request_.named(name_);
}

// The keeper of `holder` may be unable to see who has locked the file now. It would wait for the file while
// we wait for the store. If that keeper watches another file, such as one on another host, it finds no tag.
void FlockInvocation::put_successor_tag(const Holder& holder) {
  remove_successor_tag();
  if (!give_back_ || (is_shared() && holder.shares) || lock_of_descriptor(0, fd()) != lock_) return;
  if (const ByteRange tag = successor_tag(holder.id); put_tag(fd(), tag)) successor_tag_ = tag;
}

void FlockInvocation::remove_successor_tag() {
  if (const auto tag = std::exchange(successor_tag_, std::nullopt)) unlock_bytes(fd(), *tag);
}

// 1. A job of this host unlocks or replaces its file, and keeps its hold in the store.
// 2. We get the file, and wait for the store.
// 3. The job locks the file again, and waits for us.
// Or a reader of another host holds the lock, and waits for a reader of this host, which waits for our file.
// That is likely if the second reader has another file, and after a long wait (see queued_reader.hpp).
bool FlockInvocation::is_awaited_by_holder(Busy& busy) {
  if (!give_back_ || !lock_ || is_downgrade_ || !busy.holder || (is_shared() && busy.holder->shares))
    return false;
  const bool is_here = is_from_here(busy.holder->who);
  if (!is_here && !busy.holder->shares) return false;
  const bool has_waited_long = long_wait_check_.is_due(busy);
  if (!deadlock_check_.is_due(busy) && !has_waited_long) return false;
  return (is_here && is_awaited_below(busy.holder->who.pid, *lock_)) ||
         (busy.holder->shares && blocks_reader(*lock_, has_waited_long));
}

bool FlockInvocation::is_deadlocked(Busy& busy) {
  const bool passes = is_shared() && exclusive_.empty() &&
                      queued_reader_.should_pass(*context_.store, lock_named(name_), busy);
  passes_queue_ = passes_queue_ || passes;
  return was_deadlocked_ = passes || is_awaited_by_holder(busy);
}

void FlockInvocation::fit(WaitPolicy& policy) {
  policy.is_deadlocked = [this](Busy& busy) { return is_deadlocked(busy); };
  policy.on_wait = [this](const Busy& busy) {
    if (busy.holder) put_successor_tag(*busy.holder);
    warn_of_lost_downgrade();
  };
  policy.await_release = nullptr;  // await_old_keepers() has done that
  policy.limit = limit_;
  policy.wait = policy.limit != begun_ && !is_host_only();
  policy.waits_for_store &= !is_host_only();
  const Setting<IfUnavailable>& choice = context_.settings.if_unavailable;
  policy.insists = policy.wait && request_.may_be_unchecked() &&
                   (choice.origin != Origin::flag || choice.value != IfUnavailable::fail);
  if (!policy.wait || limit_ != k_never) policy.is_own = nullptr;
  // With a store of this host only, the file's lock does the excluding, and we already have that lock.
  if (is_host_only()) policy.is_overdue = nullptr;
}

// Linux changes a file's lock to a shared one without a gap, and scripts rely on that.
void FlockInvocation::warn_of_lost_downgrade() {
  if (!std::exchange(is_downgrade_, false) || is_host_only()) return;
  context_.tell(request_.name, "warning: another host has come between the exclusive and the shared lock",
                "keep the exclusive lock if the work must not be interrupted");
}

void FlockInvocation::on_busy(const Busy& busy) {
  has_to_await_store_ =
      busy.pause ? request_.may_be_unchecked() : busy.cooldown && is_host_only() && BootClock::now() < limit_;
  if (was_deadlocked_ || has_to_await_store_) return;
  warn_of_lost_downgrade();
  if (!request_.verbose && !context_.say.verbose()) return;
  std::string what =
      limit_ == begun_ || busy.pause ? "failed to get lock" : "timeout while waiting to get lock";
  // flock(1) prints this text, and scripts may search for it.
  if (request_.verbose) std::fputs(("flock: " + what + "\n").c_str(), stderr);
  if (request_.verbose && !busy.holder && !busy.pause) return;
  if (busy.pause || busy.cooldown)
    what += ": " + busy_text(busy);
  else if (busy.holder)
    what += ": held by " + describe_holder(*busy.holder);
  context_.tell(request_.name, what);
}

void FlockInvocation::on_acquired() {
  remove_successor_tag();
  give_back_ = false;
}

void tell_time_to_lock(const FlockRequest& request, Instant begun) {
  if (!request.verbose) return;
  const std::chrono::duration<double> time = BootClock::now() - begun;
  std::string text = "flock: getting lock took " + std::to_string(time.count()) + " seconds\n";
  if (const auto argv = command_of(request); !argv.empty()) text += "flock: executing " + argv[0] + "\n";
  static_cast<void>(write_stdout(text));
}

}  // namespace klock
