// SPDX-License-Identifier: MIT
#include "cli/subcommands.hpp"

#include "app/nesting/inherited_store.hpp"
#include "cli/given.hpp"
#include "cli/requests.hpp"
#include "config/values/value_forms.hpp"
#include "output/message.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::string_view k_main_notes =
    R"(The store is where the locks are kept. Name it with --url, KLOCK_URL, or
url = "..." in klock.toml (in ~/.config/klock or /etc/klock):
  local:                                  this host only (the default)
  postgres://USER@HOST:5432/DATABASE      PostgreSQL
  redis://HOST:6379/0                     Redis or Valkey
  rediss://HOST:6379/0                    the same with TLS
  unix:///run/redis/redis.sock            the same over a socket
  redis-sentinel://HOST1,HOST2/MASTER     Redis with Sentinels
  redis-cluster://HOST1,HOST2             Redis Cluster
  redlock://HOST1,HOST2,HOST3             a majority of independent servers

'klock COMMAND --help' and 'man klock' have the details.
)";

constexpr std::string_view k_run_notes =
    R"(NAME is the lock's name, which you choose. The command begins after --, or else
at the next word that is not an option, and is passed on as it is.
On a server, the lock has a lease, which klock renews while the command runs.

Exit status:
  N         the command's own status; 128+S if it died of signal S
  64        wrong usage
  69        store unreachable
  70, 71    internal error, operating system error
  73        the file of --output cannot be opened
  74        the command of --once succeeded, but its mark is missing
  75        busy: not acquired in the time given (-E changes it)
  76        the holder has had the lock for longer than --overdue
  77, 78    store refused access, configuration wrong
  79        lease lost, or command stopped by force-release or --replace
  124       --max-hold reached
  126, 127  command not executable, not found
  128+S     interrupted by signal S while waiting
)";

constexpr std::string_view k_run_environment =
    R"(  KLOCK_PASSWORD_FILE, REDISCLI_AUTH, PGPASSWORD    the store's password
  KLOCK_NAME, KLOCK_TOKEN, KLOCK_FENCE, KLOCK_MODE  given to the command
  KLOCK_ITEM                                        given to it with --one-of
  KLOCK_HELD, KLOCK_PLACES                          given to it for nested runs
)";

constexpr std::string_view k_each_notes =
    R"(The items are the lines of standard input. The command gets an item in place of
{}, or else as its last argument. {.} is the item without its extension, {/}
without its directory, {/.} without both, and {//} is its directory. In the
string of -c or of sh -c, klock quotes them; -c also has the item as "$1".
With --colsep, {1} and {2}, or "$1" and "$2", are the item's columns.
An item that succeeds is marked as done. All invocations with the same NAME and
store share the work, and a later invocation does only what is left.

Exit status:
  0         every item is done, by whichever host; --drain: all have ended
  1         --clear has found no mark, or --drain no invocation
  64, 65    wrong usage, bad list
  66        --changed: no listed file exists
  69        store unreachable
  73        --output or --output-dir cannot be created
  74        an item succeeded, but its mark is missing
  75        items are left: busy, paused, drained, changed or missing (-E
            changes it); --drain: an invocation has not ended within -w
  76        the holder has had the lock for longer than --overdue
  77, 78    store refused access, configuration wrong
  79        the lease was lost, or force-release stopped the batch
  123       an item has failed
  128+S     ended by signal S
)";

constexpr std::string_view k_flock_notes =
    R"(Locks FILE as flock(1) does, and also takes a lock in the store that is named
after the file's real path. With a server, that lock holds on all hosts.
Options must come before FILE. --verbose prints what flock(1) prints.

Exit status:
  N         the command's own status; 128+S if it died of signal S
  1         busy (-E changes it)
  64        wrong usage
  65        bad descriptor
  66, 73    the file cannot be opened, cannot be created
  69        the command cannot be run, or store unreachable
  77, 78    store refused access, configuration wrong
  79        the lease was lost, or force-release stopped the command
  124       --max-hold reached
)";

constexpr std::string_view k_acquire_notes =
    R"=(Prints shell code for eval, which sets KLOCK_TOKEN and the other variables that
'klock run' gives to its command. After a failure, the code makes eval fail.
A background process keeps the lock until the script ends, or until
'klock release NAME'.

