// SPDX-License-Identifier: MIT
// What scripts do with a hold that they have the token of: renew, check, release.
#include "app/acquire/fallback.hpp"
#include "app/compat/legacy_keys.hpp"
#include "app/context.hpp"
#include "app/nesting/hold_advice.hpp"
#include "app/nesting/tokens.hpp"
#include "app/script/script_keeper.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "holder/identity.hpp"
#include "util/exit_status.hpp"

#include <poll.h>

#include <algorithm>

namespace klock {
namespace {

using std::chrono::milliseconds;

std::string ordered(const StopRequest& stop_request) {
  return "a stop was requested " + describe_stop_request(stop_request);
}

std::string removed_by(const std::optional<StopRequest>& stop_request) {
  if (!stop_request || stop_request->released) return {};
  return ", removed " + describe_stop_request(*stop_request);
}

// Why a renewal or confirmation says that the hold has ended.
std::string why_over(const Renewal& renewal) {
  if (const auto* other = std::get_if<NotMine>(&renewal)) {
    std::string text = "the lock is not held with this token";
    if (other->holder) text += ", but by " + describe_holder(*other->holder);
    return text + removed_by(other->removed);
  }
  const auto* gone = std::get_if<Gone>(&renewal);
  return "nothing is held with this token" + removed_by(gone != nullptr ? gone->removed : std::nullopt);
}

// Finds the store that a token belongs to.
class Stores {
 public:
  explicit Stores(const Context& context) : context_(context) {}

  LockStore& of(Fallback fallback) {
    if (fallback == Fallback::none) return *context_.store;
    auto& other = fallback == Fallback::local ? local_ : unlocked_;
    if (!other) other = open_fallback_store(context_, fallback);
    return *other;
  }

 private:
  const Context& context_;
  std::unique_ptr<LockStore> local_;
  std::unique_ptr<LockStore> unlocked_;
};

class Holding {
 public:
  Holding(const HoldingRequest& request, const Context& context, LockStore& store, const KnownToken& known,
          Claim claim)
      : request_(request),
        context_(context),
        store_(store),
        known_(known),
        lock_(claim.lock),
        session_(store.session(std::move(claim))) {}

  Result<int> renew() {
    KLOCK_TRY(renewal, session_->renew(store_deadline(context_.settings), {}));
    const auto* renewed = std::get_if<Renewed>(&renewal);
    if (renewed == nullptr) {
      std::string hint = "a lost lease has to be acquired anew";
      if (std::holds_alternative<NotMine>(renewal) && known_.fallback == Fallback::none)
        hint += "; " + advise_without_token(context_, request_, lock_).hint;
      return no(why_over(renewal), hint);
    }
    if (renewed->stop && !renewed->stop->released)
      context_.say.tell(
          line(ordered(*renewed->stop), "klock release " + request_.name + " releases the lock"));
    return k_exit_ok;
  }

  Result<int> check() {
    KLOCK_TRY(renewal, session_->confirm(store_deadline(context_.settings), {}));
    const auto* held = std::get_if<Renewed>(&renewal);
    if (held == nullptr) return quiet_no(why_over(renewal));
    // After a stop request the lock can be lost at any moment.
    if (held->stop) return quiet_no(ordered(*held->stop));
    if (held->deadline == k_never) return k_exit_ok;
    const Duration left = std::chrono::floor<milliseconds>(held->deadline - BootClock::now());
    if (left > Duration::zero() && left >= request_.left) return k_exit_ok;
    return quiet_no("the lease has " + format_duration(std::max(left, Duration::zero())) +
                    " left, less than " + format_duration(request_.left));
  }

  Result<int> release() {
    if (known_.fallback == Fallback::unlocked) end_keepers(known_.token.id());
    // One deadline for both requests. If the first fails, the release says why.
    const Instant deadline = store_deadline(context_.settings);
    if (const auto held = session_->confirm(deadline, {}); held && release_through_keeper(*held))
      return k_exit_ok;
    session_->explain_end(EventKind::gave_up, "klock release");
    KLOCK_TRY(released, session_->release(deadline, {}));
    if (released == Released::done) return k_exit_ok;
    if (const auto still = session_->confirm(store_deadline(context_.settings), {});
        still && std::holds_alternative<Renewed>(*still))
      return no("this token belongs to a run that has joined the hold",
                "that run leaves the hold when its command ends");
    if (known_.fallback == Fallback::none)
      if (const HoldAdvice advice = advise_without_token(context_, request_, lock_); !advice.holder.empty())
        return no("the lock is not held with this token, but by " + advice.holder, advice.hint);
    return no(released == Released::gone ? "nothing is held with this token"
                                         : "the lock is not held with this token",
              "for another hold, give its token with --token or --token-file");
  }

