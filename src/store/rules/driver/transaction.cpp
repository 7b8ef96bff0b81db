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

Status try_until_written(Backend& backend, const Query& query,
                         const std::function<Change(const Record&)>& decide, Limits limits, Tries& tries) {
  const int most = query.is_urgent ? k_most_urgent_tries_to_pause : k_most_tries_to_pause;
  for (int spread = 1;; spread = std::min(2 * spread, most)) {
    KLOCK_TRY(record, backend.read(query, limits));
    const Change change = decide(record);
    if (change.is_empty()) return {};
    const Result<Written> written = backend.write(query.key, record, change, limits);
    if (written == Written::done) return {};
    if (written == Written::conflict)
      tries.lost_race = true;
    else if (change.header)
      tries.in_doubt = true;
    KLOCK_CHECK(written);
    // The pause is measured in tries like this one, and never takes more than a part of the time that is
    // left.
    const Instant now = BootClock::now();
    const Duration longest =
        std::min({spread * (now - record.sent), k_longest_pause, (limits.deadline - now) / 4});
    const auto pause = random_below(static_cast<std::uint64_t>(std::max<Duration::rep>(longest.count(), 1)));
    sleep_until(now + Duration(pause), limits.interrupt);
  }
}

}  // namespace

Status transact(Backend& backend, const Query& query, const std::function<Change(const Record&)>& decide,
                Limits limits, Tries& tries) {
  tries.lost_race = false;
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
      results.emplace_back(tl::unexpected(done.error()));
      break;
    }
    for (const Eviction outcome : outcomes) results.emplace_back(EvictionResult{outcome});
  }
  return results;
}

}  // namespace klock::rules
