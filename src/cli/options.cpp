// SPDX-License-Identifier: MIT
#include "cli/options.hpp"

#include "config/setting_table.hpp"
#include "config/values/value_forms.hpp"

#include <map>
#include <utility>

namespace klock {
namespace {

// Options that are not settings. They exist only on the command line, and cli/requests.hpp reads them.
// clang-format off
constexpr Option k_options[] = {
    {.name = "exclusive", .letter = 'x', .one_of = "mode",
     .uses = {{"run, acquire, flock", Heading::lock, 1, "one holder at a time (the default)"}}},
    {.name = "shared", .letter = 's', .one_of = "mode",
     .uses = {{"run, acquire, flock", Heading::lock, 2, "share the lock with other runs that have -s"}}},
    {.name = "slots", .value = a_number(), .one_of = "mode",
     .uses = {{"run, acquire", Heading::lock, 3, "allow up to N holders at once",
               "allow up to this many holders at once"}}},
    // `klock acquire` has no --also, because a shell has a separate keeper for each lock.
    {.name = "also", .value = a_lock(), .trait = Trait::repeats,
     .uses = {{"run", Heading::lock, 4, "hold this lock too (may be repeated)"}}},
    {.name = "one-of", .value = a_text("LIST", "items"),
     .uses = {{"run, acquire", Heading::lock, 5, "take any free lock NAME:ITEM, with ITEM from a LIST such as a,b,c or 0-3",
               "take any one of these items"}}},
    {.name = "latest", .one_of = "newest",
     .uses = {{"run", Heading::waiting, 6, "wait, but skip the command if a newer run with this option arrives meanwhile"}}},
    {.name = "replace", .one_of = "newest",
     .uses = {{"run", Heading::waiting, 7, "like --latest, but also stop a running command that was started with --replace"}}},
    {.name = "ignore-pause",
     .uses = {{"run, each, flock", Heading::waiting, 8, "start although the job is paused; the pause stays for all other starts"}}},
    {.name = "once", .value = a_text("KEY", "key"),
     .uses = {{"run", Heading::once, 1, "skip the command if it has already succeeded with this KEY, such as a date",
               "skip if this key is marked done"},
              {"each", Heading::once, 1, "do each item once for each KEY, such as a date",
               "do each item once for this key"}}},
    {.name = "unless", .value = a_shell_command("'CHECK'"),
     .uses = {{"run", Heading::once, 3, "run the shell command CHECK under the lock, and skip the command if CHECK exits with 0",
               "skip if this shell command exits 0 under the lock"}}},
    {.letter = 'c', .value = a_shell_command("STRING"), .trait = Trait::is_the_command,
     .uses = {{"run, each", Heading::command, 1, "run STRING with $SHELL -c, else /bin/sh -c",
               "run this with the shell"}}},
    {.name = "dry-run",
     .uses = {{"run, flock", Heading::command, 9, "only show what would happen"},
              {"each", Heading::items, 5, "only show which items are done, running or pending"},
              {"restore", Heading::general, 0, "only count what would be added"}}},
    {.name = "max-procs", .letter = 'P', .value = a_number(),
     .uses = {{"each", Heading::items, 1, "run up to N items at once (default 1)",
               "run up to this many items at once"}}},
    {.letter = 'j', .value = a_number(), .uses = {{"each", Heading::items, 1, "the same as -P"}}},
    {.name = "max-args", .value = a_number(),
     .uses = {{"each", Heading::items, 1, "give each command up to N items; also -nN in one word",
               "give each command up to this many items"}}},
    {.letter = 'I', .value = a_text("STR", "text"),
     .uses = {{"each", Heading::items, 2, "replace STR by the item, and leave all braces alone",
               "replace this text by the item"}}},
    {.name = "colsep", .value = a_text("SEP", "separator"),
     .uses = {{"each", Heading::items, 2, "split each item at the character SEP, such as , or '\\t', into {1}, {2} and so on",
               "split each item into columns at this character"}}},
    {.name = "no-run-if-empty", .letter = 'r',
     .uses = {{"each", Heading::items, 2, "accepted as by xargs; an empty list never runs the command"}}},
    {.name = "null", .letter = '0',
     .uses = {{"each", Heading::items, 2, "items end with NUL, as from find -print0"}}},
    {.name = "changed",
     .uses = {{"each", Heading::items, 3, "the items are files; do a file again when its size or modification time has changed"}}},
    {.name = "retries", .value = a_number(),
     .uses = {{"each", Heading::items, 4, "start a failed command again, up to N more times",
               "start a failed command again, up to this many times"}}},
    {.name = "retry-delay", .value = a_duration(),
     .uses = {{"each", Heading::items, 4, "the wait before the first retry, which then doubles (default 1s)",
               "wait this long before the first retry"}}},
    {.name = "delay", .value = a_duration(),
     .uses = {{"each", Heading::items, 4, "leave at least D between two starts of a command",
               "leave at least this time between two starts"}}},
    {.name = "max-failures", .value = a_number(),
     .uses = {{"each", Heading::items, 4, "start no further item once N have failed",
               "start no further item once this many have failed"}}},
    {.name = "clear",
     .uses = {{"each", Heading::items, 6, "run nothing, and remove the items' marks, so that the items are done again"}}},
    {.name = "drain",
     .uses = {{"each", Heading::items, 7, "let this host's invocations finish their running items and start no others, and wait for their end",
               "end this host's invocations after their running items"}}},
    {.name = "host", .value = a_text("HOST", "host"),
     .uses = {{"each", Heading::items, 8, "with --drain: the invocations on HOST, as klock status names it",
               "drain the invocations on this host"}}},

    // The options of flock(1). Here -n, -w and -E are not settings, because a configuration file must not
    // change what a flock invocation means.
    {.letter = 'e', .one_of = "mode", .uses = {{"flock", Heading::lock, 1, "the same as -x"}}},
    {.name = "unlock", .letter = 'u', .one_of = "mode",
     .uses = {{"flock", Heading::lock, 3, "unlock the descriptor"}}},
    {.name = "fd", .value = a_text("FD", "descriptor"),
     .uses = {{"flock", Heading::lock, 4, "lock this descriptor instead of a file"}}},
    {.name = "nonblocking", .letter = 'n',
     .uses = {{"flock", Heading::waiting, 1, "do not wait if the lock is busy"}}},
    {.name = "nb", .uses = {{"flock", Heading::waiting, 2, "the same as -n"}}},
    {.name = "timeout", .letter = 'w', .value = a_text("SECONDS", "seconds"),
     .uses = {{"flock", Heading::waiting, 3, "wait at most this long"}}},
    {.name = "wait", .value = a_text("SECONDS", "seconds"),
     .uses = {{"flock", Heading::waiting, 4, "the same as -w"}}},
    {.name = "conflict-exit-code", .letter = 'E', .value = an_exit_status(),
     .uses = {{"flock", Heading::waiting, 5, "exit status when busy, 0-255 (default 1)"}}},
    {.name = "command", .letter = 'c', .value = a_shell_command("STRING"), .trait = Trait::is_the_command,
     .uses = {{"flock", Heading::command, 1, "run a shell command; this option follows FILE"}}},
    {.name = "close", .letter = 'o',
     .uses = {{"flock", Heading::command, 2, "do not pass the locked file to the command"}}},
    {.name = "no-fork", .letter = 'F', .uses = {{"flock", Heading::command, 3, "accepted and ignored"}}},
    {.letter = 'V', .trait = Trait::ends_line, .uses = {{"flock", Heading::general, 6, "show the version"}}},

    {.name = "pid", .value = {.name = "P", .noun = "process", .offer = Offer::processes},
     .uses = {{"acquire", Heading::lease, 4, "hold the lock until process P ends, not until the calling shell ends",
               "hold the lock until this process ends"}}},
    {.name = "no-keeper",
     .uses = {{"acquire", Heading::lease, 5, "start no background process; the lock ends after its lease, unless klock renew extends it"}}},
    {.name = "for", .value = a_duration(),
     .uses = {{"acquire", Heading::lease, 6, "hold the lock for D, even after the shell ends",
               "hold the lock for this long"},
              {"pause", Heading::lock, 1, "pause the job for D", "pause the job for this long"}}},
    {.name = "shell", .value = a_choice("sh, fish", {}, "shell"),
     .uses = {{"acquire", Heading::output, 3, "print code for this shell (default sh, which also suits bash, zsh and ksh)"}}},

    {.name = "left", .value = a_duration(),
     .uses = {{"check", Heading::lease, 1, "also fail if less than D of the lease is left",
               "the lease must last this much longer"}}},
    {.name = "token", .value = a_text("TOKEN", "token"), .one_of = "token",
     .uses = {{"renew, check, release", Heading::hold, 1, "the hold's token (default: KLOCK_TOKEN)"}}},
    {.name = "token-file", .value = a_file(), .one_of = "token",
     .uses = {{"renew, check, release", Heading::hold, 2, "read the token from the first line of FILE",
               "read the token from this file"}}},

    {.name = "older-than", .value = a_duration(),
     .uses = {{"list", Heading::listing, 1, "only locks held for at least D",
               "only locks held for at least this long"}}},
    {.name = "names",
     .uses = {{"list, jobs", Heading::listing, 2, "only the names, one per line"}}},

    {.name = "interval", .value = a_duration(),
     .uses = {{"watch", Heading::output, 1, "refresh every D (default 1s, at least 100ms)",
               "refresh this often"}}},
    {.name = "once",
     .uses = {{"watch", Heading::output, 2, "print the locks once, as plain text"}}},
    {.name = "sort", .value = a_choice("name, age, left, waiters", "BY", "order"),
     .uses = {{"watch", Heading::output, 3, "sort by name (default), age, left or waiters"}}},

    {.name = "id", .value = a_text("ID", "id"),
     .uses = {{"force-release", Heading::removing, 1, "end only the hold with this id, which klock status shows"},
              {"each", Heading::items, 9, "with --drain: only the invocation with this id, which klock status shows"}}},
    {.name = "reason", .value = a_text("TEXT", "text"),
     .uses = {{"force-release", Heading::removing, 2, "the reason, shown to the holder"}}},
    {.name = "yes", .letter = 'y',
     .uses = {{"force-release", Heading::removing, 3, "do not ask for confirmation"}}},
    {.name = "now", .one_of = "removal",
     .uses = {{"force-release", Heading::removing, 4, "free the lock without waiting for the holder, whose command may then overlap with the next"}}},
    {.name = "stale", .one_of = "removal",
     .uses = {{"force-release", Heading::removing, 5, "free the lock only if its holder ran on this host, and is dead"}}},

    {.name = "since", .value = a_time(),
     .uses = {{"log", Heading::output, 1, "only events from this time on"}}},
    {.name = "until", .value = a_time(),
     .uses = {{"log", Heading::output, 1, "only events up to this time"}}},
    {.name = "follow", .letter = 'f',
     .uses = {{"log", Heading::output, 2, "keep printing new events"}}},
    {.name = "timeline",
     .uses = {{"log", Heading::output, 3, "draw a chart of who held and who waited when"}}},

    {.name = "prometheus", .one_of = "format",
     .uses = {{"stats, jobs", Heading::output, 1, "print metrics in the text format of Prometheus"}}},
    {.name = "expect", .value = a_duration(), .one_of = "format",
     .uses = {{"stats", Heading::output, 2, "report groups without a success in the last D",
               "report groups without a success in this time"},
              {"run, each, flock", Heading::reporting, 5, "klock jobs reports the job as late after D without a success",
               "the job is late after this long without a success"}}},
    {.name = "job", .value = a_text("NAME", "job"),
     .uses = {{"run, flock", Heading::reporting, 4, "the name for klock jobs and klock pause, if several jobs share the lock"}}},
    {.name = "output", .value = a_file(), .one_of = "output",
     .uses = {{"run, flock", Heading::reporting, 6, "append the command's output to FILE; after a failure, klock jobs --failed shows its end or its path",
               "append the command's output to this file"},
              {"each", Heading::reporting, 6, "append the commands' output to FILE",
               "append the commands' output to this file"}}},
    {.name = "output-dir", .value = a_file("DIR"), .one_of = "output",
     .uses = {{"each", Heading::reporting, 7, "append each item's output to a file of its own in DIR; after a failure, klock status shows its end or its path",
               "append each item's output to a file in this directory"}}},
    {.name = "failed",
     .uses = {{"jobs", Heading::listing, 1, "only the jobs that have failed, with their output or failed items"}}},
    {.name = "user", .value = a_text("USER", "user"),
     .uses = {{"jobs", Heading::listing, 2, "as root, in the default store: only the jobs of this user"}}},
    {.name = "wait", .letter = 'w', .value = a_duration(),
     .uses = {{"pause", Heading::waiting, 1, "then wait at most D for running jobs to end",
               "then wait this long for running jobs to end"}}},
    {.name = "check", .one_of = "format",
     .uses = {{"jobs", Heading::output, 2, "print only late or missing jobs, and exit with 1 if there are any; with --failed, failed jobs too"}}},
    {.name = "forget", .one_of = "format",
     .uses = {{"jobs", Heading::removing, 1, "remove the record of the named job; with --failed, only dismiss its failures"}}},
    {.name = "sql", .one_of = "format",
     .uses = {{"doctor", Heading::output, 1, "print the SQL that prepares a PostgreSQL database"}}},

    {.name = "key", .value = a_text("KEY", "key"),
     .offered_in = "run, acquire, renew, check, release, wait, status, force-release, log, once, pause, resume, dump",
     .uses = {{k_with_a_store, Heading::store, 3, "the lock's key in the store, in place of the prefix and NAME",
               "use exactly this key in the store"}}},
    {.name = "json", .one_of = "format", .offered_in = "status, list, log, stats, jobs, once, doctor",
     .uses = {{"run, flock", Heading::general, 3, "print JSON, with --dry-run"},
              {"each", Heading::general, 3, "print JSON, with --dry-run or --clear"},
              {k_everywhere, Heading::general, 3, "print JSON (status, list, jobs, log and others)",
               "print JSON"}}},
    {.name = "help", .letter = 'h', .trait = Trait::ends_line,
     .uses = {{k_everywhere, Heading::general, 4, "show this help", "print a summary of the options"}}},
    {.name = "version", .trait = Trait::ends_line,
     .uses = {{k_everywhere, Heading::general, 5, "show the version"}}}};
// clang-format on

}  // namespace

std::vector<const Option*> all_options() {
  std::vector<const Option*> options(setting_options().begin(), setting_options().end());
  for (const Option& option : k_options) options.push_back(&option);
  return options;
}

const OptionUse* use_in(const Syntax& syntax, const Option& option) {
  for (const OptionUse& use : option.uses)
    if (use.subcommands == k_everywhere || (use.subcommands == k_with_a_store && syntax.has_store) ||
        has_item(use.subcommands, syntax.command))
      return &use;
  return nullptr;
}

std::vector<const Option*> options_of(const Syntax& syntax) {
  std::multimap<std::pair<Heading, int>, const Option*> by_place;
  for (const Option* option : all_options())
    if (const OptionUse* const use = use_in(syntax, *option))
      by_place.insert({{use->heading, use->place}, option});
  std::vector<const Option*> options;
  for (const auto& [place, option] : by_place) options.push_back(option);
  return options;
}

std::string_view title_of(Heading heading) {
  switch (heading) {
    case Heading::lock:
      return "Lock";
    case Heading::items:
      return "Items";
    case Heading::waiting:
      return "Waiting";
    case Heading::once:
      return "Once-only work";
    case Heading::lease:
      return "Lease";
    case Heading::hold:
      return "Hold";
    case Heading::command:
      return "Command";
    case Heading::reporting:
      return "Reporting";
    case Heading::output:
      return "Output";
    case Heading::listing:
      return "Listing";
    case Heading::removing:
      return "Removing";
    case Heading::safety:
      return "Outages of the store";
    case Heading::store:
      return "Store";
    case Heading::general:
      break;
  }
  return "General";
}

}  // namespace klock
