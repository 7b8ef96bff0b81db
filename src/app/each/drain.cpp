// SPDX-License-Identifier: MIT
#include "app/each/drain.hpp"

#include "app/each/progress_line.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/stop/hold_watch.hpp"
#include "app/users/user_contexts.hpp"
#include "app/wait/waiting.hpp"
#include "holder/identity.hpp"
#include "jobs/mark_kinds.hpp"
#include "output/escape.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"

#include <set>

namespace klock {
namespace {

constexpr Duration k_drain_request_life = std::chrono::days(30);

bool may_be_invocation(const Holder& holder) {
  return holder.shares && !holder.in_slot && !holder.who.is_reader && !holder.cooldown &&
         !holder.id.empty() && holder.who.pid > 0;
}

class Drain {
 public:
  Drain(const InvocationChoice& choice, const Context& context, const LockName& batch)
      : choice_(choice), context_(context), batch_(batch) {}

  Result<int> run() {
    const Instant seen_at = BootClock::now();
    KLOCK_TRY(state, context_.store->inspect(batch_, context_.deadline(), {}));
    std::erase_if(state.holders,
                  [this](const Holder& one) { return !may_be_invocation(one) || is_known_run(one); });
    tell_of_missing(context_, batch_.as_typed(), false);
    const std::vector<Holder> all = state.holders;
    std::erase_if(state.holders, [this](const Holder& invocation) { return !is_chosen(invocation); });
    if (state.holders.empty()) return tell_of_no_match(all);
    KLOCK_CHECK(ask(state.holders));
    if (SelfDeadlockCheck own(SelfDeadlockCheck::Purpose::wait, {}); own.is_in_the_way(context_, state))
      return own.report(context_, batch_.as_typed(), true, k_exit_busy).value_or(k_exit_busy);
    HoldWatch watch(context_, {{.lock = batch_, .holders = std::move(state.holders), .waiters = {}}},
                    seen_at);
    return await_end(watch);
  }

 private:
  // The context whose store the invocation reads. nullptr: it is another user's, and out of our reach.
  const Context* context_of(const Holder& invocation) const {
    if (!is_default_store(context_) || invocation.who.user == self_.user) return &users_.own();
    const auto found = std::ranges::find(users_.others(), invocation.who.user, user_of);
    return found != users_.others().end() ? &*found : nullptr;
  }

  // The hold of another user does not tell an invocation from `run -s`, but the record does.
  bool is_known_run(const Holder& holder) const {
    const Context* const user = context_of(holder);
    if (user == nullptr || !user->other_user) return false;
    StoredJobs stored = read_records(*user, batch_.name).value_or(StoredJobs());
    return std::ranges::any_of(parse_job_lines(stored.records[batch_.name]), [&](const JobLine& line) {
      return line.is_start() && line.id == holder.id && line.is_reader;
    });
  }

  MarkStore& marks_of(const Holder& invocation) const {
    return *context_of(invocation)->store->facets().marks;
  }

  MarkName request_to(const Holder& invocation) const {
    return DrainRequest{batch_, invocation.id}.as_mark();
  }

  bool is_chosen(const Holder& invocation) const {
    if (choice_.id && invocation.id != *choice_.id) return false;
    return (choice_.id && !choice_.host) || invocation.who.host == choice_.host.value_or(self_.host);
  }

  int tell_of_no_match(const std::vector<Holder>& invocations) const {
    std::string what = "no invocation";
    if (choice_.id) what += " with the id " + terminal_safe(*choice_.id);
    what += " is under way";
    if (choice_.host || !choice_.id) what += " on " + terminal_safe(choice_.host.value_or(self_.host));
    std::set<std::string> hosts;
    for (const Holder& invocation : invocations) hosts.insert(escape_text(invocation.who.host, 255));
    if (hosts.empty())
      tell(what + ", nor on any other host", {});
    else
      tell(what + ", but there are invocations on " + join(std::vector(hosts.begin(), hosts.end()), ", "),
           "'" + context_.command("status", lock_arguments(batch_.as_typed())) +
               "' shows them, for --host or --id");
    return k_exit_no;
  }

  Status ask(const std::vector<Holder>& invocations) const {
    for (const Holder& invocation : invocations)
      if (context_of(invocation) == nullptr)
        return failure(ErrorKind::refused,
                       "nothing was drained: a request cannot reach the invocation of another user, " +
                           describe_process(invocation.who),
                       "drain it as that user, and choose each user's invocation with --id");
    for (const Holder& invocation : invocations) KLOCK_CHECK(ask_one(invocation));
    return {};
  }

  Status ask_one(const Holder& invocation) const {
    const Once request{request_to(invocation).key, k_drain_request_life};
    const Claim claim{.lock = batch_, .token = {}, .once = request, .who = self_};
    return marks_of(invocation).add_marks({{claim}}, context_.deadline(), {});
  }

  // A store that has forgotten a hold has forgotten the request too, and the hold may be back before any
  // poll.
  void repeat_if_forgotten(const Holder& invocation) const {
    const auto found = marks_of(invocation).read_marks({request_to(invocation)}, context_.deadline(), {});
    if (found && !found->front()) static_cast<void>(ask_one(invocation));
  }

  Result<int> await_end(HoldWatch& watch) const {
    std::set<std::string> told;
    const auto on_standing = [&](const WatchedHold& invocation) {
      repeat_if_forgotten(invocation.holder);
      if (watch.waited() >= k_quick_hold_wait && speaks_to_terminal(context_.say) &&
          told.insert(invocation.holder.id).second)
        tell("waiting for the running items of " + describe_process(invocation.holder.who), {});
    };
    const WaitPolicy policy = wait_policy(context_.settings, BootClock::now());
    watch.await_forgotten_holds();
    const Status waited =
        watch.wait(on_standing, policy.waits_for_store ? Duration::max() : policy.reconnect);
    for (const WatchedHold& invocation : watch.holds()) {
      if (invocation.is_over) {
        if (const auto doubt = watch.doubt_about(invocation)) tell(doubt->what, doubt->hint);
      } else {
        tell((waited ? "not ended yet: the invocation of " : "cannot see the end of the invocation of ") +
                 describe_process(invocation.holder.who),
             "the request stands; to keep waiting, repeat this command");
      }
    }
    KLOCK_CHECK(waited);
    // An invocation removes its request only if it has noticed that.
    for (const WatchedHold& invocation : watch.holds())
      if (invocation.is_over)
        static_cast<void>(marks_of(invocation.holder)
                              .clear_mark(batch_, request_to(invocation.holder).key, context_.deadline()));
    return watch.are_all_over() ? k_exit_ok : k_exit_busy;
  }

  void tell(const std::string& what, const std::string& hint) const {
    context_.tell(batch_.as_typed(), what, hint);
  }

  const InvocationChoice& choice_;
  const Context& context_;
  const LockName& batch_;
  const KeptConnection connection_{*context_.store};
  const UserContexts users_{context_, [this](const std::string& name) { return name == batch_.name; }};
  const ProcessInfo self_ = describe_self("klock", context_.settings.message.value);
};

}  // namespace

Result<int> drain_invocations(const InvocationChoice& choice, const Context& context, const LockName& batch) {
  return Drain(choice, context, batch).run();
}

}  // namespace klock
