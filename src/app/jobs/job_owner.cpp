// SPDX-License-Identifier: MIT
#include "app/jobs/job_owner.hpp"

#include "app/jobs/job_writer.hpp"
#include "app/marks/other_marks.hpp"
#include "app/marks/typed_spelling.hpp"
#include "app/users/user_contexts.hpp"
#include "holder/identity.hpp"
#include "jobs/batch_report.hpp"
#include "jobs/mark_kinds.hpp"
#include "util/environment.hpp"
#include "util/text/shell_word.hpp"

#include <unistd.h>

namespace klock {
namespace {

// A pause, a refusal and a wait in vain are in a record too, but have done no work. An invocation that has
// left items has no result, only a report.
bool has_worked_on(const Context& context, const std::string& job, const LockName& lock) {
  const JobRecord record = JobWriter(context).read(job).value_or(JobRecord());
  const bool has_result = !record.ended.empty() && !record.has_only_refusals;
  if (has_result || !record.open.empty() || record.last_success_ms) return true;
  if (!record.is_batch) return false;
  const auto reports = context.store->facets().reports->read_reports(
      {{lock, k_report_without_failures}, {lock, k_report_with_failures}}, context.deadline(), {});
  return reports && !(reports->front().text.empty() && reports->back().text.empty());
}

// A job's record and reports tell only of its last invocations, so the marks of its items are searched.
bool may_have_succeeded_in(const Context& user, const std::string& job, const LockName& lock) {
  const auto record = JobWriter(user).read(job);
  if (!record || record->last_success_ms || !record->open.empty()) return true;
  if (!record->is_batch) return false;
  bool has_done_item = false;
  const Status scanned = user.store->facets().marks->scan_marks(
      {.start = lock.key + ':',
       .is_wanted = [](auto&, auto& key) { return parse_mark_key(key).kind == MarkKind::work; },
       .on_marks = [&](const auto& marks) -> Status {
         has_done_item |= !marks.empty();
         return {};
       },
       .on_cut_name = [](auto&) {},
       .timeout = {}});
  return !scanned || has_done_item;
}

// Whether `user` has only failed in the job, and now starts our line with sudo.
bool has_forgotten_sudo(const Context& user, const std::string& job, const LockName& lock) {
  return variable_text("SUDO_USER") == user_of(user) && !may_have_succeeded_in(user, job, lock);
}

bool is_root_in_default_store(const Context& context) {
  return geteuid() == 0 && context.store->facets().host != nullptr;
}

// A user who has worked on the job, unless root has. `is_excused` leaves some users out.
std::optional<uid_t> other_owner(const Context& context, const std::string& job, const LockName& lock,
                                 const std::function<bool(const Context&)>& is_excused) {
  if (has_worked_on(context, job, lock)) return std::nullopt;
  const UserContexts users(context, [&](const std::string& name) { return name == job; });
  for (const Context& user : users.others())
    if (has_worked_on(user, job, lock) && !is_excused(user)) return user.other_user;
  return std::nullopt;
}

}  // namespace

Status check_job_owner(const Context& context, const LockRequest& request, const std::string& job,
                       const LockName& lock, const std::optional<Once>& once) {
  if (!is_root_in_default_store(context)) return {};
  // Work that is skipped anyway spares the reading of all records.
  if (once && find_mark(*context.store, lock, *once, context.deadline()).value_or(std::nullopt)) return {};
  const auto owner = other_owner(context, job, lock,
                                 [&](const Context& user) { return has_forgotten_sudo(user, job, lock); });
  tell_of_missing(context, request.name, false);
  if (!owner) return {};
  const std::string options = job == lock.name ? "" : "--job " + shell_word(job) + ' ';
  return failure(ErrorKind::refused,
                 "this is a job of the user " + user_name(*owner) +
                     ", who would not see root's marks and so repeat the work",
                 run_as_user_hint(*owner) + ", or make the name root's own by one plain run: " +
                     context.command("run", options + lock_arguments(request.name, request.key) + " true"));
}

void tell_of_other_owner(const Context& context, const std::string& name, const std::string& records) {
  const auto lock = make_lock_name(context.settings.prefix.value, name, {});
  if (!lock || !is_root_in_default_store(context)) return;
  if (const auto owner = other_owner(context, lock->name, *lock, [](const Context&) { return false; }))
    context.tell(name, "this is a job of the user " + user_name(*owner) + ", who has " + records,
                 run_as_user_hint(*owner));
}

}  // namespace klock