Exit status:
  0         acquired
  64        wrong usage
  69        store unreachable
  70, 71    internal error, operating system error
  75        busy: not acquired in the time given (-E changes it)
  76        the holder has had the lock for longer than --overdue
  77, 78    store refused access, configuration wrong
  128+S     interrupted by signal S while waiting
)=";

constexpr std::string_view k_holding_notes =
    R"(A token proves that you hold the lock. 'klock acquire' and 'klock run' put it
into KLOCK_TOKEN. Other users can see the value of --token. If this shell or
command holds the lock, you need not repeat the store, prefix and key.

Exit status:
  0         success
  1         the lock is not held with this token (any more)
  64        wrong usage, or no token
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_wait_notes =
    R"(wait does not take the lock, so somebody else may have it a moment later.
NAME may be a quoted shell pattern, such as 'backup:*'.

Exit status:
  0         the lock is free
  64        wrong usage
  69        store unreachable
  75        not free in the time given (-E changes it)
  77, 78    store refused access, configuration wrong
  128+S     interrupted by signal S
)";

constexpr std::string_view k_status_notes =
    R"(Without NAME, shows every lock that is in use. For the NAME of a batch, also
shows its progress, the time remaining, and its running and failed items.
NAME may be a quoted shell pattern, such as 'backup:*'.

Exit status:
  0         at least one of the locks is held
  1         none of the locks is held
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_list_notes =
    R"(PATTERN is a shell pattern such as 'backup:*'. The default is all.
--older-than leaves out holds of unknown age, such as those of other programs.

Exit status:
  0         done, also when there is nothing to show
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_watch_notes =
    R"(PATTERN is a shell pattern such as 'backup:*'. The default is all.

Keys:
  q, Esc        quit (so does Ctrl-C)
  n, a, l, w    sort by name, age, time left, number of waiters
  r             reverse the order
  /             filter by text: Enter keeps the filter, Esc clears it
  j, k, arrows, page up and down, home, end: scroll

Exit status:
  0         quit with a key, or printed once
  64        wrong usage, or no terminal and no --once
  69        store unreachable at the start
  77, 78    store refused access, configuration wrong
  128+S     ended by signal S (130: Ctrl-C)
)";

constexpr std::string_view k_dump_notes =
    R"(The output is JSON Lines, for 'klock restore'. A name includes its items.

Exit status:
  0         the dump is complete
  1         a mark is left out, as the message says
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_restore_notes =
    R"(Without FILE, the dump comes from standard input. All of it is checked before
anything is written. No mark is removed or shortened, so a restore can be
repeated, and jobs may run meanwhile.

Exit status:
  0         the store has all of the dump
  64        wrong usage, or the store cannot hold a part
  65        the dump is cut, damaged, or of a newer format
  66        FILE cannot be opened
  69        store unreachable
  75        a timed hold is left out, as its lock is busy
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_once_notes =
    R"('klock run --once KEY NAME' marks KEY as done when its command succeeds. show
prints who did the work and when. clear removes the mark, so that the next run
does the work again.

Exit status:
  0         shown, or removed
  1         there is no such mark
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_doctor_notes =
    R"(Prints a line for each check: OK, UNKNOWN (the store does not say), WARNING or
DANGER, then the finding, why it matters and what to do. Changes nothing.

Exit status:
  0         nothing to worry about
  1         warnings
  2         dangers: locks do not work, or two clients may hold the same lock
  64        wrong usage
  69        store unreachable
  77, 78    store refused the login, configuration wrong
)";

constexpr std::string_view k_log_notes =
    R"(NAME may be a shell pattern such as 'backup:*'. The default is all.
Prints a line for each event, oldest first: waiting, acquired, timed_out,
gave_up, skipped, renewed_late, reclaimed, released, forced, lost, expired,
degraded, reconnected, stop_requested, paused, resumed. 'man klock-log'
explains them. The log has a size limit, so old events are dropped.
TIME is local: 22:00 (the latest one), today, yesterday, 2026-12-23 (at 00:00),
'2026-12-23 22:00:05'; or ISO 8601; or a duration such as 1h30m (that long ago).

Exit status:
  0         done, also when there is nothing to show
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_jobs_notes =
    R"(A job is a name under which run, each or flock has run a command. A job's
state is paused, late (see run --expect), running, failed, ok or new. RECENT has
the last results, the newest on the right: + is a success, and x a failure. The
RESULT of a running batch says how many of its items are done.

In the default store, root sees the jobs of all users. With --check, a pattern
covers all users, but a name means root's own job or that of --user.

