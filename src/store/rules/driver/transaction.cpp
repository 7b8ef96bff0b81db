// SPDX-License-Identifier: MIT
#include "store/rules/driver/transaction.hpp"

#include "util/random.hpp"

#include <algorithm>
#include <set>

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

constexpr int k_shared_tries = 3;

// Leaves those in `open` that have met a conflict, or an error.
Status try_all(Backend& backend, std::vector<Transaction*>& open, Limits limits) {
  std::vector<Query> queries;
  for (const Transaction* const one : open) queries.push_back(one->query);
  KLOCK_TRY(records, backend.read_all(queries, limits));
  std::vector<Write> writes;
  std::vector<Transaction*> writers;
  for (std::size_t i = 0; i < records.size(); ++i) {
    Change change = open[i]->decide(records[i]);
    if (change.is_empty()) {
      open[i]->outcome = std::move(records[i]);
    } else if (!change.header || !has_priority(records[i])) {
      writes.push_back({open[i]->query.key, records[i], std::move(change)});
      writers.push_back(open[i]);
    }
  }
  open.clear();
  if (writes.empty()) return {};
  const auto replies = backend.write_all(writes, limits);
  Status status = replies ? Status() : Unexpected(replies.error());
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const WriteReply reply = replies ? replies->at(i) : WriteReply{Written::unknown};
    Transaction& one = *writers[i];
    one.tries.fence = reply.fence;
    one.tries.in_doubt = reply.outcome == Written::unknown && writes[i].change.header;
    if (reply.outcome == Written::unknown && status)
      status = failure(ErrorKind::unreachable, "the connection was lost");
    if (reply.outcome == Written::done)
      one.outcome = writes[i].read;
    else
      open.push_back(&one);
  }
  return status;
}

}  // namespace

Result<std::vector<Record>> Backend::read_all(const std::vector<Query>& queries, Limits limits) {
  std::vector<Record> records;
  for (const Query& query : queries) {
    KLOCK_TRY(record, read(query, limits));
    records.push_back(std::move(record));
  }
  return records;
}

Result<std::vector<WriteReply>> Backend::write_all(const std::vector<Write>& writes, Limits limits) {
  std::vector<WriteReply> replies;
  for (const auto& [key, read, change] : writes) {
    KLOCK_TRY(reply, write(key, read, change, limits));
    replies.push_back(reply);
  }
  return replies;
}

void transact_all(Backend& backend, std::vector<Transaction*> transactions, Limits limits) {
  std::set<std::string_view> keys;
  std::erase_if(transactions, [&](const Transaction* one) { return !keys.insert(one->query.key).second; });
  for (int tries = 0; tries < k_shared_tries && !transactions.empty(); ++tries)
    if (const Status tried = try_all(backend, transactions, limits); !tried) {
      for (Transaction* const one : transactions) one->outcome = Unexpected(tried.error());
      return;
    }
}

void Pipeline::run(Limits limits) {
  const SoleUse use(user_);
  std::vector<Transaction*> transactions;
  const auto queued = std::exchange(queued_, {});
  for (const auto& one : queued) transactions.push_back(one.get());
  transact_all(*backend_, std::move(transactions), limits);
}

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
