// SPDX-License-Identifier: MIT
#include "app/moves/move_check.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/wait/waiting.hpp"
#include "jobs/mark_kinds.hpp"
#include "output/escape.hpp"
#include "store/open.hpp"
#include "util/text/join.hpp"
#include "util/text/shell_word.hpp"

namespace klock {
namespace {

constexpr std::size_t k_most_named_jobs = 20;

// Whether the server would start `job` without ever having heard of it. It may have only its pause, from
// root.
Result<bool> is_unknown_job(const Context& context, const std::string& job, const LockName& paused,
                            Interrupt interrupt) {
  KLOCK_TRY(stored, context.store->facets().jobs->read_jobs(job, context.deadline(), interrupt));
  if (!stored.records.empty()) return false;
  MarkStore* const marks = context.store->facets().marks;
  KLOCK_TRY(pause, marks ? read_pause(*marks, paused, context.deadline())
                         : context.store->inspect(paused, context.deadline(), interrupt)
                               .transform([](const LockState& state) { return state.pause; }));
  return !pause;
}

class CheckedAcquisition final : public Acquisition {
 public:
  CheckedAcquisition(MoveCheck& check, LockStore& store, std::unique_ptr<Acquisition> inner)
      : move_check_(check), store_(store), inner_(std::move(inner)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    if (is_checked_) return inner_->attempt(enqueue, deadline, interrupt);
    const Duration time = deadline - BootClock::now();
    const KeptConnection connection(store_);
    const Status checked = move_check_.run(interrupt);
    if (is_raised(interrupt)) return Interrupted{};
    KLOCK_CHECK(checked);
    is_checked_ = true;
    return inner_->attempt(enqueue, BootClock::now() + time, interrupt);
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override {
    if (is_checked_) inner_->cancel(end, deadline);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  MoveCheck& move_check_;
  LockStore& store_;
  const std::unique_ptr<Acquisition> inner_;
  bool is_checked_ = false;
};

// The batch of which `name` is an item, or else `name`.
std::string job_of_mark(const std::string& name, const std::set<std::string>& batches) {
  for (std::size_t end = name.rfind(':'); end != name.npos && end > 0; end = name.rfind(':', end - 1))
    if (batches.contains(name.substr(0, end))) return name.substr(0, end);
  return name;
}

// Adds the jobs of those `marks` of the default store that the server lacks without a waiver.
Status add_unmoved_jobs(const Context& context, const std::vector<MarkOfLock>& marks,
                        const std::set<std::string>& batches, std::set<std::string>& jobs) {
  const std::string& prefix = context.settings.prefix.value;
  std::vector<MarkName> names;
  for (const MarkOfLock& one : marks) {
    const std::string job = job_of_mark(one.lock_key.substr(prefix.size()), batches);
    if (jobs.contains(job) || jobs.size() > k_most_named_jobs) continue;
    names.push_back(one.name());
    names.push_back(Waiver{{{job, prefix + job}, one.mark.key}}.as_mark());
  }
  if (names.empty()) return {};
  KLOCK_TRY(found, context.store->facets().marks->read_marks(names, context.deadline(), {}));
  for (std::size_t i = 0; i < names.size(); i += 2)
    if (!found[i] && !found[i + 1]) jobs.insert(names[i + 1].lock.name);
  return {};
}

}  // namespace

MoveCheck::MoveCheck(const Context& context, PlannedWork work) : context_(context), work_(std::move(work)) {
  if (context.store->capabilities().host_only) {
    const HostStore* const host = context.store->facets().host;
    if (work_.key && host != nullptr && !context.settings.url_text.given()) memo_ = host->memo(work_.lock);
    if (memo_ && memo_->key != work_.key) memo_.reset();
    return;
  }
  for (const auto& lock : {std::optional(work_.lock), work_.job_lock}) {
    if (!lock || !may_be_paused_on_host(lock->key)) continue;
    if (!host_) host_ = host_context(context);
    if (auto state = host_->store->inspect(*lock, k_never, {}); state && state->pause)
      paused_.emplace_back(*lock, *std::move(state->pause));
  }
  if (!work_.key) return;
  if (!host_) host_ = host_context(context);
  if (context.store->capabilities().may_lose_data && !context.settings.allow_eviction.value)
    memo_ = host_->store->facets().host->memo(work_.lock);
  if (memo_ && (memo_->key != work_.key || memo_->store != context.store->describe())) memo_.reset();
  may_be_marked_ = work_.may_be_marked_on_host(*host_);
}

// --key goes with only one name.
std::string MoveCheck::moving_command(const LockName& lock) const {
  const std::string own = lock_arguments(work_.request.name, work_.request.key);
  const std::string names = !work_.job_lock              ? own
                            : !work_.request.key         ? own + ' ' + shell_word(work_.job)
                            : lock.key == work_.lock.key ? own
                                                         : lock_arguments(work_.job);
  return host_->command("dump", names) + " | " + context_.command("restore");
}

Error MoveCheck::marked_on_host(const std::string& work) const {
  return {ErrorKind::refused,
          work + " is marked as done in the default store of this host, but not on this server",
          "take the marks along: " + moving_command(work_.lock) + clearing_hint()};
}

Result<std::optional<Error>> MoveCheck::if_pending(Error refusal, Interrupt interrupt) const {
  KLOCK_TRY(is_pending, work_.key ? work_.is_pending(interrupt) : true);
  return is_pending ? std::optional(std::move(refusal)) : std::nullopt;
}

Result<std::optional<Error>> MoveCheck::check_marks(Interrupt interrupt) {
  const MarkName work{work_.lock, *work_.key};
  const std::string id = memo_ ? memo_->witness : "";
  std::vector<MarkName> names{Waiver{work}.as_mark(), Witness{work}.as_mark()};
  if (memo_) names.push_back(Witness{work, id}.as_further_mark());
  KLOCK_TRY(marks, context_.store->marks());
  KLOCK_TRY(found, marks->read_marks(names, context_.deadline(), interrupt));
  if (found[0]) return std::nullopt;
  is_left_to_batch_ = may_be_marked_ && work_.is_batch && found[1];
  if (may_be_marked_ && !is_left_to_batch_) {
    KLOCK_TRY(marked, work_.find_marked_on_host(*host_, interrupt));
    if (!marked.empty()) return marked_on_host(marked);
  }
  if (!memo_ || (found[1] && Witness::id_in(found[1]->note) == id) || found[2]) return std::nullopt;
  return if_pending({ErrorKind::config,
                     "this server has lost the marks that this host has seen there, as after FLUSHDB or a "
                     "restart without persistence",
                     "restore a dump with '" + context_.command("restore") + "'" + clearing_hint()},
                    interrupt);
}

Result<std::optional<Error>> MoveCheck::find_refusal(Interrupt interrupt) {
  if (context_.store->capabilities().host_only)
    return if_pending({ErrorKind::config,
                       "this host has marked work of this name on " + escape_text(memo_->store) +
                           ", but this line has no URL",
                       "set that URL, or for this host use --url local:" + clearing_hint()},
                      interrupt);
  for (const auto& [lock, pause] : paused_) {
    const auto is_unknown = is_unknown_job(context_, work_.job, lock, interrupt);
    if (!is_unknown && is_unknown.error().kind != ErrorKind::refused) KLOCK_CHECK(is_unknown);
    if (!is_unknown.value_or(false)) continue;
    return if_pending({ErrorKind::refused,
                       "this server does not know the job, and in the default store of this host it is " +
                           describe_pause(pause),
                       std::string(pause.binds_all_users ? "as root, " : "") +
                           "take the pause along: " + moving_command(lock) + "; or end it: " +
                           host_->command("resume", arguments_for_lock(context_, lock.name, lock.key))},
                      interrupt);
  }
  if (!memo_ && !may_be_marked_) return std::nullopt;
  return check_marks(interrupt);
}

// A refused login shows again when the lock is asked for.
Status MoveCheck::run(Interrupt interrupt) {
  if (!is_needed()) return {};
  auto refusal = find_refusal(interrupt);
  if (!refusal && refusal.error().kind == ErrorKind::refused) return {};
  KLOCK_CHECK(refusal);
  has_refused_ = refusal->has_value();
  return has_refused_ ? Unexpected(**std::move(refusal)) : Status();
}

std::unique_ptr<Acquisition> after_move_check(MoveCheck& check, LockStore& store,
                                              std::unique_ptr<Acquisition> inner) {
  if (!check.is_needed()) return inner;
  return std::make_unique<CheckedAcquisition>(check, store, std::move(inner));
}

std::optional<Finding> examine_move(const Context& context) {
  const Context host = host_context(context);
  const KeptConnection connection(*context.store);
  std::set<std::string> jobs, batches;
  for (const JobStatus& job : read_jobs(host, jobs_matcher({})).value_or(std::vector<JobStatus>())) {
    if (job.is_batch) batches.insert(job.lock.name);
    if (job.pause && is_unknown_job(context, job.lock.name, job.lock, {}).value_or(false))
      jobs.insert(job.name);
  }
  if (context.store->facets().marks != nullptr)
    static_cast<void>(host.store->facets().marks->scan_marks(
        {context.settings.prefix.value,
         [](auto&, auto& key) { return parse_mark_key(key).kind == MarkKind::work; },
         [&](const auto& marks) { return add_unmoved_jobs(context, marks, batches, jobs); },
         [](auto&) {},
         {}}));
  if (jobs.empty()) return std::nullopt;
  std::vector<std::string> named(
      jobs.begin(),
      std::next(jobs.begin(), static_cast<std::ptrdiff_t>(std::min(jobs.size(), k_most_named_jobs))));
  if (named.size() < jobs.size()) named.emplace_back("and more");
  return Finding{
      Severity::warning, "move",
      "this server lacks marks or pauses of this host's default store, so klock may refuse the work of: " +
          join(named, ", "),
      host.command("dump") + " | " + context.command("restore")};
}

}  // namespace klock