Exit status:
  0         done, also when there is nothing to show
  1         with --check: a job was reported, or a PATTERN matches no job that
            has --expect; with --forget: there is no such job
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_pause_notes =
    R"(During a pause, a new run of the job gives up as if its lock were busy. A run
that is under way goes on; force-release stops it. A NAME with *, ? or [ is a
pattern for the jobs that 'klock jobs' shows. A pattern never shortens or ends
a pause that was made by name. A pattern without a * also stands for its
literal name, so it succeeds even if it matches no job. In the default store,
root's pause binds all users. To start a paused job by hand, add --ignore-pause
to its line.

Exit status:
  0         done
  1         a pattern with a * matches no job; resume: the job was not paused
  64        wrong usage
  69        store unreachable
  75        pause -w: a job still runs; the pauses stay
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_stats_notes =
    R"(Shows how often runs succeeded and failed, how often locks were busy or lost,
and how long they were waited for and held. Locks are counted in groups: by the
part of the name before the first colon, or by --group. GROUP may be a shell
pattern. The default is all. With --expect, prints nothing if all is well.

Exit status:
  0         done, also when there is nothing to show
  1         --expect: a group has had no success, or no group matches
  64        wrong usage
  69        store unreachable
  77, 78    store refused access, configuration wrong
)";

constexpr std::string_view k_force_notes =
    R"(Shows who holds NAME, and asks you to confirm; without a terminal, use --yes.
The holder, on any host, then stops its command and releases the lock, so the
next job does not overlap. Without --id, every holder of NAME is stopped.
A NAME with * is a pattern for held locks. It leaves out holds of acquire --for,
of --min-hold, of other programs, and of this command's callers. --id, --key,
--now and --stale need a single name.

Exit status:
  0         done
  1         nobody holds any of the locks, or nothing was released
  64        wrong usage
  69        store unreachable
  75        a holder has not stopped within -w
  77, 78    store refused access, configuration wrong
)";

template <auto make_request, auto command>
Result<int> perform(const ParsedWords& words) {
  KLOCK_TRY(request, make_request(words));
  if constexpr (requires { inherit_store(request); }) inherit_store(request);
  return command(request);
}

constexpr Syntax k_main{.usage = "COMMAND ...",
                        .summary = "run commands under named locks that hold across machines",
                        .examples =
                            "  klock run nightly -- ./job.sh           wait for the lock, then run the job\n"
                            "  klock run -n -E 0 nightly -- ./job.sh   skip silently if the lock is held\n"
                            "  klock status nightly                    show who holds it and who waits\n",
                        .notes = k_main_notes,
                        .words = Words::subcommand};

constexpr SubcommandGroup k_groups[] = {
    {"Run commands under a lock", "run, each, flock"},
    {"Lock a part of a shell script", "acquire, release, check, renew, wait"},
    {"Look at locks and jobs", "status, list, watch, jobs, log, stats"},
    {"Stop, postpone or repeat a job", "force-release, pause, resume, once"},
    {"Back up or move a store", "dump, restore"},
    {"Set up", "doctor, completion"}};

