// SPDX-License-Identifier: MIT
// The parsed command line, with one struct for each subcommand. `flags` holds the values given as options, by
// long name; each command resolves them with load_settings().
#pragma once

#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "output/shell_quote.hpp"
#include "output/watch/watch_controls.hpp"

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// The lock that `run` or `acquire` is to take.
struct LockRequest {
  RawValues flags;
  std::string name;
  std::optional<std::string> key;  // --key
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;                // the number of slots, with Mode::slots
  std::vector<std::string> items = {};  // --one-of: the lock is any one of NAME:ITEM
};

struct RunRequest : LockRequest {
  std::vector<std::string> also;             // names of the other locks
  std::optional<std::string> once;           // --once: the key of the work that is to be done only once
  std::optional<std::string> unless;         // --unless: a shell command; exit 0 means "skip the command"
  std::vector<std::string> command;          // argv of the command; empty with -c
  std::optional<std::string> shell_command;  // -c: a command line for the shell, in place of `command`
  bool latest = false;                       // --latest or --replace
  bool replace = false;
  std::optional<Duration> expect = {};     // see JobRef
  std::optional<std::string> job = {};     // --job, checked and in its normal spelling
  std::optional<std::string> output = {};  // --output
  bool ignore_pause = false;
  bool dry_run = false;
  bool json = false;  // for the report of --dry-run
};

// The invocations that `klock each --drain` is for. With neither member, they are the invocations of this
// host.
struct InvocationChoice {
  std::optional<std::string> host;
  std::optional<std::string> id;
};

// `klock each`. The RunRequest is the shared run of NAME, and has the items' command with its placeholders.
struct EachRequest : RunRequest {
  std::optional<std::string> once_key;  // --once: the key of the items' marks
  std::size_t parallel = 1;             // -P
  std::size_t max_args = 1;             // the most items of one command
  bool null = false;                    // -0
  bool changed = false;
  bool clear = false;  // never together with `dry_run`
  std::optional<std::size_t> max_failures = {};
  std::size_t retries = 0;
  Duration retry_delay = std::chrono::seconds(1);
  Duration delay{};
  // The character itself. Never together with `changed`, `placeholder`, or `max_args` above 1.
  std::optional<std::string> column_separator = {};
  std::optional<std::string> output_dir = {};   // never together with `output`
  std::optional<std::string> placeholder = {};  // -I
  bool has_double_dash = false;
  std::optional<InvocationChoice> drain = {};  // never together with `dry_run` or `clear`
};

// An invocation with the syntax of flock(1). `name` is its FILE or FD as typed; the command is optional.
struct FlockRequest : RunRequest {
  std::optional<int> fd;         // the descriptor to lock; nullopt: `name` is a path
  std::optional<Duration> wait;  // how long to wait for the lock; nullopt: for ever
  int busy_status = 1;
  bool unlock = false;   // -u: unlock instead of locking
  bool close = false;    // -o: the command does not inherit the locked descriptor
  bool verbose = false;  // --verbose, as flock(1) has it

  // The run of the lock that the file has in the store.
  RunRequest named(std::string lock) const {
    RunRequest run = static_cast<const RunRequest&>(*this);
    run.name = std::move(lock);
    return run;
  }

  // `flock FD` without -n or -w cannot fail under flock(1), so many scripts ignore its status.
  bool may_be_unchecked() const { return !wait && command.empty() && !shell_command; }
};

struct OnceRequest {
  RawValues flags;
  enum class What { show, clear } what = What::show;
  std::string name;
  std::string once;                // the value of --once whose mark is shown or cleared
  std::optional<std::string> key;  // --key, the key of the lock
  bool json = false;
};

struct StatusRequest {
  RawValues flags;
  std::vector<std::string> names;  // empty: every lock that `klock list` shows
  std::optional<std::string> key;  // --key; allowed only with exactly one name
  bool json = false;
};

struct ListRequest {
  RawValues flags;
  std::string pattern;
  bool json = false;
  bool names_only = false;             // one name a line, for completions
  std::optional<Duration> older_than;  // only what has been held for at least this long
};

struct LogRequest {
  RawValues flags;
  std::string pattern;                // selects the locks whose events are shown; empty: all
  std::optional<std::string> key;     // --key: selects one lock, in place of `pattern`
  std::int64_t since_ms = 0;          // --since, in milliseconds since 1970
  std::int64_t until_ms = INT64_MAX;  // --until, in the same unit; inclusive
  bool follow = false;
  bool json = false;
  bool timeline = false;
};

struct StatsRequest {
  RawValues flags;
  std::string pattern;  // selects the groups whose statistics are shown; empty: all
  bool json = false;
  bool prometheus = false;
  std::optional<Duration> expect = {};
};

struct JobsRequest {
  RawValues flags;
  enum class What { table, json, prometheus, names, check, forget } what = What::table;
  std::vector<std::string> patterns;  // empty: all jobs; for `forget`, one name
  bool failed = false;  // selects only the failed jobs; for `check`, adds them; for `forget`, keeps the job
  std::optional<std::string> user = {};  // a name or a number
};

// `klock pause`, and `klock resume` without `time`.
struct PauseRequest {
  RawValues flags;
  std::vector<std::string> names;  // or patterns; at least one
  std::optional<std::string> key;  // only with exactly one name
  Duration time{};
  std::optional<Duration> wait = {};  // -w
};

// `klock watch`: a live screen, or with `once` a single snapshot of it.
struct WatchRequest {
  RawValues flags;
  std::string pattern;
  Duration interval = std::chrono::seconds(1);  // the time between two polls of the store
  WatchSort sort = WatchSort::name;
  bool once = false;
};

struct ForceReleaseRequest {
  RawValues flags;
  std::vector<std::string> names;  // or patterns; at least one
  std::optional<std::string> key;
  std::optional<std::string> id;
  std::string reason;
  bool yes = false;
  bool now = false;
  bool stale = false;

  // One of the given options that allow neither several names nor a pattern, or nullptr.
  const char* option_for_single_name() const {
    return id ? "--id" : key ? "--key" : now ? "--now" : stale ? "--stale" : nullptr;
  }
};

// `klock acquire`, which prints shell code for the calling script to evaluate, even on failure.
struct AcquireRequest : LockRequest {
  std::optional<pid_t> pid;             // the owner of the hold; nullopt: the calling shell
  bool keeper = true;                   // false (--no-keeper): nobody renews the lease
  std::optional<Duration> maintenance;  // --for: an unrenewed lease of this length, with no process
  Shell shell = Shell::posix;
};

// `klock renew`, `check` and `release`: a request about a hold whose token the script has.
struct HoldingRequest {
  RawValues flags;
  std::string name;
  std::optional<std::string> key;
  std::optional<std::string> token;       // --token
  std::optional<std::string> token_file;  // --token-file; without it or --token, the environment is used
  Duration left{};                        // for `check`: the least time that the lease must have left
};

struct WaitRequest {
  RawValues flags;
  std::string name;
  std::optional<std::string> key;
};

struct DumpRequest {
  RawValues flags;
  std::vector<std::string> patterns;  // empty: all names. With `key`, exactly one name
  std::optional<std::string> key;
};

struct RestoreRequest {
  RawValues flags;
  std::optional<std::string> file;  // nullopt: standard input
  bool dry_run = false;
};

// `klock doctor`, which checks whether locks are safe in the store.
struct DoctorRequest {
  RawValues flags;
  bool json = false;
  bool sql = false;  // print the SQL that prepares a database, and check nothing
};

}  // namespace klock
