// SPDX-License-Identifier: MIT
// `klock force-release`: asks the holders of a lock to stop and waits for them, or removes their holds.
#include "app/context.hpp"
#include "app/jobs/item_lookup.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/jobs/lock_pattern.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/stop/stop_wait.hpp"
#include "commands/commands.hpp"
#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "output/jobs/jobs.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"
#include "util/text/shell_word.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>

namespace klock {
namespace {

class ForcedRelease {
 public:
  ForcedRelease(const ForceReleaseRequest& request, const Context& context)
      : request_(request),
        context_(context),
        store_(*context.store),
        stop_request_{who_am_i(), request.reason} {}

  // Asks all holders first and then waits, so that -w limits the total time.
  Result<int> run() {
    std::optional<KeptConnection> connection(store_);
    KLOCK_CHECK(find_holders());
    if (holders_.empty()) return worst_;
    if (!request_.yes) {
      connection.reset();
      if (!confirmed()) {
        no("nothing was done", {});
        return worst_;
      }
      connection.emplace(store_);
    }
    KLOCK_TRY(asked, evict());
    const auto tell_of = [this](const Holder& holder, const std::string& what, const std::string& hint) {
      tell(of(holder) + what, hint);
    };
    KLOCK_TRY(in_time, await_stop({context_, lock_, stop_request_, tell_of}, std::move(asked), seen_at_));
    if (is_item_) tell_of_item();
    return in_time ? worst_ : k_exit_busy;
  }

 private:
  Result<LockState> choose_lock() {
    KLOCK_TRY(item, item_spelled_as(context_, request_.name, request_.key));
    is_item_ = !item.empty() && item.front().name != request_.name;
    KLOCK_TRY(lock, is_item_ ? item.front()
                             : lock_to_inspect(context_.settings.prefix.value, request_.name, request_.key));
    lock_ = std::move(lock);
    KLOCK_TRY(states, inspect_by_name(context_, lock_, is_item_ || request_.key));
    if (states.front().lock.key == lock_.key) return std::move(states.front());
    KLOCK_TRY(other, only_one_of(context_, states));
    lock_ = std::move(other);
    return inspect_lock(store_, lock_, context_.deadline(), {});
  }

  // Prints the lock's holders, and puts the holds to end into `holders_`: all, or the one with --id, except
  // those that is_refused() rejects.
  Status find_holders() {
    seen_at_ = BootClock::now();
    KLOCK_TRY(state, choose_lock());
    if (state.occupancy == Occupancy::free) KLOCK_CHECK(refuse_pattern());
    if (state.occupancy == Occupancy::free)
      tell_of_free_lock();
    else if (state.holders.empty())
      no("its holder has just changed", "try again");
    is_item_ = is_item_ || is_item_of_invocation(context_, state);
    several_ = state.holders.size() > 1;
    for (Holder& holder : state.holders) {
      const char* how = holder.cooldown ? "kept taken by --min-hold after " : "held by ";
      const std::string who = how + describe_holder(holder) + (holder.id.empty() ? "" : ", id " + holder.id);
      // A user who has to confirm must see the holder, even with -q.
      (request_.yes ? context_.say : Messenger(0)).tell(about(request_.name, who, store_.describe(), {}));
      if (!request_.id || holder.id == *request_.id) holders_.push_back(std::move(holder));
    }
    if (holders_.empty() && !state.holders.empty())
      no("now held by somebody else, not by id " + *request_.id,
         request_.id->size() == state.holders.front().id.size() ? "" : "pass the whole id, and nothing else");
    std::erase_if(holders_, [&](const Holder& holder) { return is_refused(holder); });
    if (!holders_.empty()) tell_who_is_next(state);
    return {};
  }

