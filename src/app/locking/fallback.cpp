// SPDX-License-Identifier: MIT
#include "app/locking/fallback.hpp"

#include "app/marks/late_mark.hpp"
#include "lease/event.hpp"
#include "output/human_time.hpp"

#include <algorithm>

namespace klock {
namespace {

Milliseconds whole(Duration time) {
  return std::chrono::floor<Milliseconds>(time);
}

Event event_of(EventKind kind, const Claim& claim, std::string reason) {
  Event event = klock::event_of(kind, claim);
  event.reason = std::move(reason);
  return event;
}

// Containers that share a directory for their locks expect to exclude each other, but each may have a file of
// its own at the path of `klock flock`.
void warn_of_other_file(const Context& context, const Claim& claim, const Busy& busy) {
  if (!busy.holder || busy.holder->who.host.empty() || busy.holder->who.host == claim.who.host) return;
  context.tell(claim.lock.as_typed(),
               "warning: this line runs although " + describe_process(busy.holder->who) +
                   " holds another file at this path",
               "put the file on the shared volume, or use klock run");
}

}  // namespace

Result<AcquireResult> FallbackPolicy::acquire_or_fall_back(
    std::vector<Claim> claims, const std::function<Result<AcquireResult>()>& acquire) {
  claims_ = std::move(claims);
  since_ = BootClock::now();
  auto acquisition = acquire();
  // The other lock knows nothing of a pause or a cooldown.
  const Busy* const busy = acquisition ? std::get_if<Busy>(&*acquisition) : nullptr;
  if (is_display_only_ && (!acquisition || (busy != nullptr && !busy->pause && !busy->cooldown))) {
    if (busy != nullptr) warn_of_other_file(context_, first(), *busy);
    use(Fallback::unlocked);
    return acquire();
  }
  if (!acquisition && fall_back(acquisition.error())) acquisition = acquire();
  if (acquisition && !std::holds_alternative<Lease>(*acquisition)) end("nothing was acquired");
  return acquisition;
}

Status FallbackPolicy::log_event(EventKind kind, const Claim& claim, const std::string& reason,
                                 std::optional<Duration> away) {
  if (!host_) host_ = open_host_store(context_);
  Event event = event_of(kind, claim, reason);
  if (away) event.late = whole(*away);
  return host_->history().record(event, k_never, {});
}

void FallbackPolicy::observe(WaitPolicy& policy) {
  policy.falls_back = fallback_ == Fallback::none && wants_fallback(context_.settings);
  if (context_.settings.on_gone.value == OnGone::reclaim && context().store->capabilities().leases) {
    policy.reclaim_time = time_to_reconnect(context_.settings.ttl.value);
    policy.is_free = [this](Instant deadline, Interrupt interrupt) -> Result<bool> {
      for (const Claim& claim : claims_) {
        KLOCK_TRY(state, context().store->inspect(claim.lock, deadline, interrupt));
        if (state.occupancy == Occupancy::free) return true;
      }
      return false;
    };
  }
  if (first().once && context().store->capabilities().leases)
    policy.await_mark = [this, limit = policy.outage_limit()](Instant deadline, Interrupt interrupt) {
      return await_late_mark(*context().store, first(), limit, deadline, interrupt);
    };
  const auto report = [this, is_told = waits() || policy.insists](const std::string& what,
                                                                  const std::string& hint) {
    const std::string& name = first().lock.as_typed();
    is_told ? context_.tell(name, what, hint) : context_.explain(name, what, hint);
  };
  policy.on_away = [this, report](const Error& error) {
    away_ = true;
    since_ = BootClock::now();
    static_cast<void>(log_event(EventKind::waiting, first(), describe_error(error)));
    report(error.what,
           error.kind == ErrorKind::evicting ? "waiting for it; " + error.hint.text : "waiting for it");
  };
  policy.on_back = [this, report](Duration away) {
    away_ = false;
    static_cast<void>(log_event(EventKind::reconnected, first(), context_.store->describe(), away));
    report("the store is back after " + human_duration(whole(away)), {});
  };
}

// Call this when the acquisition has ended without a lock. If we were waiting for an unreachable store, logs
// that we gave up.
void FallbackPolicy::end(const std::string& why) {
  if (away_) static_cast<void>(log_event(EventKind::gave_up, first(), why));
  away_ = false;
}

bool wants_fallback(const Settings& settings) {
  const IfUnavailable choice = settings.if_unavailable.value;
  return choice == IfUnavailable::local || choice == IfUnavailable::run;
}

// Switches to the fallback if `error`, which ended the acquisition, allows one. Otherwise returns false, may
// improve the hint of `error`, and logs that we gave up if `error` is temporary or we were waiting for the
// store.
bool FallbackPolicy::fall_back(Error& error) {
  if (!is_transient(error.kind)) {
    end(error.what);
    return false;
  }
  const IfUnavailable choice = context_.settings.if_unavailable.value;
  const bool on = wants_fallback(context_.settings);
  const bool once = std::any_of(claims_.begin(), claims_.end(), [](const Claim& one) { return one.once; });
  if (once) forbid("with --once nothing is run: only the store knows whether the work was done");
  if (!on || forbidden_ != nullptr || error.kind != ErrorKind::unreachable) {
    static_cast<void>(log_event(EventKind::gave_up, first(), describe_error(error)));
    away_ = false;
    if (on && forbidden_ != nullptr) error.hint = forbidden_;
    return false;
  }
  use(choice == IfUnavailable::local ? Fallback::local : Fallback::unlocked);
  error_ = error;
  return true;
}

void FallbackPolicy::use(Fallback fallback) {
  fallback_ = fallback;
  fallback_context_.emplace(Context{context_.settings, context_.say, open_fallback_store(context_, fallback),
                                    context_.store_options});
  fallback_context_->store_options["url"].value = "local:";
}

const char* FallbackPolicy::how() const {
  return fallback_ == Fallback::local ? "goes on under the lock of this host alone"
                                      : "goes on without a lock";
}

void FallbackPolicy::tell_fallback() const {
  if (!is_degraded()) return;
  context_.tell(first().lock.as_typed(), error_.what, std::string(how()) + ", as --if-unavailable says");
}

void FallbackPolicy::log_fallback() {
  if (!is_degraded()) return;
  Status logged;
  for (const Claim& claim : claims_)
    if (auto one = log_event(EventKind::degraded, claim, describe_error(error_) + "; " + how()); !one)
      logged = std::move(one);
  // Report a failure to log, because a fallback must not go unnoticed.
  if (!logged) context_.say.tell(about(first().lock.as_typed(), logged.error(), {}));
}

void FallbackPolicy::log_failure(const std::string& why) {
  if (!is_degraded() || is_locked()) return;
  for (const Claim& claim : claims_) static_cast<void>(log_event(EventKind::gave_up, claim, why));
}

// Checks whether the store is back, and if so logs and reports its return. Returns false if a request to the
// store fails.
bool FallbackPolicy::check_recovery(Interrupt interrupt) {
  LockStore& store = *context_.store;
  const Instant deadline = context_.deadline();
  // The store may have granted our old request after it recovered, so we release that hold by its token.
  for (const Claim& claim : claims_) {
    const HoldEnd late{EventKind::gave_up, "granted when klock had gone on without the store"};
    if (!store.attach(claim)->release(late, deadline, interrupt)) return false;
  }
  const auto state = store.inspect(first().lock, deadline, interrupt);
  if (!state) return false;
  const Duration away = BootClock::now() - since_;
  const std::string time = human_duration(whole(away));
  for (; logged_claims_ < claims_.size(); ++logged_claims_)
    if (!store.history().record(event_of(EventKind::degraded, claims_[logged_claims_],
                                         "for " + time + ": " + describe_error(error_)),
                                deadline, interrupt))
      return false;
  const Holder* const holder = state->holders.empty() ? nullptr : &state->holders.front();
  const std::string held = holder ? "; held meanwhile by " + (holder->foreign ? describe_client(*holder)
                                                                              : describe_process(holder->who))
                                  : "";
  for (const Claim& claim : claims_) {
    const bool named = &claim == &first();
    static_cast<void>(log_event(EventKind::reconnected, claim, store.describe() + (named ? held : ""), away));
  }
  context_.say.tell(about(
      first().lock.as_typed(),
      "the store is back after " + time + (holder ? "; held meanwhile by " + describe_holder(*holder) : ""),
      store.describe(), "the command goes on without the lock there"));
  return true;
}

std::unique_ptr<RecoveryProbe> FallbackPolicy::probe_for_recovery(std::function<void()> then) {
  if (!is_degraded()) return nullptr;
  auto probe = RecoveryProbe::start([this, then = std::move(then)](Interrupt interrupt) {
    const bool back = check_recovery(interrupt);
    if (back && then) then();
    return back;
  });
  if (!probe)
    context_.tell(first().lock.as_typed(), "cannot start the thread that looks for the store",
                  "klock will not report or log when the store is back");
  return probe;
}

}  // namespace klock
