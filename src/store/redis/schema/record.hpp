// SPDX-License-Identifier: MIT
// The formats of what klock stores in Redis. Reading never fails: other hosts wrote the data, so malformed
// parts are left out.
#pragma once

#include "lease/claim.hpp"
#include "lease/lock_state.hpp"
#include "store/redis/schema/script_values.hpp"
#include "store/redis/wire/reply.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// The details of a holder or waiter, as JSON. `lacks_pubsub` (stored as "mute") means that this holder's
// release wakes nobody. `ttl` is the length of its lease, and is left out if 0.
std::string details_json(const LockName& lock, const ProcessInfo& who, bool lacks_pubsub = false,
                         Duration ttl = {});

struct Details {
  std::string name;  // of the lock; empty: unknown
  ProcessInfo who;
  bool lacks_pubsub = false;
  Milliseconds ttl{};  // 0: unknown
};
Details parse_details(std::string_view json);

// The wall time (ms) from the answer to TIME, or from this host's clock if the server has refused TIME.
std::int64_t milliseconds_of(const Reply& time);

// The text that is stored for a mode: "exclusive", "shared", or "slots" and their number, such as "slots3".
std::string mode_text(Mode mode, std::size_t slots);
struct ModeText {
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
};
ModeText parse_mode(std::string_view text);

std::string mark_json(const ProcessInfo& who, bool is_fixed, const MarkNote& note = {},
                      std::int64_t until_ms = 0, std::int64_t since_ms = wall_ms());
Mark parse_mark(std::string_view key, std::string_view json, std::int64_t pttl);
std::optional<Pause> parse_pause(const Reply& value);  // from the answer to GET

std::string request_json(const StopRequest& request, std::string_view id);

struct StoredRequest {
  StopRequest request;
  std::string id;  // the id of the hold that is asked to stop
};
std::optional<StoredRequest> parse_request(std::string_view json);

// An entry of the hash of holders (see holder_of() in scripts/common.lua).
struct HoldEntry {
  std::int64_t since_ms = 0;
  std::string fence;
  std::string mode;
  std::int64_t min_hold_ms = 0;
  std::string state;  // a HoldState
  std::string details;
};
// nullopt: the entry is damaged or empty.
std::optional<HoldEntry> parse_hold_entry(std::string_view entry);
std::string hold_entry_text(const HoldEntry& entry);

// An entry of the hash of waiters (see waiter_of() in scripts/common.lua).
struct WaitEntry {
  std::int64_t alive_until_ms = 0;
  std::int64_t since_ms = 0;
  bool polls = false;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  std::string_view details;  // a part of the entry, for parse_details()
};
// nullopt: the entry is damaged or empty.
std::optional<WaitEntry> parse_wait_entry(std::string_view entry);

// The holder found at the lock's key.
struct Occupant {
  Holder holder;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  std::string name;           // of the lock; empty: unknown
  bool lacks_pubsub = false;  // the holder's release wakes nobody
};

// What was read from Redis about one holder. A holder without a readable entry counts as foreign, and its id
// comes from the digest.
struct KeySnapshot {
  std::string_view key;
  std::string_view type;   // of the key
  std::string_view value;  // a klock token, or the value of a foreign string (perhaps only its start)
  std::int64_t size = -1;  // bytes of a string, or items of another type; -1: unknown
  std::string_view digest;
  std::vector<std::string_view> members = {};  // some fields of a hash, or members of a sorted set
  std::int64_t pttl = -1;                      // time left of the lease (ms); negative: no expiry is known
  std::string_view hold_entry = {};            // from the hash of holders; "": none
  std::string_view wait_entry = {};            // from the hash of waiters, for an unclaimed grant; "": none
  std::int64_t now_ms = 0;                     // by the server's clock
};
Occupant occupant(const KeySnapshot& seen);

}  // namespace klock::redis
