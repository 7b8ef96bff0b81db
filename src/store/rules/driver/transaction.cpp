// SPDX-License-Identifier: MIT
#include "store/rules/driver/transaction.hpp"

#include "util/random.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

constexpr Duration k_longest_pause = std::chrono::seconds(1);
constexpr int k_most_tries_to_pause = 64;
constexpr int k_most_urgent_tries_to_pause = 2;
// A renewal of any holder in a batch defeats the eviction of that batch, so a batch has to be small.
constexpr std::size_t k_eviction_batch = 32;

// A client claims priority once it has lost for this long, and at least twice.
constexpr Duration k_patience = Milliseconds(250);
// From the claim to the arrival of the write takes as long as one try.
constexpr int k_tries_in_priority = 2;
// A client may die with its priority, and must then delay a hand-over by no more than about a second.
constexpr Duration k_longest_urgent_yield = std::chrono::seconds(1);

// The pause is measured in tries like the last one, and never takes more than a part of the time that is
// left.
void pause_after_conflict(Duration tries, Limits limits) {
  const Instant now = BootClock::now();
  const Duration longest = std::min({tries, k_longest_pause, (limits.deadline - now) / 4});
  const auto pause = random_below(static_cast<std::uint64_t>(std::max<Duration::rep>(longest.count(), 1)));
  sleep_until(now + Duration(pause), limits.interrupt);
}

// Returns the version that marks the priority as ours, or 0. `one_try` is how long a read and a write took.
std::uint64_t claim_priority(Backend& backend, const std::string& key, Duration one_try, Limits limits) {
  const Time time = std::min(std::chrono::ceil<Time>(k_tries_in_priority * one_try), k_longest_priority);
  return backend.claim_priority(key, time, limits).value_or(0);
}

Status try_until_written(Backend& backend, const Query& query,
                         const std::function<Change(const Record&)>& decide, Limits limits, Tries& tries) {
  const int most = query.is_urgent ? k_most_urgent_tries_to_pause : k_most_tries_to_pause;
  const Instant begun = BootClock::now();
  const Instant yields_until = begun + std::min(k_longest_urgent_yield, (limits.deadline - begun) / 2);
  Duration fastest_try = Duration::max();
  std::uint64_t our_priority = 0;
  std::uint64_t first_priority = 0;  // the first that we have yielded to
  for (int spread = 1;; spread = std::min(2 * spread, most)) {
    KLOCK_TRY(record, backend.read(query, limits));
    const Change change = decide(record);
    if (change.is_empty()) return {};
    // In a crowd one priority follows the other, and the change that all wait for must not be among them.
    const bool is_first = first_priority == 0 || first_priority == record.version;
    const bool is_patient = !query.is_urgent || (is_first && record.received < yields_until);
    const bool yields = change.header && has_priority(record) && record.version != our_priority && is_patient;
    if (yields) first_priority = record.version;
    const Result<WriteReply> reply =
        yields ? WriteReply{Written::conflict} : backend.write(query.key, record, change, limits);
    const Written written = reply ? reply->outcome : Written::unknown;
    if (written == Written::done) {
      tries.fence = reply->fence;
      return {};
    }
    if (written == Written::conflict)
      tries.lost_race = true;
    else if (change.header)
      tries.in_doubt = true;
    KLOCK_CHECK(reply);
    const Instant now = BootClock::now();
    // One late message must not make a near client keep the others waiting as a distant one does.
    if (written == Written::conflict && !yields) fastest_try = std::min(fastest_try, now - record.sent);
    if (written == Written::conflict && change.header && !yields && spread > 1 && now >= begun + k_patience) {
      our_priority = claim_priority(backend, query.key, fastest_try, limits);
      if (our_priority != 0) continue;
    }
    // Somebody else's priority lasts for a while, so looking sooner would only load the store.
    const Duration rest = yields ? (record.priority_until - record.now) / 4 : Duration();
    pause_after_conflict(std::max(spread * (now - record.sent), rest), limits);
  }
}

}  // namespace

Status transact(Backend& backend, const Query& query, const std::function<Change(const Record&)>& decide,
                Limits limits, Tries& tries) {
  tries.lost_race = false;
  tries.fence = 0;
  Status done = try_until_written(backend, query, decide, limits, tries);
  tries.lost_race = tries.lost_race && !done && BootClock::now() >= limits.deadline;
  if (!tries.lost_race) return done;
  // The store has answered, so this is no outage, and no work may go on without the store.
  return failure(ErrorKind::not_ready, "other clients kept changing the lock until the time was up",
                 "try again, or raise --store-timeout");
}

std::vector<Result<EvictionResult>> evict_all(Backend& backend, const EvictionRequest& request,
                                              std::span<const Holder> holders) {
  std::vector<Result<EvictionResult>> results;
  while (results.size() < holders.size()) {
    const auto batch =
        holders.subspan(results.size(), std::min(k_eviction_batch, holders.size() - results.size()));
    std::vector<Eviction> outcomes;
    const auto decide = [&](const Record& record) {
      auto decision = evict(record, request, batch);
      outcomes = std::move(decision.reply);
      return std::move(decision.change);
    };
    Tries tries;
    const Status done = transact(backend, {.key = request.lock.key, .is_urgent = true}, decide,
                                 {BootClock::now() + request.timeout}, tries);
    if (!done) {
      results.emplace_back(Unexpected(done.error()));
      break;
    }
    for (const Eviction outcome : outcomes) results.emplace_back(EvictionResult{outcome});
  }
  return results;
}

}  // namespace klock::rules
