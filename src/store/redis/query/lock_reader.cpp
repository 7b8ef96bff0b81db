// SPDX-License-Identifier: MIT
#include "store/redis/query/lock_reader.hpp"

#include "store/redis/client/cluster.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"
#include "util/text/digest.hpp"

#include <algorithm>
#include <iterator>
#include <optional>
#include <unordered_map>

namespace klock::redis {
namespace {

// A lock that changes hands while we read it is read again, up to this many times in all.
constexpr int k_tries = 5;
constexpr std::int64_t k_no_key = -2;  // an answer to PTTL
constexpr Duration k_pause = std::chrono::milliseconds(50);
constexpr std::string_view k_longest_value = "4095";  // offset of the last byte read; see holds.lua
constexpr std::string_view k_longest_pause_text = "16383";

// A hash as HGETALL gives it; empty for any other reply.
using Entries = std::unordered_map<std::string_view, std::string_view>;

Entries entries_of(const Reply& reply) {
  Entries entries;
  for (std::size_t i = 0; i + 1 < reply.items.size(); i += 2)
    entries[reply.text_at(i)] = reply.text_at(i + 1);
  return entries;
}

// Returns the entry of `token`, or "" if there is none. No valid entry is empty.
std::string_view find(const Entries& entries, std::string_view token) {
  const auto found = entries.find(token);
  return found == entries.end() ? std::string_view() : found->second;
}

// Adds a holder to `state`. The lock counts as in cooldown only if all its holders are.
void take_occupant(LockState& state, Occupant&& occupant) {
  if (state.occupancy != Occupancy::held)
    state.occupancy = occupant.holder.cooldown ? Occupancy::cooldown : Occupancy::held;
  state.mode = occupant.mode;
  if (occupant.slots != 0) state.slots = occupant.slots;
  if (state.lock.name.empty()) state.lock.name = std::move(occupant.name);
  state.holders.push_back(std::move(occupant.holder));
}

// Describes the holder that has `token`. If neither `holders` nor `waiters` has a valid entry for `token`, it
// is described as another program's value.
Occupant occupant_of(std::string_view key, std::string_view token, std::int64_t size, std::int64_t pttl,
                     const Entries& holders, const Entries& waiters, std::int64_t now_ms) {
  const std::string digest = sha1_hex("string" + std::to_string(size) + ":" + std::string(token));
  return occupant(
      {key, "string", token, size, digest, {}, pttl, find(holders, token), find(waiters, token), now_ms});
}

// Collects the field names from `fields`, an answer to HSCAN, and the members from `members`, an answer to
// ZRANGE.
std::vector<std::string_view> members_of(const Reply& fields, const Reply& members) {
  std::vector<std::string_view> texts;
  const std::vector<Reply>& pairs = fields.at(1).items;
  for (std::size_t i = 0; i + 1 < pairs.size(); i += 2) texts.emplace_back(pairs[i].text);
  for (const Reply& member : members.items) texts.emplace_back(member.text);
  return texts;
}

bool may_have_moved(Cause cause) {
  return cause == Cause::moved || cause == Cause::ask || cause == Cause::closed ||
         cause == Cause::no_contact || cause == Cause::not_master;
}

// The positions of one lock's answers in the first round of commands (see questions()).
enum {
  a_value,
  a_size,
  a_pttl,
  a_holders,
  a_queue,
  a_waiters,
  a_readers,
  a_slots,
  a_requests,
  a_pause,
  a_value_again,
  k_answers
};
// The second round asks for the size of a key that is not a string. Only the command for its type succeeds.
constexpr std::string_view k_sizes[] = {"HLEN", "LLEN", "SCARD", "ZCARD", "XLEN"};
enum { b_type, b_sizes };
// The value of a key that is not a string is read only if it is within these limits, as in scripts/holds.lua.
constexpr std::int64_t k_most_items = 1000;
constexpr std::int64_t k_most_bytes = 262'144;

Unexpected<Fault> unserved_slot() {
  return fault(Cause::later, ErrorKind::not_ready, "no server of the Cluster has its slot");
}

}  // namespace

// The reading of one lock. The first round of commands reads its keys. The second round asks for details:
// which waiters are connected, and the type and size of a key that is not a string.
struct LockReader::Reading {
  Reading(LockName lock, std::string_view prefix, QueueDetail wanted)
      : keys(lock.key, prefix), detail(wanted) {
    state.lock = std::move(lock);
  }

