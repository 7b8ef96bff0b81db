// SPDX-License-Identifier: MIT
#include "store/redis/schema/script_replies.hpp"

#include "store/redis/wire/protocol.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

// Parses the description of a holder that describe() in scripts/holds.lua returns.
Occupant parse_occupant(std::string_view key, const Reply& holder, std::int64_t pttl) {
  enum { source, type, id, digest, size, now, entry };
  KeySnapshot seen{.key = key,
                   .type = holder.text_at(type),
                   .value = holder.text_at(id),
                   .size = holder.number_at(size),
                   .digest = holder.text_at(digest),
                   .pttl = pttl,
                   .now_ms = holder.number_at(now)};
  (holder.text_at(source) == "granted" ? seen.wait_entry : seen.hold_entry) = holder.text_at(entry);
  return occupant(seen);
}

HoldReply parse_held(const Reply& reply, Instant deadline) {
  enum { fence = 1, restarted };
  return {{.deadline = deadline,
           .fence = static_cast<std::uint64_t>(reply.number_at(fence)),
           .fence_restarted = reply.text_at(restarted) == "restarted"}};
}

HoldReply parse_joined(const Reply& reply, Instant sent_at) {
  enum { fence = 1, left, token, mode };
  const Lease lease{.deadline = lease_deadline(sent_at, Milliseconds(reply.number_at(left))),
                    .fence = static_cast<std::uint64_t>(reply.number_at(fence)),
                    .joined = true,
                    .joined_id = Token{reply.at(token).text}.id()};
  return {lease, reply.at(token).text, reply.at(mode).text};
}

BusyReply parse_busy(const Reply& reply, std::string_view key) {
  enum { number = 1, ahead, wait, holder, full, answer_due };
  return {.occupant = parse_occupant(key, reply.at(holder), reply.number_at(wait)),
          .number = reply.at(number).text,
          .ahead = static_cast<std::size_t>(std::max<std::int64_t>(reply.number_at(ahead), 0)),
          .wait = Milliseconds(reply.number_at(wait)),
          .answer_due = Milliseconds(reply.number_at(answer_due)),
          .is_full = reply.text_at(full) == "full"};
}

}  // namespace

Result<AcquireReply> parse_acquire_reply(const Reply& reply, const Claim& claim, Instant sent_at) {
  const std::string_view word = reply.text_at(0);
  if (word == "held") return parse_held(reply, lease_deadline(sent_at, claim.ttl));
  if (word == "joined") return parse_joined(reply, sent_at);
  if (word == "busy") return parse_busy(reply, claim.lock.key);
  if (word == "forgotten") return ForgottenReply{};
  if (word == "probe") return ProbeReply{};
  if (word == "paused") return Attempt(Busy{.pause = parse_pause(reply.at(1))});
  if (word == "completed" && claim.once)
    return Attempt(Completed{parse_mark(claim.once->key, reply.text_at(1), reply.number_at(2))});
  if (word == "upgrade") return asks_for_more(parse_mode(reply.text_at(1)).mode, claim.mode);
  if (word == "slots") return other_slots(static_cast<std::size_t>(reply.number_at(1)), claim.slots);
  return unknown_reply();
}

Result<RenewReply> parse_renew_reply(const Reply& reply, std::string_view key, std::string_view id,
                                     Instant sent_at) {
  enum { request = 1, left, detail, end };
  const std::string_view word = reply.text_at(0);
  const bool joined = reply.text_at(detail) == "joined";  // if so, the hold's id is not that of our token
  std::optional<StopRequest> stop;
  if (auto stored = parse_request(reply.text_at(request)); stored && (joined || stored->id == id))
    stop = std::move(stored->request);
  if (word == "renewed" || word == "reclaimed") {
    const Instant deadline = lease_deadline(sent_at, Milliseconds(reply.number_at(left)));
    return RenewReply{Renewed{deadline, std::move(stop), word == "reclaimed", joined}, reply.at(end).text};
  }
  if (word == "gone") return RenewReply{Gone{std::move(stop)}};
  if (word != "not_mine") return unknown_reply();
  return RenewReply{
      NotMine{parse_occupant(key, reply.at(detail), reply.number_at(left)).holder, std::move(stop)}};
}

ReleaseReply parse_release_reply(const Reply& reply) {
  enum { request = 1, detail, untidy };
  const std::string_view word = reply.text_at(0);
  ReleaseResult result{.reclaimed = reply.text_at(detail) == "reclaimed"};
  if (word != "done") result.status = word == "gone" ? Released::gone : Released::not_mine;
  if (auto stored = parse_request(reply.text_at(request))) result.stop = std::move(stored->request);
  return {std::move(result), word == "asked", reply.text_at(detail) == "unlogged", reply.at(untidy).text};
}

Result<Eviction> parse_eviction_reply(const Reply& reply) {
  const std::string_view word = reply.text_at(0);
  if (word == "done") return Eviction::done;
  if (word == "changed") return Eviction::changed;
  if (word == "gone") return Eviction::gone;
  if (word == "foreign") return Eviction::foreign;
  return unknown_reply();
}

bool is_settled(const Reply& reply) {
  return reply.text_at(0) == "done";
}

std::string_view untidy_after_notes(const Reply& reply) {
  return reply.text_at(1);
}

Unexpected<Error> unknown_reply() {
  return Unexpected(unexpected_reply().error.error);
}

}  // namespace klock::redis
