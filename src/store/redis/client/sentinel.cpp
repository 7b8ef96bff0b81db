// SPDX-License-Identifier: MIT
#include "store/redis/client/sentinel.hpp"

#include "net/dial.hpp"
#include "store/redis/facts/failover.hpp"
#include "util/threads/parked_thread.hpp"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

namespace klock::redis {
namespace {

using std::chrono::milliseconds;

constexpr Duration k_fresh = milliseconds(100);
constexpr Duration k_unanswered = std::chrono::seconds(2);

// Rewords the fault of one Sentinel for the user: names the Sentinel, and gives a hint that fits Sentinels.
Fault fault_of_sentinel(const RedisUrl& sentinel, Fault fault) {
  Error& error = fault.error;
  if (error.kind == ErrorKind::config) return fault;  // our configuration is wrong, not the Sentinel
  const bool understood = fault.cause != Cause::tls;
  const bool has_advice = !LoginPassword(sentinel.password, describe_endpoint(sentinel)).advice().empty();
  if (understood && error.kind == ErrorKind::refused && !has_advice)
    error.hint =
        "log in with --sentinel-user and KLOCK_SENTINEL_PASSWORD_FILE; that user needs SENTINEL "
        "GET-MASTER-ADDR-BY-NAME";
  if ((understood && error.kind == ErrorKind::protocol) || fault.cause == Cause::unknown_command)
    error = {ErrorKind::config, "it is no Sentinel", "check the hosts in the URL"};
  error.what = "the Sentinel " + describe_endpoint(sentinel) + ": " + error.what;
  return fault;
}

bool is_plain_host(std::string_view host) {
  constexpr std::size_t k_longest_host = 255;
  return !host.empty() && host.size() <= k_longest_host &&
         std::all_of(host.begin(), host.end(), [](char c) { return c > ' ' && c < '\x7f'; });
}

// The answer to SENTINEL `subcommand` for the URL's master.
Io<Reply> ask_about_master(const SentinelUrl& url, const RedisUrl& sentinel, std::string_view subcommand,
                           const IdleConnections& idle, Instant deadline, Interrupt interrupt) {
  const Instant until = silent_until(sentinel, deadline);
  KLOCK_TRY(connection, idle.open(sentinel, Login::plain, until, interrupt));
  Pipeline out;
  out.add({"SENTINEL", subcommand, url.master});
  KLOCK_CHECK(connection->write(out, until, interrupt));
  KLOCK_TRY(reply, connection->read(until, interrupt));
  if (reply.is_error()) return Unexpected<Fault>(fault_of(reply.text));
  idle.give_back(std::move(connection));
  return reply;
}

// The master's address as a Sentinel reports it. nullopt: the Sentinel knows no master of that name.
using Answer = Io<std::optional<RedisUrl>>;

Answer ask(const SentinelUrl& url, const RedisUrl& sentinel, const IdleConnections& idle, Instant deadline,
           Interrupt interrupt) {
  KLOCK_TRY(reply, ask_about_master(url, sentinel, "GET-MASTER-ADDR-BY-NAME", idle, deadline, interrupt));
  if (reply.type == Reply::Type::nil) return std::nullopt;
  const auto port = port_of(reply.text_at(1));
  if (!port || !is_plain_host(reply.text_at(0))) return unexpected_reply();
  RedisUrl server = url.server;
  server.host = reply.text_at(0);
  server.port = *port;
  return server;
}

// Asks all of `sentinels` at the same time, and returns their answers in the same order. If a thread cannot
// be started, that Sentinel is asked in the calling thread.
std::vector<Answer> ask_together(const SentinelUrl& url, std::span<const RedisUrl> sentinels,
                                 const IdleConnections& idle, Instant deadline, Interrupt interrupt) {
  std::vector<Answer> answers(sentinels.size());
  std::vector<ParkedThread> threads(sentinels.size());
  for (std::size_t i = 0; i < sentinels.size(); ++i) {
    const auto work = [&, i] { answers[i] = ask(url, sentinels[i], idle, deadline, interrupt); };
    if (i + 1 < sentinels.size() && threads[i].reserve() == 0)
      threads[i].run(work);
    else
      work();
  }
  for (ParkedThread& thread : threads) thread.join();
  return answers;
}

// Counts how many Sentinels have named each server.
class Poll {
 public:
  void add(RedisUrl server) {
    auto found = std::find_if(votes_.begin(), votes_.end(),
                              [&](const Count& one) { return is_same(one.server, server); });
    if (found == votes_.end()) found = votes_.insert(votes_.end(), {std::move(server), 0});
    ++found->count;
  }
  // The number of votes for the winner.
  std::size_t most() const { return empty() ? 0 : leader().count; }
  // The server with the most votes. Precondition: !empty().
  const RedisUrl& winner() const { return leader().server; }
  bool is_tied() const { return std::ranges::count(votes_, most(), &Count::count) > 1; }
  bool empty() const { return votes_.empty(); }

