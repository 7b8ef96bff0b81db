// SPDX-License-Identifier: MIT
#include "app/nesting/self_deadlock.hpp"

#include "app/lookup/flock_state.hpp"
#include "app/nesting/tokens.hpp"
#include "flock/keeper_socket.hpp"
#include "holder/hold_label.hpp"
#include "holder/identity.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>

namespace klock {
namespace {

// The inspection must be short: we are in the queue meanwhile, and may be granted the lock.
constexpr Duration k_inspection_time = std::chrono::seconds(2);

std::optional<Token> known_token_of(const std::string& id) {
  for (const Token& token : ancestor_tokens())
    if (token.id() == id) return token;
  return std::nullopt;
}

// Whether the environment has KLOCK_FENCE but no tokens. sudo, su and env -i take all variables away, so a
// caller that has removed only the tokens does not want us to join its hold.
bool dropped_on_purpose() {
  return std::getenv("KLOCK_FENCE") != nullptr && known_tokens().empty();
}

// Guesses whether the run `holder` will end without waiting for us, because we belong to a daemon that its
// command has started, such as a restarted cron. The run's guard has adopted such a daemon. Returns false if
// the run's arguments include --tree, because then the run waits for the daemon.
bool is_left_behind(const std::vector<ProcessFacts>& ancestors, const ProcessFacts& holder) {
  const auto guard = std::find_if(ancestors.begin() + 1, ancestors.end(), [&](const ProcessFacts& one) {
    return one.parent == holder.pid && one.name == k_guard_name;
  });
  if (guard == ancestors.end()) return false;
  const pid_t ours = (guard - 1)->pid;
  const std::vector<pid_t> children = ProcessTree().children_of(guard->pid);  // the command is first
  const std::vector<std::string> words = holder.words();
  return getsid(ours) != getsid(guard->pid) && !children.empty() && children.front() != ours &&
         std::find(words.begin(), words.end(), "--tree") == words.end();
}

// Whether `orphan` has left the session of the script of `holder`. A hold without a process names no script.
// There a daemon is known by a session that nobody else leads, and nohup(1) marks work that outlasts a login.
bool has_left_script(const ProcessFacts& orphan, const Holder& holder) {
  const pid_t session = getsid(orphan.pid);
  if (holder.who.pid == 0) return !orphan.ignores(SIGHUP) && (session == orphan.pid || getsid(session) < 0);
  const pid_t of_script = is_from_here(holder.who) ? getsid(holder.who.pid) : -1;
  return of_script >= 0 && session != of_script;
}

// Whether we belong to a daemon that the script of `holder` has started, such as a restarted cron. The daemon
// has inherited the token, but a job to which it gives a clean environment is no work of the script.
bool is_job_of_daemon(const std::vector<ProcessFacts>& ancestors, const Holder& holder) {
  const auto is_holder_or_run = [&](const ProcessFacts& one) {
    return one.pid == holder.who.pid ||
           (is_guard(one) && shown_below(one, "KLOCK_HELD").find(holder.id) != std::string::npos);
  };
  if (std::ranges::any_of(ancestors, is_holder_or_run)) return false;
  const auto adopter = std::find_if(ancestors.begin() + 1, ancestors.end(),
                                    [](const ProcessFacts& one) { return one.pid == 1 || is_init(one); });
  if (adopter == ancestors.end()) return false;
  const ProcessFacts& daemon = *(adopter - 1);
  return has_left_script(daemon, holder) && runs_under_hold(daemon.pid, holder.id);
}

// Whether `holder` has released already; false if we do not have its token, or the store does not answer. The
// store still shows a released hold under its first holder while a run that has joined the hold goes on.
bool was_released(const Context& context, const LockName& lock, const Holder& holder, Interrupt interrupt) {
  const auto token = known_token_of(holder.id);
  if (!token) return false;
  const auto held = is_held_with(*context.store, lock, *token, context.deadline(), interrupt);
  return held && !*held;
}

// The keeper of a reader may not have noticed yet that the script has unlocked the file. A keeper that is too
// slow to answer leaves a doubt, and in doubt we wait.
bool may_be_unlocked(const LockName& lock, const Holder& holder, pid_t keeper) {
  return keeper != 0 &&
         (Keepers(lock.name).fails_to_confirm(holder.id) || !has_hold_label(keeper, holder.id));
}

// Whether `claim` can never be granted as long as our callers keep their holds. `own` is the number of
// holders that are our callers, and `ahead` is the number of waiters before us.
bool waits_for_ever(const Claim& claim, const LockState& state, std::size_t own, std::size_t ahead) {
  if (own == 0) return false;
  if (claim.mode == Mode::exclusive || state.mode == Mode::exclusive) return true;
  for (std::size_t i = 0; i < std::min(ahead, state.waiters.size()); ++i)
    if (state.waiters[i].mode == Mode::exclusive) return true;
  return claim.mode == Mode::slots && own >= claim.slots;
}

}  // namespace

const std::vector<ProcessFacts>& SelfDeadlockCheck::ancestors() {
  if (ancestors_.empty()) {
    ancestors_ = ancestor_processes();
    ancestors_.insert(ancestors_.begin(), facts_of(getpid()).value_or(ProcessFacts{}));
  }
  return ancestors_;
}

bool SelfDeadlockCheck::is_in_the_way(const Context& context, const Claim& claim, const Busy& busy) {
  if (!busy.holder || busy.holder->foreign) return false;
  LockState state;
  state.lock = claim.lock;
  state.holders = {*busy.holder};
  if (busy.holder->shares) {
    state.mode = Mode::shared;
    if (std::exchange(inspected_, claim.lock.key) != claim.lock.key) {
      const Instant deadline = BootClock::now() + k_inspection_time;
      // The queue may be long, and matters only if one of our callers is a holder.
      if (busy.ahead > k_brief_queue && is_held_by_strangers(context, claim.lock, deadline)) return false;
      if (auto all = inspect_lock(*context.store, claim.lock, deadline, interrupt_)) state = *std::move(all);
    }
  }
  if (can_join(context, state))
    finding_ = Finding::joinable;
  else if (waits_for_ever(claim, state, count_own(context, state), busy.ahead))
    finding_ = Finding::in_the_way;
  return finding_ != Finding::nothing;
}

bool SelfDeadlockCheck::is_in_the_way(const Context& context, const LockState& state) {
  if (count_own(context, state) > 0) finding_ = Finding::in_the_way;
  return finding_ != Finding::nothing;
}

bool SelfDeadlockCheck::is_held_by_strangers(const Context& context, const LockName& lock, Instant deadline) {
  const auto states = context.store->inspect_each({lock}, deadline, interrupt_);
  return states && !can_join(context, states->front()) && count_own(context, states->front()) == 0;
}

bool SelfDeadlockCheck::can_join(const Context& context, const LockState& state) {
  if (purpose_ != Purpose::run) return false;
  if (dropped_on_purpose() && context.settings.wait.value == Duration::zero()) return false;
  if (!lost_tokens_) {
    lost_tokens_ = parse_tokens(values_among_ancestors("KLOCK_HELD"));
    for (const Token& known : ancestor_tokens())
      std::erase_if(*lost_tokens_, [&](const KnownToken& one) { return one.token.value == known.value; });
  }
  return std::any_of(state.holders.begin(), state.holders.end(), [&](const Holder& holder) {
    const auto fits = [&](const KnownToken& one) { return one.token.id() == holder.id; };
    return std::any_of(lost_tokens_->begin(), lost_tokens_->end(), fits) &&
           !is_job_of_daemon(ancestors(), holder) &&
           !is_contender(context, facts_of(holder.who.pid).value_or(ProcessFacts{}), false);
  });
}

std::size_t SelfDeadlockCheck::count_own(const Context& context, const LockState& state) {
  std::size_t own = 0;
  for (const Holder& holder : state.holders) {
    if (holder.id == last_unrelated_id_ && !last_unrelated_id_.empty()) continue;
    const auto ancestor = holding_ancestor(holder, ancestors());
    if (!ancestor || is_contender(context, ancestor->process, ancestor->is_shell) ||
        was_released(context, state.lock, holder, interrupt_) ||
        may_be_unlocked(state.lock, holder, ancestor->keeper)) {
      last_unrelated_id_ = holder.id;
      continue;
    }
    holder_ = holder;
    ancestor_ = *ancestor;
    ++own;
  }
  return own;
}

// Guesses whether our ancestor `holder` can end its hold without waiting for us, so that we may wait like any
// other process. That is so if we belong to a daemon that its command has left behind, or seem to be its
// background job.
bool SelfDeadlockCheck::is_contender(const Context& context, const ProcessFacts& holder, bool of_a_shell) {
  // If a configuration file sets --tree for us, we assume that it has set --tree for the holder's run too.
  const bool tree = context.settings.tree.value && context.settings.tree.from_file();
  if (!tree && is_left_behind(ancestors(), holder)) return true;
  if (!of_a_shell && purpose_ != Purpose::wait && !dropped_on_purpose()) return false;
  // is_background_job() goes by ignored signals, which reveal nothing under a shell with job control.
  if (is_interactive_shell(holder)) return false;
  // bash lets only the subshell of `(klock wait n; next) &` ignore them, and not its commands.
  for (const ProcessFacts& one : ancestors()) {
    if (one.pid == holder.pid) break;
    if (is_background_job(one, holder)) return true;
  }
  return false;
}

bool SelfDeadlockCheck::adopt(const Context& context, std::vector<Claim>& claims) {
  if (finding_ != Finding::joinable || !lost_tokens_) return false;
  // A wait might never end, but the caller may just as well go on with its own work.
  if (dropped_on_purpose())
    context.say.tell(
        about(claims.front().lock.as_typed(),
              "warning: KLOCK_HELD is unset, but this run joins its caller's hold, as the caller "
              "may be waiting for it",
              {}, "to queue a follow-up, start klock itself with &; to join, keep KLOCK_HELD"));
  adopt_tokens(std::exchange(*lost_tokens_, {}));
  for (Claim& claim : claims) claim.ancestors = ancestor_tokens();
  finding_ = Finding::nothing;
  inspected_.clear();
  return true;
}

std::string SelfDeadlockCheck::remedy(const Context& context, const std::string& name) const {
  if (purpose_ == Purpose::flock) return "lock the file only once";
  const std::string end_keeper =
      "kill " + std::to_string(ancestor_.keeper) + " (its keeper) stops the shell and ends that hold";
  if (purpose_ == Purpose::run)
    return "to run under that hold, pass KLOCK_HELD on, as with sudo --preserve-env=KLOCK_HELD" +
           (ancestor_.keeper != 0 ? "; " + end_keeper : "");
  if (!ancestor_.is_shell && purpose_ == Purpose::wait) return "it stays held until this command has ended";
  if (known_token_of(holder_.id)) return context.command("release", lock_arguments(name)) + " releases it";
  if (ancestor_.keeper != 0) return "its token is not in KLOCK_HELD, but " + end_keeper;
  return "klock run can join that hold if it gets KLOCK_HELD, as with sudo --preserve-env=KLOCK_HELD";
}

std::optional<int> SelfDeadlockCheck::report(const Context& context, const std::string& name, bool waits,
                                             int busy_status) const {
  if (finding_ != Finding::in_the_way || (!waits && busy_status == k_exit_ok)) return std::nullopt;
  context.tell(
      name, "busy, held by " + describe_process(holder_.who) + ": this shell or its caller holds it already",
      remedy(context, name));
  return busy_status != k_exit_ok ? busy_status : k_exit_busy;
}

}  // namespace klock
