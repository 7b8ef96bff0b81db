// SPDX-License-Identifier: MIT
#include "app/locking/make_claim.hpp"

#include "util/random.hpp"

#include <variant>

namespace klock {
namespace {

ErrorKind kind_of_mistake(Origin origin) {
  return origin == Origin::flag ? ErrorKind::usage : ErrorKind::config;
}

// Returns the checked and normalized value of --group, or "" if it is not given.
Result<std::string> chosen_group(const Setting<std::string>& group) {
  const auto fits = group.value.empty() ? Status{} : check_once_key(group.value);
  if (fits) return normal_word(group.value);
  return failure(kind_of_mistake(group.origin),
                 group.where + ": not a valid group name: '" + group.value + "'",
                 "1 to 200 bytes of UTF-8 without spaces and control characters");
}

// Returns the value of --wait-replicas. A value above 0 is an error if this kind of store cannot wait for
// replicas. But a value in a file is meant for the server, and not for a lock that --url keeps on this host.
Result<std::size_t> chosen_replicas(const Settings& settings, const Capabilities& store) {
  const Setting<std::size_t>& replicas = settings.wait_replicas;
  if (replicas.value == 0 || store.no_replicas == nullptr) return replicas.value;
  const Origin url = settings.url_text.origin;
  if (replicas.from_file() && !store.leases && (url == Origin::flag || url == Origin::hold)) return 0U;
  return failure(kind_of_mistake(replicas.origin), replicas.where + ": " + store.no_replicas);
}

}  // namespace

Result<Claim> make_claim(const LockRequest& request, const Context& context) {
  const Settings& settings = context.settings;
  KLOCK_TRY(lock, make_lock_name(settings.prefix.value, request.name, request.key));
  KLOCK_TRY(token, random_hex128());
  KLOCK_TRY(replicas, chosen_replicas(settings, context.store->capabilities()));
  KLOCK_TRY(group, chosen_group(settings.group));
  Claim claim;
  claim.lock = std::move(lock);
  claim.token = Token{std::move(token)};
  claim.mode = request.mode;
  claim.slots = request.slots;
  claim.ttl = settings.ttl.value;
  if (request.items.empty()) claim.max_waiters = settings.max_waiters.value;
  claim.wait_replicas = replicas;
  claim.group = std::move(group);
  claim.connection = ConnectionUse::shared_until_held;
  return claim;
}

Once make_once(const std::string& typed, bool exact, const Settings& settings) {
  return {exact ? typed : normal_word(typed), settings.once_ttl.value, typed, settings.once_ttl.given()};
}

}  // namespace klock