 private:
  struct Count {
    RedisUrl server;
    std::size_t count;
  };
  const Count& leader() const { return *std::ranges::max_element(votes_, {}, &Count::count); }

  std::vector<Count> votes_;
};

}  // namespace

Io<SentinelRoute::Named> SentinelRoute::find_master(Instant deadline, Interrupt interrupt) {
  Poll votes;
  std::optional<Fault> failed;
  bool unknown = false;
  std::vector<RedisUrl> answered;
  std::vector<RedisUrl> silent;
  const std::size_t majority = sentinels_.size() / 2 + 1;
  std::span<const RedisUrl> unasked = sentinels_;
  while (!unasked.empty() && votes.most() < majority) {
    const auto asked = unasked.first(std::min(unasked.size(), majority - votes.most()));
    unasked = unasked.subspan(asked.size());
    const std::vector<Answer> answers = ask_together(url_, asked, idle_, deadline, interrupt);
    for (std::size_t i = 0; i < asked.size(); ++i) {
      const Answer& named = answers[i];
      (named ? answered : silent).push_back(asked[i]);
      if (named && *named) votes.add(**named);
      unknown |= named && !*named;
      if (named) continue;
      if (named.error().cause == Cause::interrupted) return interrupted_fault();
      // Prefer to report a Sentinel's refusal: it tells the user more than an unreachable Sentinel does.
      if (!failed || failed->error.kind == ErrorKind::unreachable)
        failed = fault_of_sentinel(asked[i], named.error());
    }
  }
  answered.insert(answered.end(), unasked.begin(), unasked.end());
  sentinels_ = std::move(answered);
  sentinels_.insert(sentinels_.end(), silent.begin(), silent.end());
  if (!votes.empty()) return Named{votes.winner(), votes.most() >= majority, votes.is_tied()};
  if (unknown)
    return fault(Cause::final, ErrorKind::config, "the Sentinels know no master '" + url_.master + "'",
                 "check the name after the hosts in the URL");
  return Unexpected<Fault>(*std::move(failed));
}

Io<std::unique_ptr<Connection>> SentinelRoute::open(Instant deadline, Interrupt interrupt) {
  // A connection that we have only lent out is as good as one that we have kept.
  if (!has_failed_ && idle_.has(master_) && is_current(deadline, interrupt))
    if (auto kept = idle_.open(master_, Login::master, silent_until(master_, deadline), interrupt))
      return kept;
  auto found = find_master(deadline, interrupt);
  if (!found && found.error().error.kind == ErrorKind::unreachable) record_unreached(sentinels_);
  KLOCK_TRY(named, std::move(found));
  // The order of the hosts in the URL must not decide where the lock is.
  if (named.tied)
    return fault(
        Cause::later, ErrorKind::not_ready, "the Sentinels name different masters",
        FixedHint{"unless a failover is in progress, check the hosts in the URL; ", "doctor", " tells more"});
  const RedisUrl& master = master_ = std::move(named.server);
  has_failed_ = false;
  ask_again_ = BootClock::now() + k_fresh;
  const Instant until = std::min(deadline, BootClock::now() + patience(deadline - BootClock::now()));
  auto connection = idle_.open(master, Login::master, until, interrupt);
  if (connection || connection.error().cause == Cause::interrupted) return connection;
  Fault fault = std::move(connection).error();
  record_unreached({master});
  // A failover may be in progress.
  if (fault.cause == Cause::no_contact || fault.cause == Cause::timeout) fault.cause = Cause::later;
  fault.error.what = "the master " + describe_endpoint(master) + ": " + fault.error.what;
  return Unexpected<Fault>(std::move(fault));
}

bool SentinelRoute::leads_elsewhere(const Fault& fault, Instant deadline, Interrupt interrupt) {
  has_failed_ = true;
  if (fault.cause == Cause::closed || fault.cause == Cause::not_master) return true;
  return fault.cause == Cause::timeout && is_replaced(deadline, interrupt);
}

bool SentinelRoute::is_current(Instant deadline, Interrupt interrupt) {
  return BootClock::now() < ask_again_ || !is_replaced(deadline, interrupt);
}

bool SentinelRoute::is_replaced(Instant deadline, Interrupt interrupt) {
  const auto named = find_master(deadline, interrupt);
  ask_again_ = BootClock::now() + (named ? k_fresh : k_unanswered);
  const bool is_other = named && named->by_most && !is_same(named->server, master_);
  has_failed_ |= is_other;
  return is_other;
}

std::vector<Vote> ask_sentinels(const SentinelUrl& url, Instant deadline, Interrupt interrupt) {
  const Instant now = BootClock::now();
  look_up_servers(url.sentinels, now + (deadline - now) / 2, interrupt);
  const std::vector<Answer> answers = ask_together(url, url.sentinels, {}, deadline, interrupt);
  std::vector<Vote> votes;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const Answer& named = answers[i];
    Vote& vote = votes.emplace_back();
    if (!named)
      vote.failed = describe_endpoint(url.sentinels[i]) + ": " + named.error().error.what;
    else if (*named)
      vote.server = describe_endpoint(**named);
  }
  return votes;
}

