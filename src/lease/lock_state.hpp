// SPDX-License-Identifier: MIT
// What a store reports about a lock: its holders, its waiters and its marks.
#pragma once

#include "lease/claim.hpp"
#include "lease/lease_times.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock {

using Milliseconds = std::chrono::milliseconds;

// Somebody's request that a holder stop its work and end its hold.
struct StopRequest {
  std::string by;  // user@host
  std::string reason;
  bool released = false;  // the sender has the hold's token, so this is a normal release and not a forced one
  bool replaces = false;  // the sender is a newer run with --replace

  bool is_replacement() const { return replaces && !released; }
};

struct Holder {
  std::string id;           // see Token::id; for a foreign holder a digest of what it stored
  std::string fingerprint;  // opaque; LockStore::evict() acts only if the hold still has this value
  ProcessInfo who;
  std::int64_t since_wall_ms = 0;          // 0: unknown
  std::optional<Milliseconds> held;        // the age of the hold, by the store's clock
  std::optional<Milliseconds> expires_in;  // nullopt: no lease, or no expiry
  std::uint64_t fence = 0;                 // 0: unknown
  bool cooldown = false;                   // the work has ended, but --min-hold keeps the lock or slot
  bool foreign = false;                    // the lock belongs to another program; `what` describes it
  std::string what;                        // if foreign: "string \"abc\"", "hash with 1 field", ...
  std::string client;                      // if foreign: a guess at the programs that write such locks, or ""
  std::size_t servers = 0;                 // how many of LockState::servers have this hold
  bool shares = false;                     // holds with --shared or --slots, so others may hold too
  bool in_slot = false;                    // holds a slot (--slots); implies `shares`
  bool file_only = false;                  // has flock(2) on LockName::file, and nothing in the store
  std::optional<Milliseconds> ttl;         // the length of the renewed lease; nullopt: none, or unknown
  std::optional<StopRequest> stop;  // a pending stop request; set only by LockStore::inspect() and list()
  bool may_run_elsewhere = false;   // a run that has joined the hold may be on another host than `who`

  // Whether this is only a grant that its waiter has not taken up, or a vote in a Redlock.
  bool is_unconfirmed() const { return fence == 0 && !foreign && !cooldown; }

  // Whether this is a cooldown or a hold of `acquire --for`. A hold with neither a pid nor a program counts
  // too, because the local store does not show the program of another user's hold.
  bool has_planned_end() const {
    return cooldown || who.maintenance || (who.pid == 0 && who.program.empty());
  }

  // The time since the last renewal, if the next renewal is overdue by more than half an interval; otherwise
  // nullopt. Such a holder may be frozen, cut off or dead.
  std::optional<Milliseconds> unrenewed_for() const {
    if (!ttl || !expires_in || *ttl - *expires_in <= renewal_interval(*ttl) * 3 / 2) return std::nullopt;
    return *ttl - *expires_in;
  }
};

struct Waiter {
  ProcessInfo who;
  Mode mode = Mode::exclusive;
  std::optional<Milliseconds> waiting;
};

enum class Occupancy { free, held, cooldown };  // cooldown: nobody runs, but --min-hold keeps the name taken

constexpr const char* occupancy_name(Occupancy occupancy) {
  switch (occupancy) {
    case Occupancy::free:
      return "free";
    case Occupancy::held:
      return "held";
    case Occupancy::cooldown:
      return "cooldown";
  }
  return "";
}

// What a mark tells of its work. Any member may be empty, and a store interprets none;
// app/marks/mark_match.hpp does. All but `job` have only ASCII letters, digits, spaces and `@ . -`.
struct MarkNote {
  // For an item that is a file: its version before the command, a space, and then its size after the command,
  // or "gone", or nothing if neither is known.
  std::string file = {};
  std::string mtime = {}, digest = {};  // of the file that has that size
  bool has_grown = false;               // during the command, so the note is about the file before
  std::string job = {};                 // of --job
  std::string work = {};                // with `job`: a digest of the program's name or the string of -c
  std::string argv = {};                // likewise, but with the program's arguments

  bool operator==(const MarkNote&) const = default;
};

// Records that once-only work was completed (Once).
struct Mark {
  std::string key;
  ProcessInfo who;                         // who completed the work
  std::int64_t since_wall_ms = 0;          // 0: unknown
  std::optional<Milliseconds> expires_in;  // nullopt: unknown
  std::int64_t until_wall_ms = 0;          // 0: unknown
  bool is_fixed = false;                   // see Once::is_fixed
  MarkNote note = {};
  bool binds_all_users = false;  // of a pause in the default store: it is root's, and we are another user
};

// The parts of a Mark that are quick to read.
struct BriefMark {
  std::int64_t since_wall_ms = 0;
  MarkNote note = {};  // without `job`, `work` and `argv`
};

// A mark is extended once less than this is left, which is a day less than the default of --once-ttl. So a
// job that finds it every minute writes once a day.
inline constexpr Milliseconds k_mark_due = std::chrono::days(34);
// For a scan that meets a mark without an end.
inline constexpr Milliseconds k_life_of_endless_mark = std::chrono::days(3653);

// A pause is stored as a mark, under a key that --once refuses. While it lasts, only nested runs get the
// lock.
using Pause = Mark;
inline constexpr char k_pause_key[] = " pause";
inline constexpr char k_paused_reason[] = "it is paused";  // for the log

// A snapshot; it may be out of date when it arrives.
struct LockState {
  LockName lock;
  Occupancy occupancy = Occupancy::free;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;  // of Mode::slots: how many may hold at once; 0: unknown
  std::vector<Holder> holders;
  std::vector<Waiter> waiters;      // in order of arrival
  std::size_t servers = 0;          // how many servers vote; 0: the store does not vote
  std::size_t answered = 0;         // how many of them answered
  std::optional<Pause> pause = {};  // LockStore::list() may leave it out

  bool is_in_use() const { return occupancy != Occupancy::free || !waiters.empty(); }
};

// The waiters of `states`, each with its lock. A run that waits for several items of a pool appears once.
std::vector<std::pair<const LockState*, const Waiter*>> distinct_waiters(
    const std::vector<LockState>& states);

}  // namespace klock
