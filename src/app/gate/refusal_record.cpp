// SPDX-License-Identifier: MIT
#include "app/gate/refusal_record.hpp"

#include "app/jobs/job_owner.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/locking/make_claim.hpp"
#include "app/marks/typed_spelling.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "holder/hold_environment.hpp"
#include "holder/identity.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"

#include <unistd.h>

namespace klock {
namespace {

Context silent_context(const Context& context) {
  Context silent = reopen_context({context.settings, Messenger(-1), nullptr, context.store_options});
  silent.settings.store_timeout.value = std::min(context.settings.store_timeout.value, JobWriter::k_brief);
  return silent;
}

// The line may have failed before it had a plan, and the claim of a plan may have lines in the record
// already.
Result<Claim> claim_for_record(const Start& start) {
  const RunRequest& request = start.request;
  const Settings& settings = start.context.settings;
  KLOCK_TRY(lock, make_lock_name(settings.prefix.value, request.name, request.key));
  KLOCK_TRY(token, random_hex128());
  Claim claim{.lock = lock,
              .token = {token},
              .who = describe_self("klock", {}),
              .job = job_of(request, lock, settings)};
  if (request.once) claim.once = make_once(*request.once, request.key.has_value(), settings);
  if (start.kind == k_invocation) {
    claim.job->is_invocation = true;
    claim.job->is_reader = false;
  }
  return claim;
}

bool is_job_of_other_user(const Start& start, const Context& context, const Claim& claim) {
  const bool sets_marks = start.kind == k_once_run || start.kind == k_invocation;
  return start.is_work_of_other_user ||
         (sets_marks && !check_job_owner(context, start.request, claim.job->name, claim.lock));
}

std::optional<LockName> job_lock_of(const Claim& claim, const Settings& settings) {
  return lock_of_named_job(*claim.job, claim.lock, settings).value_or(std::nullopt);
}

void renew_memo_of(const Start& start, const Claim& claim) {
  const std::string job = job_lock_of(claim, start.context.settings) ? claim.job->name : "";
  if (claim.once) renew_memo(start.context, {{claim.lock, claim.once->key}, job});
  if (start.kind == k_invocation) renew_memo(start.context, {{claim.lock, mark_key_of(*start.each)}});
}

bool has_unmoved_pause(const Start& start, const Context& context, const Claim& claim) {
  const auto job_lock = job_lock_of(claim, context.settings);
  return !MoveCheck(context, {start.request, claim.lock, job_lock, claim.job->name}).check_unmoved_pause({});
}

bool is_work_done(const Start& start, const Context& context, const Claim& claim) {
  if (!claim.once) return false;
  const auto mark =
      find_mark(*context.store, claim.lock, *claim.once, context.deadline()).value_or(std::nullopt);
  return mark && match_mark(mark->note, work_of_run(start.request, claim.job->name)) == MarkMatch::done;
}

// Such a run has no results of its own.
bool is_part_of_callers_run(const Context& context, const Claim& claim) {
  const std::vector<Token> callers = ancestor_tokens();
  if (callers.empty() || claim.job->is_named || claim.job->expect) return false;
  const auto state = context.store->inspect(claim.lock, context.deadline(), {});
  return state && is_among(state->holders, callers);
}

bool is_watched(const JobRecord& record, const JobRef& job) {
  const bool has_record = record.first_start_ms || record.is_damaged || record.paused_until_ms > wall_ms();
  return has_record || job.expect > Milliseconds();
}

// "": the record gets no text.
std::string text_for_record(const Start& start, const Check& check, const Error& error) {
  const bool may_have_message = check.shares == Shares::message || records_output(start.context.settings);
  const std::string why = start.stored_reason.value_or(may_have_message ? error.what : check.reason);
  return why.empty() ? "" : "klock: " + why + '\n';
}

}  // namespace

void record_refusal(const Start& start, const Check& check, const Error& error) {
  if (start.request.dry_run || start.kind == k_preview || start.kind == k_clear) return;
  auto claim = claim_for_record(start);
  if (!claim) return;
  renew_memo_of(start, *claim);
  const bool is_refused = is_refusal(error.kind);
  const bool counts = is_refused ? check.recorded != Recorded::never : check.recorded == Recorded::always;
  const bool is_seen = is_refused && isatty(STDERR_FILENO) == 1;
  if (!counts || is_seen || error.is_of_login) return;

  const Context context = silent_context(start.context);
  // A run that cannot start says so if a full disk costs its result, as any run does.
  JobWriter writer(is_refused ? context : start.context);
  JobRef& job = *claim->job;
  const auto record = writer.read(job.name);
  if (!record || (check.recorded == Recorded::if_watched && !is_watched(*record, job))) return;
  if (is_job_of_other_user(start, context, *claim) || has_unmoved_pause(start, context, *claim)) return;
  if (is_refused && (is_work_done(start, context, *claim) || is_part_of_callers_run(context, *claim))) return;
  // A line that cannot run must not change what is expected of the job.
  if (is_refused && record->expect) job.expect.reset();
  writer.append(job.name, failed_start_lines(*claim, exit_status(error.kind), is_refused,
                                             text_for_record(start, check, error)));
}

}  // namespace klock