  // "Nobody holds it" would be no true answer.
  Status refuse_pattern() const {
    constexpr std::size_t k_most_names = 20;
    KLOCK_TRY(may_match, is_pattern(context_, request_.name, request_.key));
    KLOCK_TRY(states,
              may_match ? locks_of_pattern(context_, request_.name, false) : std::vector<LockState>());
    std::vector<std::string> names;
    for (const LockState& state : states)
      if (state.occupancy != Occupancy::free) names.push_back(shown_job_name(state.lock.name));
    if (names.empty()) return {};
    const std::string more =
        names.size() > k_most_names ? " and " + std::to_string(names.size() - k_most_names) + " more" : "";
    names.resize(std::min(names.size(), k_most_names));
    return failure(ErrorKind::usage,
                   "force-release takes no pattern, and this one matches " + join(names, ", ") + more,
                   "release each by its name");
  }

  // Several jobs may share the run's lock, so the advice names the run's hold.
  void tell_of_free_lock() {
    const auto job = job_of_free_lock(context_, lock_, request_.key);
    if (!job || !job->current) return no("nobody holds it", {});
    const auto lock = [&](const std::string& options) {
      return arguments_for_lock(context_, job->lock.name, job->current->key, options);
    };
    no("nobody holds it, but " + describe_running(*job->current, lock({})),
       "to stop that run: " +
           context_.command("force-release", lock("--id " + shell_word(job->current->hold))));
  }

  void tell_who_is_next(const LockState& state) const {
    if (state.waiters.empty() || state.pause) return;
    const std::size_t others = state.waiters.size() - 1;
    const std::string what = describe_process(state.waiters.front().who) + " waits, and will start next" +
                             (others == 0 ? "" : ", before " + std::to_string(others) + " more");
    const std::string job =
        lock_arguments(flock_path(lock_.name).value_or(name_to_offer()), request_.key, "--for 12h");
    const std::string hint =
        "to keep the job from starting, run '" + context_.command("pause", job) + "' first";
    (request_.yes ? context_.say : Messenger(0)).tell(about(request_.name, what, store_.describe(), hint));
  }

  // The typed item may have a secret.
  const std::string& name_to_offer() const { return is_item_ ? lock_.name : request_.name; }

  void tell_of_item() const {
    tell("another invocation may start the item again, unless it is paused",
         "to pause the item, run '" + context_.command("pause", lock_arguments(lock_.name, {}, "--for 12h")) +
             "'");
  }

  bool is_refused(const Holder& holder) {
    if (holder.file_only && holder.who.pid <= 0) {
      no("klock cannot end this hold: a process that /proc hides has locked the file without this store",
         "repeat this as root, outside of any container or sandbox");
      return true;
    }
    if (holder.file_only) {
      const std::string pid = std::to_string(holder.who.pid);
      no("klock cannot end this hold: pid " + pid + " has locked the file without this store",
         "kill " + pid + " and its children; fuser -v " + shell_word(lock_.file) + " lists them");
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
             (holder.foreign || is_process(holder) ? "its process may still be running"
                                                   : "this hold needs no process"),
         without_stale(holder));
    } else {
      if (!holder.foreign) return false;
      tell_outcome(Eviction::foreign, holder);
    }
    return true;
  }

  static const char* without_stale(const Holder& holder) {
    if (holder.foreign) return "--now removes the lock of another client at once";
    return is_process(holder) ? "without --stale its holder is asked to stop"
                              : "without --stale it is released";
  }

  // Whether the hold names a process. A detached hold (--for, --no-keeper) does not.
  static bool is_process(const Holder& holder) { return holder.who.pid > 0; }

  // Asks the holders to stop, or with --now or --stale removes their holds. Returns the holders that were
  // asked, and have to be waited for.
  Result<std::vector<Holder>> evict() {
    using How = EvictionRequest::How;
    const How how = request_.now || request_.stale ? How::remove : How::ask;
    const auto results =
        store_.evict({lock_, stop_request_, how, context_.settings.store_timeout.value}, holders_);
    std::vector<Holder> asked;
    for (std::size_t i = 0; i < results.size(); ++i) {
      const Holder& holder = holders_[i];
      const Result<EvictionResult>& result = results[i];
      if (!result && how == How::remove && result.error().kind == ErrorKind::system) {
        // Report that this hold cannot be removed, and go on with the other holds.
        tell(of(holder) + result.error().what, context_.completed_hint(result.error().hint));
        worst_ = std::max<int>(worst_, k_exit_system);
        continue;
      }
      KLOCK_CHECK(result);
      if (how == How::ask && result->outcome == Eviction::done)
        asked.push_back(holder);
      else
        tell_outcome(result->outcome, holder);
      if (const Status& woken = result->woken; !woken)
        context_.explain(request_.name,
                         "removed, but the other program's waiters were not woken: " + woken.error().what,
                         context_.completed_hint(woken.error().hint));
    }
    return asked;
  }