 private:
  // During a forced release a trap may call us while the step that it has interrupted still runs. The keeper
  // knows when that step has ended. False: no stop is under way, or the keeper is not on this host.
  bool release_through_keeper(const Renewal& renewal) const {
    const auto* held = std::get_if<Renewed>(&renewal);
    if (held == nullptr || !held->stop || held->stop->released) return false;
    const std::vector<ProcessHandle> keepers = end_keepers(known_.token.id());
    if (keepers.empty()) return false;
    const ProcessHandle& keeper = keepers.front();
    const Instant limit = store_deadline(context_.settings) + context_.settings.kill_after.value;
    while (!keeper.has_ended() && BootClock::now() < limit)
      wait_ready(keeper.fd(), POLLIN, std::min(limit, keeper.look()), {});
    if (!keeper.has_ended())
      context_.say.tell(
          line("a step of the script still runs", "the lock is released when that step has ended"));
    return true;
  }

  std::string line(const std::string& what, const std::string& hint) const {
    return about(request_.name, what, store_.describe(), hint);
  }
  int no(const std::string& what, const std::string& hint) const {
    context_.say.tell(line(what, hint));
    return k_exit_no;
  }
  int quiet_no(const std::string& what) const {
    context_.say.explain(line(what, {}));
    return k_exit_no;
  }

  const HoldingRequest& request_;
  const Context& context_;
  const LockStore& store_;
  const KnownToken& known_;
  const LockName lock_;
  const std::unique_ptr<LockSession> session_;
};

// Chooses the token that holds the lock, else one that has joined the hold (the original holder may be gone),
// else the first. Local holds are found even if the store is unreachable.
Result<KnownToken> choose(const Context& context, Stores& stores, Claim claim,
                          const std::vector<KnownToken>& tokens) {
  if (tokens.size() == 1) return tokens.front();
  const KnownToken* joined = nullptr;
  std::optional<Error> away;
  for (const KnownToken& known : tokens) {
    if (away && known.fallback == Fallback::none) continue;
    claim.token = known.token;
    auto renewal = stores.of(known.fallback).session(claim)->confirm(store_deadline(context.settings), {});
    if (!renewal && known.fallback != Fallback::none) return tl::unexpected(std::move(renewal).error());
    if (!renewal) {
      away = std::move(renewal).error();
      continue;
    }
    const auto* renewed = std::get_if<Renewed>(&*renewal);
    if (renewed && !renewed->joined) return known;
    if (renewed && !joined) joined = &known;
  }
  if (joined) return *joined;
  if (away) return tl::unexpected(*std::move(away));
  return tokens.front();
}

// Whether one of the tokens holds the lock under its old spelling. Store errors are reported by the next
// step.
bool holds_legacy_lock(const Context& context, Stores& stores, Claim claim,
                       const std::vector<KnownToken>& tokens) {
  if (claim.lock.legacy_key.empty()) return false;
  claim.lock = legacy_lock(claim.lock);
  const auto known = choose(context, stores, claim, tokens);
  if (!known) return false;
  claim.token = known->token;
  const auto renewal =
      stores.of(known->fallback).session(claim)->confirm(store_deadline(context.settings), {});
  return renewal && std::holds_alternative<Renewed>(*renewal);
}

// Someone who has no token at all probably means a hold that is not theirs.
Result<std::vector<KnownToken>> tokens_or_advice(const HoldingRequest& request, const Context& context,
                                                 const LockName& lock) {
  auto tokens = find_tokens(request.token, request.token_file);
  if (tokens || request.token || request.token_file || tokens.error().kind != ErrorKind::usage) return tokens;
  const Error& error = tokens.error();
  const HoldAdvice advice = advise_without_token(context, request, lock);
  if (advice.holder.empty()) return failure(error.kind, error.what, error.hint + "; " + advice.hint);
  return failure(error.kind, "held by " + advice.holder + "; " + error.what,
                 "if you have the token, use --token-file FILE; " + advice.hint);
}

Result<int> deal(const HoldingRequest& request, const Context& context, Result<int> (Holding::*what)()) {
  Claim claim;
  KLOCK_TRY(lock, make_lock_name(context.settings.prefix.value, request.name, request.key));
  KLOCK_TRY(tokens, tokens_or_advice(request, context, lock));
  claim.lock = std::move(lock);
  claim.ttl = context.settings.ttl.value;
  claim.who = describe_self("klock", {});
  claim.by_token = true;
  Stores stores(context);
  if (holds_legacy_lock(context, stores, claim, tokens)) claim.lock = legacy_lock(claim.lock);
  KLOCK_TRY(known, choose(context, stores, claim, tokens));
  claim.token = known.token;
  return (Holding(request, context, stores.of(known.fallback), known, std::move(claim)).*what)();
}

int conclude(const HoldingRequest& request, const char* subcommand, Result<int> (Holding::*what)()) {
  const auto context = open_context(request.flags, subcommand);
  if (!context) return report_failure(request.flags, request.name, context.error());
  const auto status = deal(request, *context, what);
  if (status) return *status;
  return report_failure(context->say, request.name, context->store->describe(), status.error());
}

}  // namespace

int renew(const HoldingRequest& request) {
  return conclude(request, "renew", &Holding::renew);
}

int check(const HoldingRequest& request) {
  return conclude(request, "check", &Holding::check);
}

int release(const HoldingRequest& request) {
  return conclude(request, "release", &Holding::release);
}

}  // namespace klock