constexpr Syntax k_subcommands[] = {
    {.command = "run",
     .usage = "[OPTIONS] NAME [--] COMMAND [ARG...]\n       klock run [OPTIONS] NAME -c 'SHELL COMMAND'",
     .summary = "run a command while holding a lock",
     .examples = "  klock run nightly -- ./job.sh           wait for the lock, then run the job\n"
                 "  klock run -n -E 0 nightly -- ./job.sh   skip silently if the lock is held\n"
                 "  klock run -w 10m nightly -- ./job.sh    wait at most ten minutes\n",
     .notes = k_run_notes,
     .environment = k_run_environment,
     .words = Words::name_and_command,
     .operands = {a_lock(), {.noun = "command", .offer = Offer::command}},
     .perform = perform<run_request, run>},
    {.command = "each",
     .usage = "[OPTIONS] NAME [--] COMMAND [ARG...]\n"
              "       klock each [OPTIONS] NAME -c 'SHELL COMMAND'\n"
              "       klock each [OPTIONS] --dry-run|--clear|--drain NAME",
     .summary = "do each item of a list once, on any host",
     .examples = "  find in -name '*.csv' | klock each -P 4 import -- ./load.sh {}\n"
                 "  find in -name '*.csv' | klock each --dry-run import\n"
                 "  grep ^2026-03 days | klock each --clear backfill\n"
                 "  klock each --drain import\n",
     .notes = k_each_notes,
     .words = Words::name_and_command,
     .operands = {a_lock(), {.noun = "command", .offer = Offer::command}},
     .perform = perform<each_request, each>},
    {.command = "flock",
     .usage = "[OPTIONS] FILE|DIR COMMAND [ARG...]\n"
              "       klock flock [OPTIONS] FILE|DIR -c 'SHELL COMMAND'\n"
              "       klock flock [OPTIONS] FD\n"
              "       klock flock [OPTIONS] --fd FD COMMAND [ARG...]",
     .summary = "act as flock(1), but for all hosts",
     .examples = "  klock flock -n /var/lock/job.lock ./job.sh\n"
                 "  ( klock flock -n 9 || exit 1; ./job.sh ) 9>/var/lock/job.lock\n",
     .notes = k_flock_notes,
     .words = Words::flock,
     .operands = {a_file(), {.noun = "command", .offer = Offer::command}},
     .perform = perform<flock_request, flock_command>},
    {.command = "acquire",
     .usage = "[OPTIONS] NAME",
     .summary = "take a lock until the script releases it or ends",
     .examples = "  lock=$(klock acquire nightly) && eval \"$lock\" || exit\n"
                 "  set lock (klock acquire --shell fish nightly); and eval $lock; or exit  # fish\n",
     .notes = k_acquire_notes,
     .operands = {a_lock()},
     .perform = perform<acquire_request, acquire>},
    {.command = "renew",
     .usage = "[OPTIONS] NAME",
     .summary = "extend the lease of a lock that you hold",
     .examples = "  klock renew --ttl 10m nightly           let the lease last ten minutes\n",
     .notes = k_holding_notes,
     .operands = {a_lock()},
     .perform = perform<holding_request, renew>},
    {.command = "check",
     .usage = "[OPTIONS] NAME",
     .summary = "check that you still hold a lock",
     .examples = "  klock check --left 5s nightly || exit   go on only with 5 seconds to spare\n",
     .notes = k_holding_notes,
     .operands = {a_lock()},
     .perform = perform<holding_request, check>},
    {.command = "release",
     .usage = "[OPTIONS] NAME",
     .summary = "release a lock that you hold",
     .examples = "  klock release nightly                   release the lock of this script\n",
     .notes = k_holding_notes,
     .operands = {a_lock()},
     .perform = perform<holding_request, release>},
    {.command = "wait",
     .usage = "[OPTIONS] NAME",
     .summary = "wait until a lock is free",
     .examples = "  klock wait -w 10m nightly               wait at most ten minutes\n",
     .notes = k_wait_notes,
     .operands = {a_lock()},
     .perform = perform<wait_request, wait_until_free>},
    {.command = "status",
     .usage = "[OPTIONS] [NAME...]",
     .summary = "show who holds a lock and who waits",
     .examples = "  klock status nightly                    show who holds it and who waits\n",
     .notes = k_status_notes,
     .operands = {a_lock()},
     .operand_repeats = true,
     .perform = perform<status_request, status>},
    {.command = "list",
     .usage = "[OPTIONS] [PATTERN]",
     .summary = "list the locks that are held or waited for",
     .examples = "  klock list                              all locks\n"
                 "  klock list --older-than 1h              locks held for an hour or more\n",
     .notes = k_list_notes,
     .operands = {a_lock("pattern")},
     .perform = perform<list_request, list>},
    {.command = "watch",
     .usage = "[OPTIONS] [PATTERN]",
     .summary = "show the locks on a live screen",
     .examples = "  klock watch --sort age                  all locks, by the age of the hold\n",
     .notes = k_watch_notes,
     .operands = {a_lock("pattern")},
     .perform = perform<watch_request, watch>},
    {.command = "force-release",
     .usage = "[OPTIONS] NAME...",
     .summary = "stop the holder of a lock, and free the lock",
     .examples = "  klock force-release nightly             ask, stop the job, free the lock\n"
                 "  klock force-release 'feed:*' mail       the same for several jobs\n",
     .notes = k_force_notes,
     .operands = {a_lock()},
     .operand_repeats = true,
     .perform = perform<force_release_request, force_release>},
    {.command = "log",
     .usage = "[OPTIONS] [NAME]",
     .summary = "show what happened to locks",
     .examples = "  klock log --since yesterday nightly     the recent events of one lock\n"
                 "  klock log --timeline                    a chart of all locks\n",
     .notes = k_log_notes,
     .operands = {a_lock()},
     .perform = perform<log_request, log>},
    {.command = "jobs",
     .usage = "[OPTIONS] [PATTERN...]",
     .summary = "show the last runs of every job, from all hosts",
     .examples = "  klock jobs                              which jobs ran, and which failed\n"
                 "  klock jobs --failed                     why they failed\n"
                 "  klock jobs --check --failed nightly     exit 1 if failed, late or missing\n",
     .notes = k_jobs_notes,
     .operands = {a_lock()},
     .operand_repeats = true,
     .perform = perform<jobs_request, jobs>},
    {.command = "pause",
     .usage = "[OPTIONS] --for D NAME...",
     .summary = "keep a job from starting for a while",
     .examples = "  klock pause mailing --for 12h           skip the job tonight\n"
                 "  klock pause '*' --for 2h -w 30m         pause all jobs, wait until none runs\n",
     .notes = k_pause_notes,
     .operands = {a_lock()},
     .operand_repeats = true,
     .perform = perform<pause_request, pause_job>},
    {.command = "resume",
     .usage = "[OPTIONS] NAME...",
     .summary = "end the pause of a job",
     .examples = "  klock resume mailing                    let the job start again\n"
                 "  klock resume '*'                        end the pauses that patterns made\n",
     .notes = k_pause_notes,
     .operands = {a_lock()},
     .operand_repeats = true,
     .perform = perform<resume_request, resume_job>},
    {.command = "stats",
     .usage = "[OPTIONS] [GROUP]",
     .summary = "show statistics of locks, with advice",
     .examples = "  klock stats                             all groups\n"
                 "  klock stats --expect 26h nightly        exit 1 without a success in 26 hours\n",
     .notes = k_stats_notes,
     .operands = {a_text("GROUP", "group")},
     .perform = perform<stats_request, stats>},
    {.command = "once",
     .usage = "[OPTIONS] show|clear NAME KEY",
     .summary = "show or clear the mark that run --once has set",
     .examples = "  klock once show nightly 2026-12-25      who did the work, and when\n"
                 "  klock once clear nightly 2026-12-25     let the work be done again\n",
     .notes = k_once_notes,
     .operands = {a_choice("show, clear"), a_lock(), a_text("KEY", "key")},
     .perform = perform<once_request, once>},
    {.command = "dump",
     .usage = "[OPTIONS] [PATTERN...]",
     .summary = "print the marks, pauses and jobs of the store",
     .examples = "  klock dump >klock.jsonl                 make a backup\n"
                 "  klock dump import                       only this job, with its items\n",
     .notes = k_dump_notes,
     .operands = {a_lock("pattern")},
     .operand_repeats = true,
     .perform = perform<dump_request, dump>},
    {.command = "restore",
     .usage = "[OPTIONS] [FILE]",
     .summary = "add what the store lacks from a dump",
     .examples = "  klock dump --url local: | klock restore    move this host's work to a server\n",
     .notes = k_restore_notes,
     .operands = {a_file()},
     .perform = perform<restore_request, restore>},
    {.command = "doctor",
     .usage = "[OPTIONS]",
     .summary = "check the store for unsafe settings",
     .examples = "  klock doctor                            check the configured store\n",
     .notes = k_doctor_notes,
     .perform = perform<doctor_request, doctor>},
    {.command = "completion",
     .usage = "bash|zsh|fish",
     .summary = "print a shell's completion script",
     .examples = "  source <(klock completion bash)         in ~/.bashrc\n",
     .operands = {a_choice("bash, zsh, fish", {}, "shell")},
     .has_store = false,
     .perform = perform<completion_request, print_text>}};

}  // namespace

std::span<const SubcommandGroup> subcommand_groups() {
  return k_groups;
}

std::span<const Syntax> subcommands() {
  return k_subcommands;
}

const Syntax* find_syntax(std::string_view command) {
  if (command.empty()) return &k_main;
  const auto* const found = std::find_if(std::begin(k_subcommands), std::end(k_subcommands),
                                         [=](const Syntax& syntax) { return syntax.command == command; });
  return found == std::end(k_subcommands) ? nullptr : found;
}

int print_text(const std::string& text) {
  const Status written = write_stdout(text);
  if (written) return k_exit_ok;
  Messenger(0).tell(written.error().what);
  return exit_status(written.error().kind);
}

}  // namespace klock