  void tell_outcome(Eviction outcome, const Holder& holder) {
    switch (outcome) {
      case Eviction::done:
        tell(of(holder) + "removed", {});
        break;
      case Eviction::gone:
        tell(of(holder) + "ended by itself meanwhile", {});
        break;
      case Eviction::changed:
        no(of(holder) + "somebody else holds it now",
           "look again: " + context_.command("status", lock_arguments(name_to_offer(), request_.key)));
        break;
      case Eviction::foreign:
        no(of(holder) + "held by another client, which can't be asked to stop",
           "--now removes its lock at once");
        break;
    }
  }

  bool confirmed() const {
    const std::string question = this->question() + " [y/N] ";
    if (write(STDERR_FILENO, question.data(), question.size()) < 0) return false;
    // Read a terminal's longest line in full, because the shell would run whatever we leave unread.
    std::array<char, 4096> line{};
    if (read(STDIN_FILENO, line.data(), line.size()) <= 0) return false;
    std::string answer;
    for (const char letter : line)
      if (const auto byte = static_cast<unsigned char>(letter); byte > ' ')
        answer += static_cast<char>(std::tolower(byte));
    return answer == "y" || answer == "yes";
  }

  std::string question() const {
    const std::size_t count = holders_.size();
    const bool one = count == 1;
    const std::string holds = one ? "this hold" : "these " + std::to_string(count) + " holds";
    if (request_.stale) return "remove " + holds + "?";
    const bool idle = std::none_of(holders_.begin(), holders_.end(), [](const Holder& holder) {
      return holder.foreign || (is_process(holder) && !holder.cooldown);
    });
    if (request_.now)
      return "remove " + holds + " at once?" +
             (idle  ? ""
              : one ? " its command may overlap with the next one"
                    : " their commands may overlap with the next ones");
    if (idle) return "release " + holds + "?";
    return one ? "ask the holder to stop its command?"
               : "ask these " + std::to_string(count) + " holders to stop their commands?";
  }

  // A message prefix that names the hold, if there are several.
  std::string of(const Holder& holder) const {
    return several_ && !holder.id.empty() ? "id " + holder.id + ": " : std::string();
  }
  void tell(const std::string& what, const std::string& hint) const {
    context_.tell(request_.name, what, hint);
  }
  void no(const std::string& what, const std::string& hint) {
    tell(what, hint);
    worst_ = std::max<int>(worst_, k_exit_no);
  }

  const ForceReleaseRequest& request_;
  const Context& context_;
  LockStore& store_;
  LockName lock_;
  const StopRequest stop_request_;
  std::vector<Holder> holders_;
  Instant seen_at_{};     // the time just before we read the holders from the store
  bool several_ = false;  // there is more than one holder
  bool is_item_ = false;  // of `klock each`
  int worst_ = k_exit_ok;
};

}  // namespace

int force_release(const ForceReleaseRequest& request) {
  const auto context = open_context(request.flags, "force-release");
  if (!context) return report_failure(request.flags, request.name, context.error());
  const auto fail = [&](const Error& error) { return context->fail(request.name, error); };
  if (request.now && request.stale)
    return fail({ErrorKind::usage, "--now and --stale cannot be used together",
                 "--stale removes only what is proven dead"});
  if (!request.yes && (isatty(STDIN_FILENO) == 0 || isatty(STDERR_FILENO) == 0))
    return fail({ErrorKind::usage, "there is no terminal to ask for confirmation",
                 "add --yes, and --id to name the hold you mean"});
  const auto status = ForcedRelease(request, *context).run();
  return status ? *status : fail(status.error());
}

}  // namespace klock
