// SPDX-License-Identifier: MIT
#include "app/each/call_guard.hpp"

#include "app/locking/make_claim.hpp"
#include "app/marks/late_marker.hpp"
#include "app/run/survivors.hpp"
#include "holder/hold_label.hpp"
#include "holder/identity.hpp"
#include "supervise/program.hpp"
#include "util/files/base_name.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

namespace klock {
namespace {

constexpr std::size_t k_spare_descriptors = 64;
constexpr std::size_t k_descriptors_of_slot = 6;  // for its guard, its variables and its output
// While the guard gets the two descriptors of each lock anew, it has them twice, and some of released locks.
constexpr std::size_t k_descriptors_of_lock = 5;
constexpr Duration k_time_to_release_items = std::chrono::seconds(10);

}  // namespace

ItemClaims::ItemClaims(const Run& run, const Batch& batch)
    : batch_(batch),
      records_command_(run.settings.record_command.value == RecordCommand::full),
      pattern_(run.plan.claims.front()) {
  pattern_.mode = Mode::exclusive;
  pattern_.in_series = true;
  // On this host, only the log could tell whether somebody else has had the lock meanwhile.
  pattern_.reclaim &= run.context().store->capabilities().leases;
  pattern_.job.reset();
  pattern_.once = make_once(batch.round, false, run.settings);
  pattern_.once->replaces = batch.request.changed;
  pattern_.who.message.clear();  // it is about the call, and would be stored with every mark
}

Claim ItemClaims::claim_of(std::string_view item, Token token) const {
  Claim claim = pattern_;
  claim.lock = batch_.names.lock_of(item);
  claim.token = std::move(token);
  const std::vector<std::string> argv = batch_.shown_command_of(item);
  // A word that cannot be run may be a secret.
  const bool is_item = !batch_.request.shell_command && argv[0] != batch_.request.command[0];
  if (is_item && std::holds_alternative<std::string>(find_program(argv[0])))
    claim.who.program = base_name(argv[0]);
  if (records_command_) claim.who.command = command_line(argv);
  return claim;
}

Result<std::unique_ptr<CallGuard>> CallGuard::plan(Run& run, const Batch& batch) {
  std::unique_ptr<CallGuard> guard(new CallGuard(run, batch));
  KLOCK_TRY(table, map_shared<HoldTable>());
  guard->table_ = std::move(table);
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return system_failure("cannot create a pipe to the guard", errno);
  guard->guards_end_.reset(ends[0]);
  guard->each_guard_.reset(ends[1]);

  rlimit original{};
  getrlimit(RLIMIT_NOFILE, &original);
  rlimit limit = original;
  limit.rlim_cur = std::max(limit.rlim_cur, std::min<rlim_t>(limit.rlim_max, 8 * HoldTable::k_rows));
  guard->most_descriptors_ = setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : original.rlim_cur;

  KLOCK_TRY(for_slots, make_command_options(batch.request, run.settings));
  for_slots.original_mask = run.signals.original_mask();
  for_slots.ignore_chld = run.signals.chld_was_ignored();
  for_slots.file_limit = original;
  for_slots.file_mask = umask(0);
  umask(*for_slots.file_mask);
  for_slots.kept_fds = {ends[1]};
  for_slots.serves_again = true;
  for_slots.on_outlived = [&run](const SignalDenied& denied, Instant) {
    run.warn(warn_of_denied_signal(denied));
  };
  for_slots.on_missed = [&run] { run.warn(warn_of_missed(Plan(), {})); };
  guard->for_slots_ = std::move(for_slots);

  CommandOptions& options = run.plan.command;
  options.kept_fds = {ends[0]};
  options.before_release = [self = guard.get()] { self->finish_items(); };
  options.on_klock_gone = [self = guard.get()](bool, Instant) {
    self->release_items();
    release_in_guard(self->run_, self->table_->has_begun);
  };
  return guard;
}

ScheduleLimits CallGuard::limits() const {
  const EachRequest& request = batch_.request;
  const bool has_leases = run_.context().store->capabilities().leases;
  const std::size_t free = most_descriptors_ - std::min(most_descriptors_, k_spare_descriptors);
  const std::size_t parallel = std::clamp<std::size_t>(
      free / (k_descriptors_of_slot + (has_leases ? 0 : k_descriptors_of_lock)), 1, request.parallel);
  const std::size_t for_locks =
      has_leases ? SIZE_MAX
                 : (free - std::min(free, parallel * k_descriptors_of_slot)) / k_descriptors_of_lock;
  // The table also has the failed items whose release is under way.
  const std::size_t most_holds = std::clamp(for_locks, parallel, HoldTable::k_rows / 2);
  return {parallel,
          std::min(request.max_args, most_holds / parallel),
          most_holds,
          run_.settings.wait.value,
          request.max_failures,
          run_.settings.sync.value};
}

CommandOptions CallGuard::options_for_slot(std::size_t slot) const {
  CommandOptions options = for_slots_;
  options.on_success = [this, slot] { table_->has_succeeded.at(slot) = true; };
  return options;
}

void CallGuard::fork_slots() {
  first_guards_.resize(limits().parallel);
  for (std::size_t slot = 0; slot < std::min(first_guards_.size(), batch_.items.size()); ++slot) {
    CommandOptions options = options_for_slot(slot);
    options.argv.clear();
    first_guards_[slot] = GuardedCommand::prepare(std::move(options)).value_or(nullptr);
  }
}

std::unique_ptr<GuardedCommand> CallGuard::take_guard_of(std::size_t slot) {
  return std::move(first_guards_.at(slot));
}

// The leases are renewed meanwhile, as a flush may be slow, and a command may be one that cannot be stopped.
void CallGuard::finish_items() {
  if (table_->size() == 0) return;
  const Context context = reopen_context(run_.context());
  const KeptConnection connection(*context.store);
  Claim own = run_.plan.claims.front();
  own.reclaim = false;  // an attached hold lacks the fence
  const auto hold = context.store->attach(own);
  PipelinedHolds holds(context, batch_.store_access, nullptr);
  const bool has_leases = context.store->capabilities().leases;
  // The first renewal tells the true deadline.
  if (!holds.start(*hold, {.deadline = has_leases ? BootClock::now() + own.ttl / 2 : k_never})) return;
  // These show `force-release --stale` that the holds are in use. The flush needs descriptors too.
  std::vector<Fd> labels;
  labels.push_back(label_hold(id_for_guard(own.token.id())));
  for (std::size_t i = 0; i < table_->size(); ++i) {
    const HoldRow& row = (*table_)[i];
    if (row.state == HoldRow::State::free) continue;
    Claim claim = claims_.claim_of(batch_.items.at(row.position), {row.token.data()});
    claim.reclaim = false;
    if (labels.size() < most_descriptors_ / 2) labels.push_back(label_hold(id_for_guard(claim.token.id())));
    if (has_leases) holds.attach(i + 1, std::move(claim));
  }
  DiskFlush flush(batch_.output_place());
  store_marks(holds, flush, false);
  wait_ready(guards_end_.get(), POLLIN, k_never, {});
  store_marks(holds, flush, true);
}

void CallGuard::store_marks(PipelinedHolds& holds, DiskFlush& flush, bool have_all_ended) {
  using State = HoldRow::State;
  std::vector<std::size_t> owed;
  for (std::size_t i = 0; i < table_->size(); ++i) {
    HoldRow& row = (*table_)[i];
    if (row.state == State::started && have_all_ended && table_->has_succeeded.at(row.slot)) {
      const FileState after =
          row.file.is_regular ? current_file_state(batch_.items.at(row.position)) : row.file;
      if (batch_.may_mark(row.file, after)) row.set(State::succeeded, note_of_file(row.file, after));
    }
    if ((row.state == State::succeeded || row.state == State::unmarked) && marked_.insert(i).second)
      owed.push_back(i);
  }
  if (owed.empty()) return;
  if (run_.settings.sync.value) flush.run();
  if (!flush.check()) return;
  for (const std::size_t i : owed) {
    const HoldRow& row = (*table_)[i];
    holds.add_marker(i + 1, claims_.claim_of(batch_.items.at(row.position), {}), row.note.data());
  }
  MarkerPatience patience(run_.settings, BootClock::now() + run_.settings.ttl.value, false);
  Fd signals = open_ending_signals();
  for (std::size_t open = owed.size(); open > 0;) {
    const Ready ready = wait_ready(holds.fd(), POLLIN, patience.limit(), Interrupt{signals.get()});
    if (ready == Ready::timeout) return holds.give_up();
    if (ready == Ready::interrupted) {
      patience.on_signal();
      signals.reset();
    }
    for (const HoldNews& news : holds.take_news())
      if (std::holds_alternative<MarkerAdded>(news.event)) --open;
  }
}

void CallGuard::release_items() {
  using State = HoldRow::State;
  const Context context = reopen_context(run_.context());
  const KeptConnection connection(*context.store);
  std::vector<std::pair<std::unique_ptr<Hold>, HoldEnd>> holds;
  for (std::size_t i = 0; i < table_->size(); ++i) {
    const HoldRow& row = (*table_)[i];
    if (row.state == State::free) continue;
    Claim claim = claims_.claim_of(batch_.items.at(row.position), {row.token.data()});
    claim.reclaim = false;
    const bool has_failed = row.state == State::started || row.state == State::failed;
    const bool has_succeeded = row.state == State::succeeded;
    auto& [hold, end] =
        holds.emplace_back(context.store->attach(std::move(claim)), HoldEnd{.kind = EventKind::released,
                                                                            .reason = run_.guard_reason,
                                                                            .succeeded = has_succeeded,
                                                                            .is_quiet = !has_failed});
    static_cast<void>(hold->set_command_started(has_failed || has_succeeded));
    hold->announce_release(end);
  }
  const Fd signals = open_ending_signals();
  const Instant deadline =
      is_raised(Interrupt{signals.get()}) ? context.deadline() : BootClock::now() + k_time_to_release_items;
  for (const auto& [hold, end] : holds)
    if (!hold->release(end, deadline, {})) static_cast<void>(hold->release(end, deadline, {}));
  if (!holds.empty()) connection.end_round(true, deadline, {});
}

}  // namespace klock
