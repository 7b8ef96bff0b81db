// SPDX-License-Identifier: MIT
#include "store/redis/session/transaction_log.hpp"

#include "jobs/job_record.hpp"
#include "store/redis/client/job_records.hpp"
#include "store/redis/query/statistics.hpp"
#include "store/redis/session/session_support.hpp"
#include "util/random.hpp"
#include "util/text/digest.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

constexpr Milliseconds k_month{2'592'000'000};

// The time that an event adds to a histogram, and the letter with which that histogram's fields begin.
struct Counting {
  std::string letter;
  std::optional<Milliseconds> time;
};

Counting counting_of(const Event& event) {
  if (event.kind == EventKind::acquired) return {"w", event.waited};
  if (event.held) return {event.unrenewed ? "u" : "h", event.held};
  return {"l", event.late};
}

// The field and the value by which the hash LockKeys::other_stats remembers a group that has no hash of its
// own: see comes_again() in scripts/log.lua.
std::pair<std::string, std::string> reminder_of(const std::string& stats) {
  const std::string digest = sha1_hex(stats);
  return {"s" + digest.substr(0, 3), digest.substr(3, 8)};
}

bool is_regular(std::string_view score) {
  return score.find('.') != score.npos;
}

void add_counts(const Event& event, const std::string& key, std::int64_t longest, Pipeline& out) {
  out.add({"HINCRBY", key, event_name(event.kind), "1"});
  if (event.kind == EventKind::timed_out && event.waited == Milliseconds(0))
    out.add({"HINCRBY", key, "refused", "1"});
  if (event.ttl) out.add({"HSET", key, event.unrenewed ? "uttl" : "ttl", text(*event.ttl)});
  const auto [letter, time] = counting_of(event);
  if (!time) return;
  out.add({"HINCRBY", key, letter + std::to_string(Histogram::bucket_of(*time)), "1"});
  out.add({"HINCRBY", key, letter + "sum", text(*time)});
  if (time->count() > longest) out.add({"HSET", key, letter + "max", text(*time)});
}

void add_entry(const Event& event, const std::string& key, Pipeline& out) {
  std::vector<std::string> words{"XADD", key, "MAXLEN", "~", std::string(Keep::events), "*"};
  const auto add = [&](const char* name, std::string_view value) {
    if (!value.empty()) words.insert(words.end(), {name, std::string(value)});
  };
  add("event", event_name(event.kind));
  add("key", event.lock.key);
  add("id", event.id);
  add("mode", mode_text(event.mode, event.slots));
  add("details", details_json(event.lock, event.who));
  if (event.fence != 0) add("fence", std::to_string(event.fence));
  if (event.waited) add("waited", text(*event.waited));
  if (event.held) add("held", text(*event.held));
  if (event.late) add("late", text(*event.late));
  if (event.kind == EventKind::forced) add("request", request_json({event.by, event.reason}, event.id));
  add("reason", event.reason);
  if (event.kind == EventKind::stop_requested) words.insert(words.end(), {"unstopped", event.unstopped});
  out.add(std::vector<std::string_view>(words.begin(), words.end()));
  out.add({"PEXPIRE", key, text(k_month)});
}

std::string open_entry(const Event& event, std::int64_t now_ms) {
  ProcessInfo who = event.who;
  who.message = who.command = "";
  const HoldEntry entry{now_ms, std::to_string(event.fence), mode_text(event.mode, event.slots),
                        0,      std::string(HoldState::run), details_json(event.lock, who)};
  return std::to_string(now_ms + event.ttl.value_or(Milliseconds()).count()) + " " + hold_entry_text(entry);
}

}  // namespace

Client& TransactionLog::client() {
  if (!client_.splits_keys()) return client_;
  if (!elsewhere_) elsewhere_ = std::make_unique<Client>(topology_, keys_.index);
  return *elsewhere_;
}

std::optional<TransactionLog::Seen> TransactionLog::read_state(const Event& event, Instant deadline,
                                                               Interrupt interrupt) {
  if (refused_) return std::nullopt;
  enum { multi, exec, time, log_type, score, groups, reminder, own, other = own + 3 };
  const auto [field, digest_part] = reminder_of(keys_.stats);
  Pipeline out;
  // The empty transaction ends any WATCH left from reading the lock, which could abort our transaction.
  out.add({"MULTI"});
  out.add({"EXEC"});
  out.add({"TIME"});
  out.add({"TYPE", keys_.events});
  out.add({"ZSCORE", keys_.groups, keys_.stats});
  out.add({"ZCARD", keys_.groups});
  out.add({"HGET", keys_.other_stats, field});
  for (const std::string& key : {keys_.stats, keys_.other_stats})
    for (const std::string& name :
         {std::string("acquired"), counting_of(event).letter + "max", open_field(event)})
      out.add({"HGET", key, name});
  auto replies = client().commands(out, deadline, interrupt);
  if (!replies) return std::nullopt;
  Reply all;
  all.items = *std::move(replies);
  refused_ = all.at(log_type).is_error() || (all.at(score).is_error() && forbids(all.text_at(score)));
  const auto hash = [&](const std::string& key, std::size_t at) {
    const bool is_usable = !all.at(at).is_error() && !all.at(score).is_error() && !all.at(groups).is_error();
    return Hash{key, is_usable, all.number_at(at), all.number_at(at + 1),
                is_usable ? all.at(at + 2).text : ""};
  };
  Seen seen{milliseconds_of(all.at(time)),
            all.text_at(log_type) == "none" || all.text_at(log_type) == "stream",
            hash(keys_.stats, own),
            hash(keys_.other_stats, other),
            std::nullopt,
            all.number_at(groups)};
  if (all.at(score).type == Reply::Type::string) seen.score = all.at(score).text;
  seen.came_before = all.text_at(reminder) == digest_part || seen.own.acquired > 0;
  return seen;
}

