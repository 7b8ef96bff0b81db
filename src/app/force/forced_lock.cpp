// SPDX-License-Identifier: MIT
#include "app/force/forced_lock.hpp"

#include "app/jobs/item_lookup.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "output/jobs/jobs.hpp"
#include "util/text/shell_word.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

Result<LockState> state_of_name(const Context& context, const LockName& lock, bool is_exact) {
  KLOCK_TRY(states, inspect_by_name(context, lock, is_exact));
  if (states.front().lock.key == lock.key) {
    states.front().lock = lock;
    return std::move(states.front());
  }
  KLOCK_TRY(other, only_one_of(context, states));
  KLOCK_TRY(state, inspect_lock(*context.store, other, context.deadline(), {}));
  state.lock = std::move(other);
  return state;
}

const char* without_stale(const Holder& holder) {
  if (holder.foreign) return "--now removes the lock of another client at once";
  return has_process(holder) ? "without --stale its holder is asked to stop"
                             : "without --stale it is released";
}

}  // namespace

ForcedLock::ForcedLock(const ForceReleaseRequest& request, const Context& context, LockState state)
    : request_(request), context_(context), state_(std::move(state)), name_(state_.lock.name) {
  if (!plain_name(context.settings.prefix.value, state_.lock.key)) key_ = state_.lock.key;
}

Result<ForcedLock> ForcedLock::named(const ForceReleaseRequest& request, const Context& context,
                                     const std::string& name) {
  KLOCK_TRY(item, item_spelled_as(context, name, request.key));
  const bool is_item = !item.empty() && item.front().name != name;
  KLOCK_TRY(lock, is_item ? item.front() : lock_to_inspect(context.settings.prefix.value, name, request.key));
  KLOCK_TRY(state, state_of_name(context, lock, is_item || request.key));
  ForcedLock forced(request, context, std::move(state));
  forced.name_ = name;
  forced.key_ = request.key;
  forced.is_item_ = is_item || is_item_of_invocation(context, forced.state_);
  return forced;
}

void ForcedLock::show_holds(const SparedHolds* spared) {
  if (state_.occupancy == Occupancy::free)
    tell_of_free_lock();
  else if (state_.holders.empty())
    no("its holder has just changed", "try again");
  const std::vector<Holder> all = std::exchange(state_.holders, {});
  for (const Holder& holder : all) {
    if (const char* const why = spared != nullptr ? spared->why_spared(holder) : nullptr) {
      tell_of(holder, std::string("left out: ") + why, {});
      continue;
    }
    const char* how = holder.cooldown ? "kept taken by --min-hold after " : "held by ";
    show(how + describe_holder(holder) + (holder.id.empty() ? "" : ", id " + holder.id), {});
    if (!request_.id || holder.id == *request_.id) state_.holders.push_back(holder);
  }
  if (request_.id && state_.holders.empty() && !all.empty())
    no("now held by somebody else, not by id " + *request_.id,
       request_.id->size() == all.front().id.size() ? "" : "pass the whole id, and nothing else");
  std::erase_if(state_.holders, [&](const Holder& holder) { return is_refused(holder); });
  if (!state_.holders.empty()) tell_who_is_next();
}

// Several jobs may share the run's lock, so the advice names the run's hold.
void ForcedLock::tell_of_free_lock() {
  const auto job = job_of_free_lock(context_, state_.lock, key_);
  if (!job || !job->current)
    return no("nobody holds it",
              has_wildcard(name_) && name_.find('*') == name_.npos ? "only a * makes a pattern here" : "");
  const auto lock = [&](const std::string& options) {
    return arguments_for_lock(context_, job->lock.name, job->current->key, options);
  };
  no("nobody holds it, but " + describe_running(*job->current, lock({})),
     "to stop that run: " +
         context_.command("force-release", lock("--id " + shell_word(job->current->hold))));
}

void ForcedLock::tell_who_is_next() const {
  if (state_.waiters.empty() || state_.pause) return;
  const std::size_t others = state_.waiters.size() - 1;
  const std::string job =
      lock_arguments(flock_path(state_.lock.name).value_or(name_to_offer()), key_, "--for 12h");
  show(describe_process(state_.waiters.front().who) + " waits, and will start next" +
           (others == 0 ? "" : ", before " + std::to_string(others) + " more"),
       "to keep the job from starting, run '" + context_.command("pause", job) + "' first");
}

