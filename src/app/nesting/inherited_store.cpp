// SPDX-License-Identifier: MIT
#include "app/nesting/inherited_store.hpp"

#include "app/context.hpp"
#include "app/nesting/lost_caller.hpp"
#include "app/nesting/tokens.hpp"
#include "store/open.hpp"
#include "util/environment.hpp"

#include <algorithm>

namespace klock {
namespace {

// A hold that a request may mean, and the options that lead to it.
struct InheritedHold {
  KnownToken known;
  RawValues flags;
  std::optional<std::string> key;
  HoldPlace place;
  bool has_other_variables = false;
  bool is_elsewhere = false;  // the request alone would not lead to the hold
};

// Whether the hold at `place` has every lock in `names`. Some of them would not be enough, because a command
// uses only one store. A name that the hold has under a --key must be the first of `names`, because only the
// first can have a key.
bool has_names(const HoldPlace& place, const std::vector<std::string>& names) {
  return !names.empty() && std::all_of(names.begin(), names.end(), [&](const std::string& name) {
    const auto found = std::find(place.names.begin(), place.names.end(), normal_word(name));
    return found != place.names.end() &&
           !(place.key && found == place.names.begin() && name != names.front());
  });
}

// Returns the holds that have `names` and do not contradict `flags` and `key`, in the order of `tokens`.
// Returns none if `flags` and `key` already lead to all of these holds, and then adds k_inherits_store to
// `flags`. With `heed_variables`, an environment variable that has changed since the hold began counts like
// an option: `KLOCK_URL=other klock run NAME` asks for another lock.
std::vector<InheritedHold> holds_named(const std::vector<std::string>& names,
                                       const std::vector<KnownToken>& tokens, RawValues& flags,
                                       const std::optional<std::string>& key, bool heed_variables) {
  std::vector<InheritedHold> holds;
  const std::vector<HoldPlace> places = known_places();
  for (const KnownToken& known : tokens)
    for (const HoldPlace& place : places) {
      if (place.id != known.token.id() || !has_names(place, names)) continue;
      const auto its_key = normal_word(names.front()) == place.names.front() ? place.key : std::nullopt;
      if (key && key != its_key) continue;
      const bool has_others = has_other_variables(place.store);
      const Origin choice = heed_variables && has_others ? Origin::environment : Origin::flag;
      if (auto there = flags_for(place.store, flags, choice))
        holds.push_back(
            {known, *there, its_key, place, has_others, there->size() != flags.size() || its_key != key});
    }
  // If all holds are where the request points anyway, return none, so that no store has to be asked.
  if (!holds.empty() && std::ranges::none_of(holds, &InheritedHold::is_elsewhere)) {
    flags[k_inherits_store] = {};
    return {};
  }
  for (InheritedHold& hold : holds) hold.flags[k_inherits_store] = {};
  return holds;
}

Result<bool> still_stands(const InheritedHold& hold, const std::string& name) {
  if (hold.known.fallback == Fallback::unlocked) return true;
  KLOCK_TRY(settings, load_settings(hold.flags));
  KLOCK_TRY(lock, make_lock_name(settings.prefix.value, name, hold.key));
  const auto store =
      open_store(hold.known.fallback == Fallback::local ? LocalUrl{} : settings.url, settings.prefix.value);
  return is_held_with(*store, lock, hold.known.token, BootClock::now() + settings.store_timeout.value, {});
}

// Returns the first of `holds` that still exists, or nullptr. A shell's variables outlive its holds, so the
// stores are asked. A hold whose store does not answer counts as held, because asking another store instead
// would report the lock as free.
const InheritedHold* first_still_held(const std::vector<InheritedHold>& holds, const std::string& name) {
  for (const InheritedHold& hold : holds)
    if (still_stands(hold, name).value_or(true)) return &hold;
  return nullptr;
}

// Whether a caller works on without knowing that the store has lost its hold.
Result<bool> is_lost_unnoticed(const InheritedHold& hold, const std::string& name) {
  KLOCK_TRY(settings, load_settings(hold.flags));
  KLOCK_TRY(lock, make_lock_name(settings.prefix.value, name, hold.key));
  const auto store = open_store(settings.url, settings.prefix.value);
  return store->capabilities().leases &&
         is_lost_in_store(*store, lock, hold.known.token, BootClock::now() + settings.store_timeout.value) &&
         is_still_at_work(hold.place);
}

// Like holds_named() for our callers' holds, the newest first.
std::vector<InheritedHold> callers_holds(const std::vector<std::string>& names, RawValues& flags,
                                         const std::optional<std::string>& key) {
  std::vector<KnownToken> tokens = known_tokens();
  std::erase_if(tokens, [](const KnownToken& known) { return known.fallback != Fallback::none; });
  std::reverse(tokens.begin(), tokens.end());
  return holds_named(names, tokens, flags, key, true);
}

// Returns the hold whose place applies, or nullptr.
const InheritedHold* hold_in_effect(const std::vector<InheritedHold>& holds,
                                    const std::vector<std::string>& names) {
  if (holds.empty()) return nullptr;
  if (const InheritedHold* const hold = first_still_held(holds, names.front())) return hold;
  return is_lost_unnoticed(holds.front(), names.front()).value_or(false) ? &holds.front() : nullptr;
}

void inherit_for_names(const std::vector<std::string>& names, RawValues& flags,
                       std::optional<std::string>& key) {
  const std::vector<InheritedHold> holds = callers_holds(names, flags, key);
  if (const InheritedHold* const hold = hold_in_effect(holds, names)) {
    flags = hold->flags;
    key = hold->key;
  }
}

// A key is that of a single name.
template <class Request>
void inherit_for_several(Request& request) {
  Request there = request;
  inherit_for_names(there.names, there.flags, there.key);
  if (!there.key || there.names.size() == 1) request = std::move(there);
}

bool has_store_option(const RawValues& flags) {
  return flags.contains("url") || flags.contains("config");
}

// Whether `flags` select a store of this host only. Returns nullopt if the settings are not valid.
std::optional<bool> is_host_only(const RawValues& flags) {
  const auto settings = load_settings(flags);
  if (!settings) return std::nullopt;
  return open_store(settings->url, settings->prefix.value)->capabilities().host_only;
}

// In `klock run --url URL NAME -c 'klock run NAME work &'` a race decides which lock the inner run takes.
void warn_of_ended_run(const LockRequest& request, const InheritedHold& hold) {
  if (!hold.place.is_of_run) return;
  const auto settings = load_settings(request.flags);
  if (!settings || (hold.key == request.key && has_same_locks(hold.place.store, *settings))) return;
  Messenger(settings->verbosity.value)
      .tell(about(
          request.name,
          "warning: the calling run has ended, so this name no longer uses that run's store, prefix and key",
          {}, "for the same lock, repeat those options; otherwise unset KLOCK_HELD and KLOCK_TOKEN"));
}

// Points `request` at a caller's hold of `names`, but more cautiously than inherit_for_names(): `run` and
// `acquire` may mean another lock of the same name, and must not run beside that lock's holder. So nothing is
// inherited if --url or a configuration file is given and our hold has another prefix or key, or if our hold
// is in the local store and the configured store is not local.
void inherit_for_acquisition(const std::vector<std::string>& names, LockRequest& request) {
  if (known_tokens().empty()) return;
  const std::vector<InheritedHold> holds = callers_holds(names, request.flags, request.key);
  if (holds.empty()) return;
  const InheritedHold* const in_effect = hold_in_effect(holds, names);
  const InheritedHold& hold = in_effect != nullptr ? *in_effect : holds.front();
  const RawValues& flags = hold.flags;
  const bool names_store =
      has_store_option(request.flags) || (hold.has_other_variables && !variable_text("KLOCK_CONFIG").empty());
  const auto is_inherited = [&](const char* option) {
    return flags.contains(option) && !request.flags.contains(option);
  };
  if (names_store && (is_inherited("prefix") || hold.key != request.key)) return;
  if (is_inherited("url") && is_host_only(flags).value_or(false) &&
      !is_host_only(request.flags).value_or(true))
    return;
  if (in_effect == nullptr) return warn_of_ended_run(request, hold);
  request.flags = flags;
  request.key = hold.key;
}

// The name by which a caller's hold is found: NAME, or with --one-of an item that a caller has taken.
std::string inherited_name(const LockRequest& request) {
  if (request.items.empty()) return request.name;
  for (const HoldPlace& place : known_places())
    for (const std::string& item : request.items)
      if (std::string name = request.name + ':' + item; !place.key && has_names(place, {name})) return name;
  return request.name + ':' + request.items.front();
}

}  // namespace

Result<bool> still_stands_at(const HoldPlace& place, const KnownToken& known) {
  const auto flags = flags_for(place.store, {}, Origin::flag);
  if (!flags || place.names.empty()) return failure(ErrorKind::config, "the hold's place is not valid");
  return still_stands({known, *flags, place.key, place}, place.names.front());
}

void inherit_store(HoldingRequest& request) {
  if (known_tokens().empty()) return;
  const auto tokens = find_tokens(request.token, request.token_file);
  if (!tokens) return;
  std::vector<InheritedHold> holds = holds_named({request.name}, *tokens, request.flags, request.key, false);
  if (holds.empty()) return;
  // A caller's hold in another store must not answer for a hold that the script has lost.
  if (const pid_t script = holds.front().place.owner; script != 0)
    std::erase_if(holds, [&](const InheritedHold& hold) { return hold.place.owner != script; });
  const InheritedHold newest = holds.front();
  // Of several holds of one name, the script means the one that it has acquired with these very settings,
  // unless it has put another token into KLOCK_TOKEN.
  if (tokens->front().token.value == known_tokens().back().token.value) {
    const bool names_store = has_store_option(request.flags);
    std::stable_partition(holds.begin(), holds.end(), [&](const InheritedHold& hold) {
      return names_store ? !hold.is_elsewhere : !hold.has_other_variables;
    });
  }
  const InheritedHold* hold = tokens->size() > 1 ? first_still_held(holds, request.name) : nullptr;
  // If no hold was found to exist, use the hold of the first (newest) token. That hold may have ended, but
  // only its store can tell the user why.
  if (hold == nullptr && newest.known.token.value == tokens->front().token.value) hold = &newest;
  if (hold == nullptr) return;
  request.flags = hold->flags;
  request.key = hold->key;
}

void inherit_store(RunRequest& request) {
  std::vector<std::string> names = request.also;
  names.insert(names.begin(), inherited_name(request));
  inherit_for_acquisition(names, request);
}

void inherit_store(StatusRequest& request) {
  inherit_for_several(request);
}

void inherit_store(LogRequest& request) {
  std::optional<std::string> key;  // discarded, as the log finds a lock with --key by its name too
  inherit_for_names({request.pattern}, request.flags, key);
}

void inherit_store(AcquireRequest& request) {
  inherit_for_acquisition({inherited_name(request)}, request);
}

void inherit_store(WaitRequest& request) {
  inherit_for_names({request.name}, request.flags, request.key);
}

void inherit_store(ForceReleaseRequest& request) {
  inherit_for_several(request);
}

void inherit_store(OnceRequest& request) {
  inherit_for_names({request.name}, request.flags, request.key);
}

}  // namespace klock
