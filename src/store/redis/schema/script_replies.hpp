// SPDX-License-Identifier: MIT
// Parses the replies of the Lua scripts, whose files say what each reply means. All functions are pure. A
// missing item counts as empty or 0. A parser with a Result gives unknown_reply() for an unknown first word.
// A lease counts from `sent_at`, the time of the request.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/schema/record.hpp"

namespace klock::redis {

struct HoldReply {
  Lease lease;                        // without Lease::acquired_at
  std::string token = {}, mode = {};  // of a joined hold
};
struct BusyReply {
  Occupant occupant;
  std::string number;
  std::size_t ahead;
  Milliseconds wait, answer_due;  // `wait` is negative if the holder has no expiry
  bool is_full;
};
struct ForgottenReply {};
struct ProbeReply {};
// An Attempt is the final answer to a claim whose lock is paused, or whose work is done.
using AcquireReply = std::variant<HoldReply, BusyReply, ForgottenReply, ProbeReply, Attempt>;
// Errors: also config, if the claim does not fit the holders.
Result<AcquireReply> parse_acquire_reply(const Reply& reply, const Claim& claim, Instant sent_at);

struct RenewReply {
  Renewal renewal;
  std::string end_to_shorten = {};  // if not empty, a second call with this argument shortens the lease
};
// Also for hold_on.lua. `id` is that of the hold.
Result<RenewReply> parse_renew_reply(const Reply& reply, std::string_view key, std::string_view id,
                                     Instant sent_at);

struct ReleaseReply {
  ReleaseResult result;  // means nothing if `is_asked`
  bool is_asked = false, is_unlogged = false;
  std::string untidy = {};  // for JobRecords::tidy()
};
ReleaseReply parse_release_reply(const Reply& reply);

Result<Eviction> parse_eviction_reply(const Reply& reply);  // of ask.lua and remove.lua
bool is_settled(const Reply& reply);                        // by settle.lua
std::string_view untidy_after_notes(const Reply& reply);    // for JobRecords::tidy(); a view of `reply`

Unexpected<Error> unknown_reply();  // ErrorKind::protocol

}  // namespace klock::redis