void ForcedLock::tell_if_item() const {
  if (!is_item_) return;
  context_.tell(name_, "another invocation may start the item again, unless it is paused",
                "to pause the item, run '" +
                    context_.command("pause", lock_arguments(state_.lock.name, {}, "--for 12h")) + "'");
}

bool ForcedLock::is_refused(const Holder& holder) {
  if (holder.file_only && holder.who.pid <= 0) {
    no("klock cannot end this hold: a process that /proc hides has locked the file without this store",
       "repeat this as root, outside of any container or sandbox");
    return true;
  }
  if (holder.file_only) {
    const std::string pid = std::to_string(holder.who.pid);
    no("klock cannot end this hold: pid " + pid + " has locked the file without this store",
       "kill " + pid + " and its children; fuser -v " + shell_word(state_.lock.file) + " lists them");
    return true;
  }
  if (request_.now) return false;
  if (holder.cooldown) {
    no(of(holder) + "nobody runs; --min-hold keeps it taken", "--now frees it at once");
  } else if (request_.stale && holder.may_run_elsewhere) {
    no(of(holder) + "not proven dead: a run that has joined the hold may be on another host",
       without_stale(holder));
  } else if (request_.stale) {
    if (provably_dead(holder.who, holder.id)) return false;
    no(of(holder) + "not proven dead: " +
           (holder.foreign || has_process(holder) ? "its process may still be running"
                                                  : "this hold needs no process"),
       without_stale(holder));
  } else {
    if (!holder.foreign) return false;
    tell_outcome(Eviction::foreign, holder);
  }
  return true;
}

Status ForcedLock::evict(const StopRequest& stop) {
  using How = EvictionRequest::How;
  const How how = request_.now || request_.stale ? How::remove : How::ask;
  const std::vector<Holder> holders = std::exchange(state_.holders, {});
  const auto results =
      context_.store->evict({state_.lock, stop, how, context_.settings.store_timeout.value}, holders);
  for (std::size_t i = 0; i < results.size(); ++i) {
    const Holder& holder = holders[i];
    const Result<EvictionResult>& result = results[i];
    if (!result && how == How::remove && result.error().kind == ErrorKind::system) {
      // Report that this hold cannot be removed, and go on with the other holds.
      tell_of(holder, result.error().what, context_.completed_hint(result.error().hint));
      status_ = std::max<int>(status_, k_exit_system);
      continue;
    }
    KLOCK_CHECK(result);
    if (how == How::ask && result->outcome == Eviction::done)
      state_.holders.push_back(holder);
    else
      tell_outcome(result->outcome, holder);
    if (const Status& woken = result->woken; !woken)
      context_.explain(name_,
                       "removed, but the other program's waiters were not woken: " + woken.error().what,
                       context_.completed_hint(woken.error().hint));
  }
  return {};
}

void ForcedLock::tell_outcome(Eviction outcome, const Holder& holder) {
  switch (outcome) {
    case Eviction::done:
      tell_of(holder, "removed", {});
      break;
    case Eviction::gone:
      tell_of(holder, "ended by itself meanwhile", {});
      break;
    case Eviction::changed:
      no(of(holder) + "somebody else holds it now",
         "look again: " + context_.command("status", lock_arguments(name_to_offer(), key_)));
      break;
    case Eviction::foreign:
      no(of(holder) + "held by another client, which can't be asked to stop",
         "--now removes its lock at once");
      break;
  }
}

// A message prefix that names the hold, if there are several.
std::string ForcedLock::of(const Holder& holder) const {
  return several_ && !holder.id.empty() ? "id " + holder.id + ": " : std::string();
}

void ForcedLock::tell_of(const Holder& holder, const std::string& what, const std::string& hint) const {
  context_.tell(name_, of(holder) + what, hint);
}

// A user who has to confirm must see this, even with -q.
void ForcedLock::show(const std::string& what, const std::string& hint) const {
  (request_.yes ? context_.say : Messenger(0)).tell(about(name_, what, context_.store->describe(), hint));
}

void ForcedLock::no(const std::string& what, const std::string& hint) {
  context_.tell(name_, what, hint);
  status_ = std::max<int>(status_, k_exit_no);
}

}  // namespace klock
