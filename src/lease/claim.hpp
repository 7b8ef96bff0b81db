// SPDX-License-Identifier: MIT
// The claim: what a run asks of a store (which lock, in which mode, for how long), and who asks.
#pragma once

#include "lease/name.hpp"
#include "util/clock.hpp"

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// exclusive: one holder. shared: any number of holders, also beside slot holders. slots: like shared, but
// with at most Claim::slots slot holders at once.
enum class Mode { exclusive, shared, slots };
std::string_view mode_name(Mode mode);

// Describes a holder or waiter for display. Another host may have written any of it: it is untrusted, and
// output/ escapes it before it reaches a terminal.
struct ProcessInfo {
  std::string user;
  std::string host;
  pid_t pid = 0;             // 0: unknown, or a hold that no process keeps (Claim::detached)
  std::string program;       // the command's name, without its arguments
  std::string message;       // the text of the option -m
  std::string origin;        // boot id and pid namespace; `pid` is meaningful only within the same origin
  std::string command = {};  // the whole command line, only with --record-command full
  // `group` and `has_result` let another process count this hold or waiter in the statistics.
  std::string group = {};  // see group_of(); empty: unknown
  // True for a run, which the statistics count as succeeded or failed. It counts as failed if another process
  // ends its hold, or finds that the hold has ended.
  bool has_result = false;
  bool replaceable = false;  // the run was started with --replace, so a newer such run may stop it
  bool maintenance = false;  // the hold is of `acquire --for`; its pid is 0
  bool is_reader = false;    // the hold is shared, and is not that of an invocation of `klock each`
  bool by_pattern = false;   // only for the sender of a pause: it has selected the job by a pattern
};

// The secret that identifies a hold as ours. It is made before the first byte is sent, so that a retry after
// a lost reply recognises its own success.
struct Token {
  static constexpr std::size_t k_id_size = 12;

  std::string value;
  // The public name of the hold. It reveals 48 of the 128 bits; the rest stays secret.
  std::string id() const { return value.substr(0, k_id_size); }
};

// Work that is to be done only once (--once): it is skipped if the store has a mark for `key`.
struct Once {
  std::string key;
  Duration keep{};         // how long the mark lives
  std::string typed = {};  // `key` as the user typed it, before its spelling was normalised
  bool is_fixed = false;   // the user has chosen `keep`, so the mark is never extended
  bool replaces = false;   // a mark does not skip the work, as the holder means to remove it
};

// How the command of a run ended, for the statistics. none: no command was started, or the hold is not a
// run's.
enum class RunResult { none, succeeded, failed };
// "succeeded", "failed"; "" for none.
std::string_view result_name(RunResult result);

// The job whose record a run is to appear in; see job_record.hpp.
struct JobRef {
  std::string name;                                      // of the lock or its pool, or from --job
  std::optional<std::chrono::milliseconds> expect = {};  // --expect; nullopt leaves the stored value alone
  bool is_named = false;                                 // by --job, so the job has a pause of its own
  bool is_reader = false;      // the run does not count in a job with an expectation
  bool is_invocation = false;  // of `klock each`, so the job is a batch
  bool ends_late = false;      // the run's end is recorded only after its release; a store sets this
  // How long a release that has succeeded may then wait to record the end, even past its deadline.
  Duration time_to_record{};
};

// Whether a claim may use the connection of its store. While it does, only the store's thread may use it.
enum class ConnectionUse {
  own,
  shared_until_held,  // such claims that wait at the same time must have the same token
  always_shared       // under a KeptConnection, for HoldRequest. Nobody calls Hold::wait_for_change()
};

// One run's request for one lock. It is fixed before anything is sent.
struct Claim {
  LockName lock;
  Token token;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;  // for Mode::slots: 1 to k_most_slots
  Duration ttl{};
  // --min-hold: the lock stays taken for at least this long after it was acquired. Applies only once the
  // command has started (Hold::set_command_started()).
  Duration min_hold{};
  bool reclaim = false;  // --on-gone reclaim: restore a missing record if nobody held the lock since
  // The hold lives without a process: until its ttl is over or somebody releases it by its token.
  bool detached = false;
  bool for_script = false;                      // `klock acquire`: a release by token ends the hold at once
  bool by_token = false;                        // refers to another process's hold, by its token
  std::optional<std::size_t> max_waiters = {};  // give up if this many are waiting already
  std::size_t wait_replicas = 0;                // the lock is ours only once this many replicas have it
  std::optional<Once> once = {};
  std::vector<Token> ancestors = {};  // tokens of the outer runs: we join their holds instead of waiting
  // For Mode::shared, in a store with leases: while readers hold the lock, do not queue behind a writer.
  bool passes_queue = false;
  // For Mode::shared, in a store with leases: an exclusive hold that lasts only for one joined run, our
  // ancestor, becomes a shared hold.
  bool downgrades = false;
  // The store applies no pause to the claim, not even root's, and does not refuse it for evicting keys.
  bool ignores_pause = false;
  std::size_t earlier_locks = 0;  // how many locks of --also this process takes before this one
  std::size_t queues = 1;         // in how many queues this process waits for the first free item of --one-of
  ConnectionUse connection = ConnectionUse::own;
  // The claim is for an item of a batch. It has `once`, always shares its connection, and never enters a
  // queue. The statistics count its hold, but the log gets the start only with an end that is not
  // HoldEnd::is_quiet.
  bool is_item = false;
  ProcessInfo who;
  std::string group = {};  // for the statistics; empty: derived from the name
  std::optional<JobRef> job = {};
};

// `claim` for LockStore::attach(). Restoring a hold needs its fence, which only its taker knows.
inline Claim for_attached_hold(Claim claim) {
  claim.reclaim = false;
  return claim;
}

// The error (config) for a nested run that wants a lock in a stronger mode than the outer run holds it in.
Unexpected<Error> asks_for_more(Mode held, Mode wanted);
// The error (config) for a claim whose number of slots differs from that of the lock's holders.
Unexpected<Error> other_slots(std::size_t theirs, std::size_t ours);

inline constexpr std::size_t k_most_slots = 10'000;

}  // namespace klock