Finding ask_failover(const SentinelUrl& url, Instant deadline, Interrupt interrupt) {
  std::int64_t longest = -1;
  bool refused = false;
  for (const RedisUrl& sentinel : url.sentinels) {
    const auto about = ask_about_master(url, sentinel, "MASTER", {}, deadline, interrupt);
    refused |= !about && about.error().cause == Cause::no_permission;
    for (std::size_t i = 0; about && i < about->items.size(); i += 2)
      if (about->text_at(i) == "down-after-milliseconds")
        longest = std::max(longest, about->number_at(i + 1));
  }
  if (longest >= 0) return sentinel_failover(longest);
  const std::string what = "depends on down-after-milliseconds: ";
  if (!refused) return {Severity::unknown, "failover", what + "no Sentinel tells it"};
  const std::string& user = url.sentinels.front().user;
  return {Severity::unknown, "failover", what + "this user may not read it",
          "on each Sentinel: ACL SETUSER " + (user.empty() ? "default" : user) +
              " +sentinel|master; SENTINEL FLUSHCONFIG, or ACL SAVE if there is an aclfile"};
}

bool is_tied(const std::vector<Vote>& votes) {
  Poll poll;
  for (const Vote& vote : votes) {
    RedisUrl named;
    named.host = vote.server;
    if (!vote.server.empty()) poll.add(std::move(named));
  }
  return poll.is_tied();
}

Finding judge_sentinels(const std::vector<Vote>& votes) {
  constexpr const char* k_subject = "sentinels";
  const std::string all = std::to_string(votes.size());
  std::map<std::string, std::size_t> named;
  std::string failed;
  for (const Vote& vote : votes) {
    if (!vote.server.empty()) ++named[vote.server];
    if (!vote.failed.empty()) failed += "; " + vote.failed;
  }
  std::string what;
  std::size_t most = 0;
  for (const auto& [server, count] : named) {
    what += (what.empty() ? "" : ", ") + std::to_string(count) + " of " + all + " name " + server;
    most = std::max(most, count);
  }
  if (what.empty()) what = "none of " + all + " names a master";
  what += failed;
  if (2 * most <= votes.size())
    return {Severity::danger, k_subject, what + ": a replaced master may be mistaken for the current one",
            "more than half of them must agree"};
  if (most < votes.size())
    return {Severity::warning, k_subject, what + ": if more of them fail, no failover is possible",
            "bring them all back"};
  if (votes.size() < 3)
    return {Severity::warning, k_subject, what + ": too few to outvote one that is cut off",
            "name three or more in the URL"};
  return {Severity::ok, k_subject, what};
}

}  // namespace klock::redis