// Chooses the hash that counts the event: the group's own, or the shared one if there are too many groups.
// The rules are those of stats_key() in scripts/log.lua.
const TransactionLog::Hash& TransactionLog::choose_hash(const Event& event, const Seen& seen, Pipeline& out,
                                                        Instant deadline, Interrupt interrupt) {
  if (!seen.own.is_usable) return seen.own;
  const bool acquires = event.kind == EventKind::acquired;
  bool regular = is_regular(seen.score.value_or("")) || seen.own.acquired + (acquires ? 1 : 0) > 1;
  if (!seen.score && seen.groups >= static_cast<std::int64_t>(k_most_groups)) {
    if (!acquires || !seen.other.is_usable) return seen.other;
    const auto [field, digest_part] = reminder_of(keys_.stats);
    out.add({"HSET", keys_.other_stats, field, digest_part});
    out.add({"PEXPIRE", keys_.other_stats, text(k_month)});
    const Reply groups =
        client()
            .command({"ZRANGE", keys_.groups, "0", seen.came_before ? "-1" : "0", "WITHSCORES"}, deadline,
                     interrupt)
            .value_or(Reply{});
    const auto gives_way = [&](std::size_t at) {
      return groups.number_at(at + 1) < seen.now_ms - k_month.count() ||
             (seen.came_before && !is_regular(groups.text_at(at + 1)));
    };
    std::size_t at = 0;
    while (at < groups.items.size() && !gives_way(at)) at += 2;
    if (at >= groups.items.size()) return seen.other;
    out.add({"ZREM", keys_.groups, groups.text_at(at)});
    regular = seen.came_before;
  }
  out.add({"ZADD", keys_.groups, std::to_string(seen.now_ms) + (regular ? ".5" : ""), keys_.stats});
  out.add({"PEXPIRE", keys_.groups, text(k_month)});
  return seen.own;
}

void TransactionLog::commit(const Pipeline& writes, Instant deadline, Interrupt interrupt) {
  if (writes.count() > 0) static_cast<void>(client().commands(writes, deadline, interrupt));
}

void TransactionLog::write(const Event& event, Interrupt interrupt, bool if_open) {
  const Instant deadline = BootClock::now() + time_;
  const auto seen = read_state(event, deadline, interrupt);
  if (!seen || (if_open && seen->own.open.empty() && seen->other.open.empty())) return;
  // The statistics and the log get a transaction each. A missing right then leaves neither half written, and
  // does not stop the other.
  Pipeline counts;
  const Hash& hash =
      seen->other.open.empty() ? choose_hash(event, *seen, counts, deadline, interrupt) : seen->other;
  const std::string now = std::to_string(seen->now_ms);
  if (!event.result_only) add_counts(event, hash.key, hash.longest, counts);
  if (event.result != RunResult::none) {
    counts.add({"HINCRBY", hash.key, result_name(event.result), "1"});
    counts.add({"HSET", hash.key, event.result == RunResult::failed ? "last_failure" : "last_success", now});
  }
  if (event.ttl && !event.unrenewed)
    counts.add({"HSET", hash.key, open_field(event), open_entry(event, seen->now_ms)});
  if (ends_hold(event.kind) && !event.result_only) counts.add({"HDEL", hash.key, open_field(event)});
  counts.add({"HSETNX", hash.key, "since", now});
  counts.add({"PEXPIRE", hash.key, text(k_month)});
  Pipeline out;
  if (hash.is_usable && is_counted(event.kind)) {
    out.add({"MULTI"});
    out.add(counts);
    out.add({"EXEC"});
  }
  if (seen->log_is_usable && !event.result_only) {
    out.add({"MULTI"});
    add_entry(event, keys_.events, out);
    out.add({"EXEC"});
  }
  commit(out, deadline, interrupt);
  if (event.job && seen->log_is_usable) write_job(event, seen->now_ms, deadline, interrupt);
}

// Without scripts nothing counts the new records, so one run in 50 looks at all of them.
void TransactionLog::write_job(Event event, std::int64_t now_ms, Instant deadline, Interrupt interrupt) {
  event.wall_us = now_ms * 1000;
  event.job->ends_late = true;
  const std::string line = job_line(event);
  const JobRecords records{client(), keys_.jobs, deadline, interrupt, false};
  if (line.empty() || !records.append(event.job->name, line) || !ends_hold(event.kind)) return;
  records.tidy(random_below(50) == 0 ? JobRecords::k_all : event.job->name);
}

void TransactionLog::extend(const Event& event, Milliseconds life, std::string_view state,
                            Interrupt interrupt) {
  const Instant deadline = BootClock::now() + time_;
  const auto seen = read_state(event, deadline, interrupt);
  if (!seen) return;
  const Hash& hash = seen->own.open.empty() ? seen->other : seen->own;
  auto entry = parse_hold_entry(std::string_view(hash.open).substr(hash.open.find(' ') + 1));
  if (!entry) return;
  entry->state = state;
  Pipeline out;
  out.add({"HSET", hash.key, open_field(event),
           std::to_string(seen->now_ms + life.count()) + " " + hold_entry_text(*entry)});
  out.add({"PEXPIRE", hash.key, text(k_month)});
  commit(out, deadline, interrupt);
}

}  // namespace klock::redis
