// SPDX-License-Identifier: MIT
// `klock stats`: prints the statistics of each group, or with --expect checks for a recent success.
#include "app/context.hpp"
#include "app/jobs/job_owner.hpp"
#include "commands/commands.hpp"
#include "lease/name.hpp"
#include "output/statistics/statistics.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

// Returns the current holds and waiters of the groups that match `pattern`. Returns nullopt after a warning
// if the locks cannot be listed, as the other metrics are still useful.
std::optional<Activities> read_activities(const Context& context, const std::string& pattern) {
  // List all locks: the pattern selects groups, and a lock of any name may be in a matching group.
  const auto states = context.store->list({}, context.deadline(), {});
  if (!states) {
    context.tell({}, "the gauges of holds and waiters are left out: " + states.error().what,
                 context.completed_hint(states.error().hint));
    return std::nullopt;
  }
  Activities activities = activities_of(*states);
  std::erase_if(activities, [&](const auto& activity) { return !matches(activity.first, pattern); });
  return activities;
}

// A pattern with wildcards, or no pattern, also means the jobs that lack a group of their own.
void warn_of_unchecked_jobs(const Context& context, const std::string& pattern, Duration period,
                            const std::optional<GroupStatistics>& other) {
  if (!pattern.empty() && !has_wildcard(pattern)) return;
  if (other && Milliseconds(other->read_wall_ms -
                            std::max(other->last_success_wall_ms, other->last_failure_wall_ms)) < period)
    context.tell(pattern, "the statistics are full, and jobs that count as (other) are not checked",
                 "give other jobs a common --group");
  if (const auto life = context.store->capabilities().group_life; life && period >= *life)
    context.tell(pattern,
                 "a job that has stopped running is forgotten after " + std::to_string(life->count()) +
                     " days, and is not checked",
                 "expect a shorter time, or name each group without wildcards");
}

int expect_success(const Context& context, const std::vector<GroupStatistics>& groups,
                   const std::string& pattern, Duration period, const std::optional<GroupStatistics>& other) {
  const std::string store = context.store->describe();
  std::string hint =
      other ? "the statistics are full and may count it as (other); give other jobs a common --group"
            : "has the job ever run with this store and prefix? '" + context.command("stats") +
                  "' lists the groups";
  if (const std::string group = group_of(pattern, {}); group != pattern && !other)
    hint += "; without --group, this name counts in the group '" + group + "'";
  if (period > k_least_group_life)
    hint += "; a group that was not used for " + std::to_string(k_least_group_life.count()) +
            " days may be forgotten";
  const std::string text = groups.empty()
                               ? about(pattern, "no statistics found, and so no success", store, hint) + "\n"
                               : missed_successes(groups, std::chrono::ceil<Milliseconds>(period), store);
  if (!groups.empty()) warn_of_unchecked_jobs(context, pattern, period, other);
  if (text.empty()) return k_exit_ok;
  if (const auto written = write_stdout(text); !written)
    return report_failure(context.say, {}, {}, written.error());
  return k_exit_no;
}

}  // namespace

int stats(const StatsRequest& request) {
  const auto context = open_context(request.flags, "stats");
  if (!context) return report_failure(request.flags, {}, context.error());
  const std::string store = context->store->url();
  const KeptConnection connection(*context->store);
  allow_stale_reads(*context, {});
  tell_of_other_owner(*context, request.pattern, "separate statistics");
  auto groups = context->store->history().statistics(context->deadline(), {});
  if (!groups) return context->fail({}, groups.error());
  const auto found = std::ranges::find(*groups, k_other_group, &GroupStatistics::group);
  const auto other = found != groups->end() ? std::optional(*found) : std::nullopt;
  std::erase_if(*groups,
                [&](const GroupStatistics& group) { return !matches(group.group, request.pattern); });
  if (request.expect) return expect_success(*context, *groups, request.pattern, *request.expect, other);
  const std::string text =
      request.prometheus ? statistics_prometheus(*groups, store, read_activities(*context, request.pattern))
      : request.json     ? statistics_json(*groups)
                         : statistics_text(*groups);
  if (groups->empty() && other)
    context->tell(request.pattern, "the statistics are full, and may count it as (other)",
                  "give other jobs a common --group");
  else if (text.empty())
    tell_nothing_found(*context, request.pattern, "no statistics found");
  if (const auto written = write_stdout(text); !written)
    return report_failure(context->say, {}, {}, written.error());
  return k_exit_ok;
}

}  // namespace klock
