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

// Whether the server would start `job`, and has heard of it at most by refusals. It may have only its pause,
// from root.
Result<bool> is_unknown_job(const Context& context, const std::string& job, const LockName& paused,
                            Interrupt interrupt) {
  KLOCK_TRY(stored, context.store->facets().jobs->read_jobs(job, context.deadline(), interrupt));
  for (const auto& [name, text] : stored.records) {
    const JobRecord record = parse_job(text);
    const bool was_paused = record.paused_until_ms != 0;
    if (!record.has_only_refusals || was_paused) return false;
  }
  MarkStore* const marks = context.store->facets().marks;
  KLOCK_TRY(pause, marks ? read_pause(*marks, paused, context.deadline())
                         : context.store->inspect(paused, context.deadline(), interrupt)
                               .transform([](const LockState& state) { return state.pause; }));
  return !pause;
}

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
  if (!is_on_server_) {
    const HostStore* const host = context.store->facets().host;
    if (work_.key && host != nullptr && !context.settings.url_text.given()) memo_ = memo_in(*host);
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
    memo_ = memo_in(*host_->store->facets().host);
  if (memo_ && memo_->store != context.store->url()) memo_.reset();
  may_be_marked_ = work_.may_be_marked_on_host(*host_);
}

std::optional<Memo> MoveCheck::memo_in(const HostStore& host) const {
  return host.memo({work_.lock, *work_.key}, work_.job_lock ? work_.job : "");
}

// --key goes with only one name.
std::string MoveCheck::moving_command(const LockName& lock) const {
  const LockRequest& request = work_.request;
  std::string names = lock_arguments(request.name, request.key);
  if (work_.job_lock && !request.key) names += ' ' + shell_word(work_.job);
  if (work_.job_lock && request.key && lock.key != work_.lock.key) names = lock_arguments(work_.job);
  return host_->command("dump", names) + " | " + context_.command("restore");
}

Error MoveCheck::marked_on_host(const std::string& work) const {
  return {ErrorKind::refused,
          work + " is marked as done in the default store of this host, but not on this server",
          "take the marks along: " + moving_command(work_.lock) + clearing_hint()};
}

Status MoveCheck::unless_denied(const Error& error) {
  is_denied_ = error.kind == ErrorKind::refused;
  return is_denied_ ? Status() : Unexpected(error);
}

Status MoveCheck::refuse_if_pending(Error refusal, Interrupt interrupt) {
  const Result<bool> is_pending = work_.key ? work_.is_pending(interrupt) : true;
  if (!is_pending) return unless_denied(is_pending.error());
  return *is_pending ? Unexpected(std::move(refusal)) : Status();
}

Status MoveCheck::check_unmoved_pause(Interrupt interrupt) {
  for (const auto& [lock, pause] : paused_) {
    const auto is_unknown = is_unknown_job(context_, work_.job, lock, interrupt);
    if (!is_unknown && is_unknown.error().kind != ErrorKind::refused) KLOCK_CHECK(is_unknown);
    if (!is_unknown.value_or(false)) continue;
    return refuse_if_pending(
        {ErrorKind::refused,
         "this server does not know the job, and in the default store of this host it is " +
             describe_pause(pause),
         std::string(pause.binds_all_users ? "as root, " : "") +
             "take the pause along: " + moving_command(lock) +
             "; or end it: " + host_->command("resume", arguments_for_lock(context_, lock.name, lock.key))},
        interrupt);
  }
  return {};
}

Result<MoveCheck::ServerRecords> MoveCheck::read_records(Interrupt interrupt) const {
  const MarkName work{work_.lock, *work_.key};
  const Witness seen{work, memo_ ? memo_->witness : ""};
  enum : std::size_t { waiver, witness, further_witness };
  std::vector<MarkName> names{Waiver{work}.as_mark(), seen.as_mark()};
  if (memo_) names.push_back(seen.as_further_mark());
  KLOCK_TRY(marks, context_.store->marks());
  KLOCK_TRY(found, marks->read_marks(names, context_.deadline(), interrupt));
  const bool is_same = found[witness] && Witness::id_in(found[witness]->note) == seen.id;
  return ServerRecords{.has_waiver = found[waiver].has_value(),
                       .has_witness = found[witness].has_value(),
                       .has_witness_of_memo = memo_ && (is_same || found[further_witness])};
}

Status MoveCheck::check_lost_marks(Interrupt interrupt) {
  if (!is_on_server_ || is_denied_ || (!memo_ && !may_be_marked_)) return {};
  const auto records = read_records(interrupt);
  if (!records) return unless_denied(records.error());
  records_ = *records;
  if (!memo_ || records_.has_waiver || records_.has_witness_of_memo) return {};
  return refuse_if_pending(
      {ErrorKind::config,
       "this server has lost the marks that this host has seen there, as after FLUSHDB or a "
       "restart without persistence",
       "restore a dump with '" + context_.command("restore") + "'" + clearing_hint() +
           "; if this job's work may always be repeated, add --allow-eviction"},
      interrupt);
}

Status MoveCheck::check_unmoved_marks(Interrupt interrupt) {
  if (!may_be_marked_ || is_denied_ || records_.has_waiver) return {};
  is_left_to_batch_ = work_.is_batch && records_.has_witness;
  if (is_left_to_batch_) return {};
  const auto marked = work_.find_marked_on_host(*host_, interrupt);
  if (!marked) return unless_denied(marked.error());
  return marked->empty() ? Status() : Unexpected(marked_on_host(*marked));
}

Status MoveCheck::check_missing_url(Interrupt interrupt) {
  if (is_on_server_ || !memo_) return {};
  return refuse_if_pending({ErrorKind::config,
                            "this host has marked work of this name on " + escape_text(memo_->store) +
                                ", but this line has no URL",
                            "set that URL, or for this host use --url local:" + clearing_hint()},
                           interrupt);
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