  using Question = std::vector<std::string_view>;
  std::vector<Question> questions() const;
  void parse(const Reply* answers, std::int64_t now_ms);
  void ask_details(Pipeline& out) const;
  const Reply* take_details(const Reply* answers);
  Io<void> read_other_type(Client& client, Instant deadline, Interrupt interrupt);

  const LockKeys keys;
  const QueueDetail detail;
  const std::string last_place = detail == QueueDetail::brief ? std::to_string(k_brief_queue - 1) : "-1";
  LockState state;
  std::optional<Fault> fault;
  bool settled = false;
  bool other_type = false;  // the key is not a string
  std::string type;         // the key's type, if it is not a string
  std::int64_t size = -1;   // how many items the key has, if it is not a string; -1: unknown
  std::int64_t pttl = 0;
  struct Listener {
    std::size_t waiter;  // an index into state.waiters
    std::string channel;
  };
  std::vector<Listener> listeners;  // waiters that do not poll, and count only while subscribed

 private:
  void parse_holders(const Reply& members, const Entries& holders, const Entries& waiters,
                     std::int64_t now_ms);
  void parse_queue(const Reply& queue, const Entries& waiters, std::int64_t now_ms);
};

// The commands of the first round, in the order of a_value and the constants after it.
std::vector<LockReader::Reading::Question> LockReader::Reading::questions() const {
  return {{"GETRANGE", keys.key, "0", k_longest_value},
          {"STRLEN", keys.key},
          {"PTTL", keys.key},
          {"HGETALL", keys.holders},
          {"ZRANGE", keys.queue, "0", last_place},
          {"HGETALL", keys.waiters},
          {"ZRANGE", keys.readers, "0", "-1", "WITHSCORES"},
          {"ZRANGE", keys.slots, "0", "-1", "WITHSCORES"},
          {"HGETALL", keys.requests},
          {"GETRANGE", keys.pause, "0", k_longest_pause_text},
          {"GETRANGE", keys.key, "0", k_longest_value}};
}

void LockReader::Reading::parse(const Reply* answers, std::int64_t now_ms) {
  const LockName lock = state.lock;
  fault.reset();
  state = LockState{};
  state.lock = lock;
  listeners.clear();
  size = -1;
  other_type = answers[a_value].text.starts_with("WRONGTYPE");
  for (const Reply* answer = answers; answer != answers + k_answers; ++answer) {
    // WRONGTYPE is no fault: a key of another type simply has no entries of klock's.
    if (!answer->is_error() || answer->text.starts_with("WRONGTYPE")) continue;
    if (answer == answers + a_pause && forbids(answer->text)) continue;
    fault = fault_of(answer->text);
    return;
  }
  settled = answers[a_value].text == answers[a_value_again].text;
  state.pause = parse_pause(answers[a_pause]);
  pttl = answers[a_pttl].integer;
  const Entries holders = entries_of(answers[a_holders]);
  const Entries waiters = entries_of(answers[a_waiters]);
  const bool nothing = pttl == k_no_key;
  if (!other_type && (nothing || answers[a_value].text == KeyValue::shared)) {
    parse_holders(answers[a_readers], holders, waiters, now_ms);
    parse_holders(answers[a_slots], holders, waiters, now_ms);
  }
  if (!other_type && !nothing && state.holders.empty())
    take_occupant(state, occupant_of(keys.key, answers[a_value].text, answers[a_size].integer, pttl, holders,
                                     waiters, now_ms));
  const Entries requests = entries_of(answers[a_requests]);
  for (Holder& holder : state.holders)
    if (auto stored = parse_request(find(requests, holder.id))) holder.stop = std::move(stored->request);
  parse_queue(answers[a_queue], waiters, now_ms);
}

// Adds the holders in the set of readers or of slots. `members` has each token and the end of its lease.
void LockReader::Reading::parse_holders(const Reply& members, const Entries& holders, const Entries& waiters,
                                        std::int64_t now_ms) {
  for (std::size_t i = 0; i + 1 < members.items.size(); i += 2) {
    const std::string& token = members.items[i].text;
    const std::int64_t left = members.number_at(i + 1) - now_ms;
    if (left > 0)
      take_occupant(state, occupant_of(keys.key, token, std::ssize(token), left, holders, waiters, now_ms));
  }
}

void LockReader::Reading::parse_queue(const Reply& queue, const Entries& waiters, std::int64_t now_ms) {
  for (const Reply& token : queue.items) {
    auto entry = parse_wait_entry(find(waiters, token.text));
    if (!entry || entry->alive_until_ms <= now_ms) continue;
    if (!entry->polls) listeners.push_back({state.waiters.size(), keys.channel(Token{token.text}.id())});
    Details details = detail == QueueDetail::full ? parse_details(entry->details) : Details{};
    if (state.lock.name.empty()) state.lock.name = std::move(details.name);
    state.waiters.push_back({std::move(details.who), entry->mode,
                             Milliseconds(std::max<std::int64_t>(now_ms - entry->since_ms, 0))});
  }
}

void LockReader::Reading::ask_details(Pipeline& out) const {
  if (other_type) {
    out.add({"TYPE", keys.key});
    for (const std::string_view command : k_sizes) out.add({command, keys.key});
  }
  if (listeners.empty()) return;
  std::vector<std::string_view> words{"PUBSUB", "NUMSUB"};
  for (const Listener& listener : listeners) words.push_back(listener.channel);
  out.add(words);
}

// Applies this lock's answers to ask_details(): stores the key's type and size, and removes the waiters that
// are not connected. Returns where the next lock's answers begin.
const Reply* LockReader::Reading::take_details(const Reply* answers) {
  if (other_type) {
    type = answers[b_type].text;
    for (std::size_t i = 0; i < std::size(k_sizes); ++i)
      if (!answers[b_sizes + i].is_error() && answers[b_sizes + i].integer > 0)
        size = answers[b_sizes + i].integer;
    answers += b_sizes + std::size(k_sizes);
  }
  if (listeners.empty()) return answers;
  const Reply& counts = *answers++;
  if (counts.is_error()) return answers;
  // Erase from the end, so that the remaining indices stay valid.
  for (std::size_t i = listeners.size(); i-- > 0;)
    if (counts.number_at(2 * i + 1) == 0)
      state.waiters.erase(state.waiters.begin() + static_cast<std::ptrdiff_t>(listeners[i].waiter));
  return answers;
}

Io<void> LockReader::Reading::read_other_type(Client& client, Instant deadline, Interrupt interrupt) {
  if (!other_type || type == "none") return {};  // "none": the key has gone since the first round
  bool is_small = size >= 0 && size <= k_most_items;
  if (is_small) {
    Pipeline out;
    out.add({"MEMORY", "USAGE", keys.key, "SAMPLES", "0"});
    KLOCK_TRY(bytes, client.commands(out, deadline, interrupt));
    is_small = bytes[0].integer <= k_most_bytes;
  }
  enum { dump, fields, members, count };
  Pipeline out;
  out.add({"DUMP", keys.key});
  out.add({"HSCAN", keys.key, "0", "COUNT", "10"});
  out.add({"ZRANGE", keys.key, "0", "9"});
  KLOCK_TRY(value, is_small ? client.commands(out, deadline, interrupt) : std::vector<Reply>(count));
  const std::string digest =
      sha1_hex(type + (value[dump].type == Reply::Type::string ? value[dump].text : std::to_string(size)));
  take_occupant(
      state, occupant({keys.key, type, {}, size, digest, members_of(value[fields], value[members]), pttl}));
  return {};
}

// Repeats the commands that were answered with ASK. While a lock's slot is being moved, some of its keys may
// be on another server already.
Io<void> LockReader::ask_elsewhere(const Reading& reading, Reply* answers, Instant deadline,
                                   Interrupt interrupt) {
  const auto is_elsewhere = [](const Reply& answer) {
    return answer.is_error() && fault_of(answer.text).cause == Cause::ask;
  };
  if (std::none_of(answers, answers + k_answers, is_elsewhere)) return {};
  Client client(topology_, reading.keys.key);
  const auto questions = reading.questions();
  for (std::size_t i = 0; i < questions.size(); ++i) {
    if (!is_elsewhere(answers[i])) continue;
    Pipeline out;
    out.add(questions[i]);
    KLOCK_TRY(there, client.commands(out, deadline, interrupt));
    answers[i] = std::move(there[0]);
  }
  return {};
}

Io<void> LockReader::read_keys(Client& client, const std::vector<Reading*>& readings, Instant deadline,
                               Interrupt interrupt) {
  Pipeline out;
  out.add({"TIME"});
  for (const Reading* reading : readings)
    for (const Reading::Question& question : reading->questions()) out.add(question);
  KLOCK_TRY(answers, client.commands(out, deadline, interrupt));
  const std::int64_t now_ms = milliseconds_of(answers[0]);
  Reply* next = answers.data() + 1;
  for (Reading* reading : readings) {
    KLOCK_CHECK(ask_elsewhere(*reading, next, deadline, interrupt));
    reading->parse(next, now_ms);
    next += k_answers;
  }
  return {};
}

Io<void> LockReader::read_details(Client& client, const std::vector<Reading*>& readings, Instant deadline,
                                  Interrupt interrupt) {
  Pipeline out;
  for (const Reading* reading : readings) reading->ask_details(out);
  if (out.count() == 0) return {};
  KLOCK_TRY(answers, client.commands(out, deadline, interrupt));
  const Reply* next = answers.data();
  for (Reading* reading : readings) next = reading->take_details(next);
  for (Reading* reading : readings) KLOCK_CHECK(reading->read_other_type(client, deadline, interrupt));
  return {};
}

Io<LockReader::Batches> LockReader::group_by_server(const std::vector<std::string_view>& lock_keys,
                                                    Instant deadline, Interrupt interrupt) {
  const auto* const cluster = std::get_if<ClusterUrl>(&topology_);
  Batches batches;
  const auto add = [&](std::size_t position, const std::string& name, const auto& server) {
    Client& client =
        clients_.try_emplace(name, server, lock_keys[position], "", role_check_, idle_).first->second;
    batches.served[&client].push_back(position);
  };
  if (cluster == nullptr || lock_keys.empty()) {
    for (std::size_t i = 0; i < lock_keys.size(); ++i) add(i, "", topology_);
    return batches;
  }
  auto slots = ask_slots(cluster->nodes, nullptr, deadline, interrupt, idle_);
  while (!slots && slots.error().cause == Cause::timeout && BootClock::now() < deadline)
    slots = ask_slots(cluster->nodes, nullptr, deadline, interrupt, idle_);
  const bool may_not_ask = !slots && slots.error().cause == Cause::no_permission;
  if (!slots && !may_not_ask) return Unexpected<Fault>(std::move(slots).error());
  for (std::size_t i = 0; i < lock_keys.size(); ++i) {
    const std::uint16_t slot = slot_of(lock_keys[i]);
    if (may_not_ask)
      add(i, std::to_string(slot), topology_);
    else if (const RedisUrl* const master = slots->master_of(slot))
      add(i, describe_endpoint(*master), *master);
    else
      batches.unserved.push_back(i);
  }
  return batches;
}

// On a Cluster it starts again with a new slot map if a slot has moved or a master has failed meanwhile.
Io<LockReader::Positions> LockReader::read_all(const std::vector<std::string_view>& lock_keys,
                                               const ReadBatch& read_batch, Instant deadline,
                                               Interrupt interrupt) {
  const bool is_cluster = std::holds_alternative<ClusterUrl>(topology_);
  clients_.clear();
  for (;;) {
    KLOCK_TRY(batches, group_by_server(lock_keys, deadline, interrupt));
    Io<void> outcome;
    for (auto batch = batches.served.begin(); outcome && batch != batches.served.end(); ++batch) {
      outcome = read_batch(*batch->first, batch->second);
      batch->first->give_back_connection();  // there may be a client for each slot
    }
    if (outcome) return std::move(batches.unserved);
    if (!is_cluster || !may_have_moved(outcome.error().cause)) KLOCK_CHECK(outcome);
    const Instant again = BootClock::now() + k_pause;
    if (again >= deadline && outcome.error().cause == Cause::not_master) KLOCK_CHECK(outcome);
    if (again >= deadline)
      return fault(Cause::later, ErrorKind::not_ready, "its slot is being moved, or its master replaced",
                   "try again later");
    if (!sleep_until(again, interrupt)) return interrupted_fault();
  }
}

Io<void> LockReader::read_until_settled(Client& client, std::vector<Reading*> readings, Instant deadline,
                                        Interrupt interrupt) {
  std::vector<Reading*> open = readings;
  for (int round = 0; round < k_tries && !open.empty(); ++round) {
    KLOCK_CHECK(read_keys(client, open, deadline, interrupt));
    std::erase_if(open, [](const Reading* reading) { return reading->settled || reading->fault; });
  }
  std::erase_if(readings, [](const Reading* reading) { return reading->fault.has_value(); });
  return read_details(client, readings, deadline, interrupt);
}

Io<std::vector<Reply>> LockReader::send_for_marks(std::string_view command,
                                                  const std::vector<MarkName>& marks, Instant deadline,
                                                  Interrupt interrupt, const Arguments& arguments) {
  std::vector<Reply> replies(marks.size());
  const auto read_batch = [&](Client& client, const Positions& batch) -> Io<void> {
    std::string key;
    std::vector<std::string_view> words{command, {}};
    std::vector<std::string> more;
    const auto words_for = [&](std::size_t position) -> const std::vector<std::string_view>& {
      words[1] = key = once_key(marks[position].lock.key, marks[position].key);
      if (arguments) more = arguments(position);
      words.resize(2);
      words.insert(words.end(), more.begin(), more.end());
      return words;
    };
    Pipeline out;
    for (const std::size_t position : batch) out.add(words_for(position));
    KLOCK_TRY(answers, client.commands(out, deadline, interrupt));
    for (std::size_t i = 0; i < batch.size(); ++i) {
      // A single command follows an ASK, and turns any other error into a fault.
      if (answers[i].is_error()) {
        words_for(batch[i]);
        KLOCK_TRY(answer, Client(topology_, key).command(words, deadline, interrupt));
        answers[i] = std::move(answer);
      }
      replies[batch[i]] = std::move(answers[i]);
    }
    return {};
  };
  std::vector<std::string_view> lock_keys;
  for (const MarkName& mark : marks) lock_keys.push_back(mark.lock.key);
  KLOCK_TRY(unserved, read_all(lock_keys, read_batch, deadline, interrupt));
  if (!unserved.empty()) return unserved_slot();
  return replies;
}

Io<std::vector<StoredReport>> LockReader::read_reports(const std::vector<ReportName>& names, Instant deadline,
                                                       Interrupt interrupt) {
  std::vector<StoredReport> reports(names.size());
  const std::string last_byte = std::to_string(k_largest_report - 1);
  const auto read_batch = [&](Client& client, const Positions& batch) -> Io<void> {
    const auto key_of = [&](std::size_t position) {
      return once_key(names[position].batch.key, names[position].as_mark().key);
    };
    Pipeline out;
    for (const std::size_t position : batch) out.add({"GETRANGE", key_of(position), "0", last_byte});
    out.add({"TIME"});
    KLOCK_TRY(answers, client.commands(out, deadline, interrupt));
    for (std::size_t i = 0; i < batch.size(); ++i) {
      Reply& answer = answers[i];
      if (answer.is_error() && (forbids(answer.text) || answer.text.starts_with("WRONGTYPE"))) answer = {};
      // A single command follows an ASK, and turns any other error into a fault.
      if (answer.is_error()) {
        const std::string key = key_of(batch[i]);
        KLOCK_TRY(there,
                  Client(topology_, key).command({"GETRANGE", key, "0", last_byte}, deadline, interrupt));
        answer = std::move(there);
      }
      reports[batch[i]] = {std::move(answer.text), milliseconds_of(answers.back())};
    }
    return {};
  };
  std::vector<std::string_view> lock_keys;
  for (const ReportName& name : names) lock_keys.push_back(name.batch.key);
  KLOCK_CHECK(read_all(lock_keys, read_batch, deadline, interrupt));
  return reports;
}

Io<std::vector<Io<LockState>>> LockReader::read(const std::vector<LockName>& locks, Instant deadline,
                                                Interrupt interrupt, QueueDetail detail) {
  std::vector<Reading> readings;
  readings.reserve(locks.size());
  std::vector<std::string_view> lock_keys;
  for (const LockName& lock : locks)
    lock_keys.push_back(readings.emplace_back(lock, prefix_, detail).keys.key);
  const auto read_batch = [&](Client& client, const Positions& batch) {
    std::vector<Reading*> some;
    for (const std::size_t position : batch) some.push_back(&readings[position]);
    return read_until_settled(client, std::move(some), deadline, interrupt);
  };
  KLOCK_TRY(unserved, read_all(lock_keys, read_batch, deadline, interrupt));
  for (const std::size_t position : unserved) readings[position].fault = unserved_slot().error;
  std::vector<Io<LockState>> states;
  states.reserve(readings.size());
  for (Reading& reading : readings) {
    if (reading.fault)
      states.emplace_back(Unexpected<Fault>(*std::move(reading.fault)));
    else
      states.emplace_back(std::move(reading.state));
  }
  return states;
}

}  // namespace klock::redis
