// SPDX-License-Identifier: MIT
#include "app/nesting/script_hold.hpp"

#include "app/nesting/hold_advice.hpp"
#include "app/nesting/hold_places.hpp"
#include "app/nesting/tokens.hpp"
#include "holder/identity.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

std::string removed_by(const std::optional<StopRequest>& stop_request) {
  if (!stop_request || stop_request->released) return {};
  return ", removed " + describe_stop_request(*stop_request);
}

// Gives the store for a token's Fallback: the configured store, or a fallback store that is opened on first
// use.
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

// Chooses the token that holds the lock, else one that has joined the hold (the original holder may be gone),
// else the first. A single token is returned without asking the store. If the configured store fails, the
// tokens of fallback holds are still tried, and the error is returned only if none of them holds the lock.
Result<KnownToken> choose(const Context& context, Stores& stores, Claim claim,
                          const std::vector<KnownToken>& tokens) {
  if (tokens.size() == 1) return tokens.front();
  const KnownToken* joined = nullptr;
  std::optional<Error> away;
  for (const KnownToken& known : tokens) {
    if (away && known.fallback == Fallback::none) continue;
    claim.token = known.token;
    auto renewal = stores.of(known.fallback).attach(claim)->confirm(context.deadline(), {});
    if (!renewal && known.fallback != Fallback::none) return Unexpected(std::move(renewal).error());
    if (!renewal) {
      away = std::move(renewal).error();
      continue;
    }
    const auto* renewed = std::get_if<Renewed>(&*renewal);
    if (renewed && !renewed->joined) return known;
    if (renewed && !joined) joined = &known;
  }
  if (joined) return *joined;
  if (away) return Unexpected(*std::move(away));
  return tokens.front();
}

// Like find_tokens(), but if there is no token at all, the error says how to end the hold without one: the
// user probably means somebody else's hold.
Result<std::vector<KnownToken>> tokens_or_advice(const HoldingRequest& request, const Context& context,
                                                 const LockName& lock) {
  auto tokens = find_tokens(request.token, request.token_file);
  if (tokens || request.token || request.token_file || tokens.error().kind != ErrorKind::usage) return tokens;
  const Error& error = tokens.error();
  const HoldAdvice advice = advise_without_token(context, request, lock);
  if (advice.holder.empty()) return failure(error.kind, error.what, error.hint.text + "; " + advice.hint);
  return failure(error.kind, "held by " + advice.holder + "; " + error.what,
                 "if you have the token, use --token-file FILE; " + advice.hint);
}

// Moves the tokens that are known to be for other locks than `name` to the end. Each token costs a
// connection, and a script may have collected many.
void prefer_tokens_of(const std::string& name, std::vector<KnownToken>& tokens) {
  if (tokens.size() == 1) return;
  const std::vector<HoldPlace> places = known_places();
  std::stable_partition(tokens.begin(), tokens.end(), [&, word = normal_word(name)](const KnownToken& known) {
    return std::ranges::none_of(places, [&](const HoldPlace& place) {
      return place.id == known.token.id() && std::ranges::count(place.names, word) == 0;
    });
  });
}

Result<int> find_and_act(const HoldingRequest& request, const Context& context, const ScriptAction& act,
                         const Announcement& announce) {
  Claim claim;
  KLOCK_TRY(lock, make_lock_name(context.settings.prefix.value, request.name, request.key));
  KLOCK_TRY(tokens, tokens_or_advice(request, context, lock));
  // A second release, as from a trap, must not end the hold under which the caller works.
  if (announce) drop_tokens_of_callers(request.name, tokens);
  prefer_tokens_of(request.name, tokens);
  if (announce) announce(*context.store, lock, tokens.front().token);
  claim.lock = std::move(lock);
  claim.ttl = context.settings.ttl.value;
  claim.who = describe_self("klock", {});
  claim.by_token = true;
  Stores stores(context);
  KLOCK_TRY(known, choose(context, stores, claim, tokens));
  if (announce && known.token.value != tokens.front().token.value)
    announce(*context.store, claim.lock, known.token);
  claim.token = known.token;
  LockStore& store = stores.of(known.fallback);
  return act({request, context, store, known, claim, store.attach(claim)});
}

}  // namespace

void ScriptHold::tell(const std::string& what, const std::string& hint) const {
  context.say.tell(about(request.name, what, store.describe(), hint));
}

int ScriptHold::refuse(const std::string& what, const std::string& hint) const {
  tell(what, hint);
  return k_exit_no;
}

int ScriptHold::refuse_quietly(const std::string& what) const {
  if (context.say.verbose()) tell(what, {});
  return k_exit_no;
}

int with_script_hold(const HoldingRequest& request, const char* subcommand, const ScriptAction& act,
                     const Announcement& announce) {
  const auto context = open_context(request.flags, subcommand);
  if (!context) return report_failure(request.flags, request.name, context.error());
  const auto status = find_and_act(request, *context, act, announce);
  return status ? *status : context->fail(request.name, status.error());
}

std::string describe_stop(const StopRequest& request) {
  return "a stop was requested " + describe_stop_request(request);
}

std::string why_over(const Renewal& renewal) {
  if (const auto* other = std::get_if<NotMine>(&renewal)) {
    std::string text = "the lock is not held with this token";
    if (other->holder) text += ", but by " + describe_holder(*other->holder);
    return text + removed_by(other->removed);
  }
  const auto* gone = std::get_if<Gone>(&renewal);
  return "nothing is held with this token" + removed_by(gone != nullptr ? gone->removed : std::nullopt);
}

}  // namespace klock
