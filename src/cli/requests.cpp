// SPDX-License-Identifier: MIT
#include "cli/requests.hpp"

#include "cli/completion.hpp"
#include "cli/forgotten_name.hpp"
#include "cli/given.hpp"
#include "config/values/duration.hpp"
#include "config/values/moment.hpp"
#include "config/values/value_forms.hpp"
#include "output/shell_quote.hpp"
#include "util/text/number.hpp"
#include "util/text/unicode.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>
#include <cctype>

namespace klock {
namespace {

constexpr std::size_t k_most_parallel = 256;
constexpr std::size_t k_most_args = 1000;
constexpr std::size_t k_most_retries = 100;
constexpr Duration k_shortest_interval = std::chrono::milliseconds(100);

Status add_once(const ParsedWords& words, RunRequest& request) {
  request.once = value_of(words, "once");
  request.unless = value_of(words, "unless");
  if (request.once && request.mode != Mode::exclusive)
    return usage_error("--once needs an exclusive lock: with " +
                       find_given(words, request.mode == Mode::shared ? "shared" : "slots")->written() +
                       " several holders would do the work at once");
  if (request.once)
    KLOCK_CHECK(check_once_key(*request.once));
  else if (is_given(words, "once-ttl"))
    return usage_error("--once-ttl needs --once");
  if (request.unless && request.unless->find_first_not_of(" \t\n") == std::string::npos)
    return usage_error("--unless: the check is empty; is a shell variable unset?");
  return {};
}

Status add_once_key(const ParsedWords& words, EachRequest& request) {
  request.changed = is_given(words, "changed");
  request.once_key = value_of(words, "once");
  return request.once_key ? check_once_key(*request.once_key) : Status();
}

Status add_drain(const ParsedWords& words, EachRequest& request) {
  const InvocationChoice choice{value_of(words, "host"), value_of(words, "id")};
  if (!is_given(words, "drain")) {
    if (choice.host) return usage_error("--host needs --drain; for a server, use --url redis://HOST:PORT/DB");
    return choice.id ? Status(usage_error("--id needs --drain")) : Status();
  }
  if (!words.command.empty() || value_of(words, {}, 'c'))
    return usage_error("--drain runs nothing, and reads no list: klock each --drain NAME");
  if (choice.host == "" || choice.id == "")
    return usage_error(std::string(choice.host == "" ? "--host" : "--id") +
                       " is empty; is a shell variable unset?");
  KLOCK_CHECK(refuse_together(words, "drain", "conflict-exit-code",
                              "status 0 always means that the invocations have ended"));
  for (const char* other : {"dry-run", "clear"})
    KLOCK_CHECK(refuse_together(words, "drain", other, "it reads no list"));
  request.drain = choice;
  return {};
}

Status add_line_options(const ParsedWords& words, EachRequest& request) {
  request.placeholder = value_of(words, {}, 'I');
  if (request.placeholder == "") return usage_error("-I is empty");
  request.has_double_dash = words.has_double_dash;
  if (is_given(words, "nonblock") && find_given(words, "nonblock")->by_letter &&
      to_number<std::size_t>(request.name))
    return usage_error("-n takes no value, so " + request.name +
                       " would be the batch's name; write --max-args " + request.name +
                       ", and give the batch a name");
  KLOCK_TRY(most, number_in_range("--max-args", value_of(words, "max-args").value_or("1"), 1, k_most_args));
  request.max_args = most;
  return {};
}

Status add_columns(const ParsedWords& words, EachRequest& request) {
  const auto typed = value_of(words, "colsep");
  if (!typed) return {};
  const bool is_escaped = typed->size() == 2 && typed->front() == '\\' &&
                          std::ispunct(static_cast<unsigned char>(typed->back())) != 0;
  const std::string separator = *typed == "\\t" ? "\t" : typed->substr(is_escaped ? 1 : 0);
  if (separator.empty() || (separator.size() > 1 && decode_utf8(separator).length != separator.size()))
    return usage_error(
        "--colsep: '" + *typed +
        R"(' is not one character or '\t'; klock takes no regular expression, so convert the list )"
        R"(to tabs, as with awk -v OFS='\t' '{$1=$1; print}')");
  if (request.max_args > 1)
    return refuse_together(words, "colsep", "max-args", "a command has the columns of one item");
  if (request.placeholder) return usage_error("--colsep does not go with -I: write {1}, {2} and so on");
  request.column_separator = separator;
  return refuse_together(words, "colsep", "changed", "an item with columns is no file");
}

Status add_retries_and_delay(const ParsedWords& words, EachRequest& request) {
  KLOCK_TRY(most, number_in_range("--retries", value_of(words, "retries").value_or("0"), 0, k_most_retries));
  request.retries = most;
  KLOCK_TRY(retry_delay, duration_of(words, "retry-delay"));
  if (retry_delay && !is_given(words, "retries")) return usage_error("--retry-delay needs --retries");
  request.retry_delay = retry_delay.value_or(request.retry_delay);
  KLOCK_TRY(delay, duration_of(words, "delay"));
  request.delay = delay.value_or(Duration());
  return {};
}

Status add_item_options(const ParsedWords& words, EachRequest& request) {
  KLOCK_CHECK(add_line_options(words, request));
  KLOCK_CHECK(add_columns(words, request));
  KLOCK_CHECK(add_retries_and_delay(words, request));
  KLOCK_CHECK(check_not_both(words, "output", "output-dir"));
  request.output_dir = value_of(words, "output-dir");
  if (request.output_dir == "") return usage_error("--output-dir is empty");
  if (const auto most = value_of(words, "max-failures")) {
    request.max_failures = to_number<std::size_t>(*most).value_or(0);
    if (request.max_failures == 0U)
      return usage_error("--max-failures: '" + *most + "' is not a number above 0");
  }
  const GivenOption* procs = find_given(words, "max-procs");
  if (const GivenOption* const jobs = find_given(words, {}, 'j');
      jobs != nullptr && (procs == nullptr || jobs > procs))
    procs = jobs;
  if (procs == nullptr) return {};
  KLOCK_TRY(parallel, number_in_range(procs->written(), procs->value, 1, k_most_parallel));
  request.parallel = parallel;
  return {};
}

Status add_latest(const ParsedWords& words, RunRequest& request) {
  request.replace = is_given(words, "replace");
  request.latest = request.replace || is_given(words, "latest");
  const char* const option = request.replace ? "replace" : "latest";
  for (const char* mode : {"shared", "slots"})
    KLOCK_CHECK(refuse_together(words, option, mode, "it needs an exclusive lock"));
  return refuse_together(words, option, "max-waiters", "a full queue would refuse the newest run");
}

Status check_command(const std::string& subcommand, const RunRequest& request) {
  if (!request.shell_command && request.command.empty())
    return usage_error("'" + request.name +
                       "' was taken as the lock's name, and no command follows it; write 'klock " +
                       subcommand + " NAME COMMAND'");
  if (!request.shell_command || request.command.empty()) return {};
  if (subcommand == "each")
    return usage_error("-c takes the whole shell command as one word: put it in single quotes");
  std::string all = *request.shell_command;
  for (const std::string& word : request.command) all += " " + word;
  return usage_error("-c takes the whole shell command as one word: klock " + subcommand + " " +
                     request.name + " -c " + shell_quoted(all));
}

Result<WatchSort> sort_of(const ParsedWords& words) {
  const std::string text = value_of(words, "sort").value_or("name");
  if (text == "name") return WatchSort::name;
  if (text == "age") return WatchSort::age;
  if (text == "left") return WatchSort::left;
  if (text == "waiters") return WatchSort::waiters;
  return usage_error("--sort: '" + text + "' is not name, age, left or waiters");
}

// Returns the only operand, or "" if there is none. `what` names the operand in the error message.
Result<std::string> pattern_of(const ParsedWords& words, const std::string& what) {
  if (words.operands.size() > 1)
    return usage_error(std::string(words.syntax->command) + " takes one " + what +
                       "; quote it, or the shell expands it");
  return words.operands.empty() ? std::string() : words.operands.front();
}

Status refuse_key(const ParsedWords& words) {
  if (!is_given(words, "key")) return {};
  return usage_error("--key names a single lock: use 'klock status --key KEY NAME'");
}

Status add_period(const ParsedWords& words, LogRequest& request) {
  const std::int64_t now = wall_ms();
  for (const std::string name : {"since", "until"}) {
    const auto text = value_of(words, name);
    if (!text) continue;
    const bool is_ahead = name == "until" && is_given(words, "follow") && !is_given(words, "since");
    const auto moment = parse_moment(*text, now, is_ahead ? now : request.since_ms);
    if (!moment) return usage_error("--" + name + ": " + a_time().refusal(*text));
    // Catch `--since 2026-12-23 22:00` without quotes: the time of day would become the lock's NAME, and the
    // log would seem to be empty.
    if (const std::string both = *text + " " + request.pattern; parse_moment(both, now)) {
      // In `--since 2 hours` the last word may really be the name of a lock.
      const bool is_word = std::isalpha(static_cast<unsigned char>(request.pattern[0])) != 0;
      if (!is_word || request.pattern == "UTC")
        return usage_error("put date and time in quotes: --" + name + " '" + both + "'");
    }
    if (name == "since")
      request.since_ms = std::max<std::int64_t>(moment->first_ms, 0);
    else
      request.until_ms = std::max<std::int64_t>(moment->last_ms, 0);
  }
  if (!is_given(words, "since") || request.since_ms < request.until_ms) return {};
  return usage_error("--until (" + local_time(request.until_ms) + ") must be later than --since (" +
                     local_time(request.since_ms) + ")");
}

Status add_job(const ParsedWords& words, RunRequest& request) {
  request.command = words.command;
  request.shell_command = value_of(words, {}, 'c');
  request.dry_run = is_given(words, "dry-run");
  request.json = is_given(words, "json");
  KLOCK_CHECK(check_command(std::string(words.syntax->command), request));
  return add_job_options(words, request);
}

}  // namespace

Result<RunRequest> run_request(const ParsedWords& words) {
  if (words.operands.empty()) return usage_error("the lock's NAME is missing");
  KLOCK_CHECK(check_name_is_given(words));
  KLOCK_CHECK(check_nonblock(words));
  KLOCK_TRY(request, request_for_a_lock<RunRequest>(words));
  KLOCK_CHECK(add_mode(words, request));
  KLOCK_CHECK(add_items(words, request));
  KLOCK_CHECK(add_latest(words, request));
  KLOCK_CHECK(add_once(words, request));
  for (const GivenOption& given : words.options)
    if (given.option->name == "also") request.also.push_back(given.value);
  KLOCK_CHECK(add_job(words, request));
  return request;
}

Result<EachRequest> each_request(const ParsedWords& words) {
  if (words.operands.empty()) return usage_error("the batch's NAME is missing");
  if (is_given(words, "key"))
    return usage_error("--key does not apply to each: every item has a key of its own");
  KLOCK_CHECK(check_name_is_given(words));
  KLOCK_CHECK(check_nonblock(words));
  KLOCK_TRY(request, request_for_a_lock<EachRequest>(words));
  request.mode = Mode::shared;
  request.null = is_given(words, "null");
  KLOCK_CHECK(add_once_key(words, request));
  KLOCK_CHECK(add_drain(words, request));
  KLOCK_CHECK(add_item_options(words, request));
  request.dry_run = is_given(words, "dry-run");
  request.json = is_given(words, "json");
  request.clear = is_given(words, "clear") && !request.dry_run;
  const bool has_command = !words.command.empty() || value_of(words, {}, 'c');
  if (request.clear && has_command)
    return usage_error(
        "--clear runs nothing, and reads its items from standard input: klock each --clear NAME <LIST");
  if (has_command || !(request.dry_run || request.clear || request.drain))
    KLOCK_CHECK(add_job(words, request));
  return request;
}

Result<OnceRequest> once_request(const ParsedWords& words) {
  const std::string what = words.operands.empty() ? std::string() : words.operands.front();
  if ((what != "show" && what != "clear") || words.operands.size() != 3)
    return usage_error(
        "once takes 'show' or 'clear', then NAME and KEY; to run a command only once: klock run --once KEY "
        "NAME COMMAND");
  OnceRequest request;
  request.flags = flags_of(words);
  request.what = what == "show" ? OnceRequest::What::show : OnceRequest::What::clear;
  request.name = words.operands[1];
  request.once = words.operands[2];
  KLOCK_CHECK(check_once_key(request.once));
  KLOCK_TRY(key, key_of(words));
  request.key = std::move(key);
  request.json = is_given(words, "json");
  return request;
}

Result<StatusRequest> status_request(const ParsedWords& words) {
  KLOCK_TRY(key, key_of(words));
  if (key && words.operands.size() != 1) return usage_error("--key needs exactly one NAME");
  return StatusRequest{flags_of(words), words.operands, std::move(key), is_given(words, "json")};
}

Result<ListRequest> list_request(const ParsedWords& words) {
  KLOCK_CHECK(refuse_key(words));
  KLOCK_TRY(pattern, pattern_of(words, "PATTERN"));
  KLOCK_CHECK(check_not_both(words, "json", "names"));
  KLOCK_TRY(older_than, duration_of(words, "older-than"));
  return ListRequest{flags_of(words), std::move(pattern), is_given(words, "json"), is_given(words, "names"),
                     older_than};
}

Result<WatchRequest> watch_request(const ParsedWords& words) {
  KLOCK_CHECK(refuse_key(words));
  if (is_given(words, "json")) return usage_error("watch has no JSON output: use 'klock list --json'");
  KLOCK_TRY(pattern, pattern_of(words, "PATTERN"));
  WatchRequest request;
  request.flags = flags_of(words);
  request.pattern = std::move(pattern);
  KLOCK_TRY(interval, duration_of(words, "interval"));
  request.interval = interval.value_or(request.interval);
  if (request.interval < k_shortest_interval)
    return usage_error("--interval: must be at least " + format_duration(k_shortest_interval));
  KLOCK_TRY(sort, sort_of(words));
  request.sort = sort;
  request.once = is_given(words, "once");
  return request;
}

Result<ForceReleaseRequest> force_release_request(const ParsedWords& words) {
  if (words.operands.empty()) return usage_error("the NAME or PATTERN is missing");
  KLOCK_TRY(key, key_of(words));
  ForceReleaseRequest request;
  request.flags = flags_of(words);
  request.names = words.operands;
  request.key = std::move(key);
  request.id = value_of(words, "id");
  request.reason = value_of(words, "reason").value_or("");
  request.yes = is_given(words, "yes");
  request.now = is_given(words, "now");
  request.stale = is_given(words, "stale");
  if (request.id && request.id->empty()) return usage_error("--id is empty");
  if (const char* const option = request.option_for_single_name();
      option != nullptr && request.names.size() > 1)
    return usage_error(std::string(option) + " needs exactly one NAME");
  return request;
}

Result<LogRequest> log_request(const ParsedWords& words) {
  KLOCK_TRY(pattern, pattern_of(words, "NAME or pattern"));
  KLOCK_TRY(key, key_of(words));
  if (key && !words.operands.empty()) return usage_error("--key and a NAME contradict each other");
  LogRequest request;
  request.flags = flags_of(words);
  request.pattern = std::move(pattern);
  request.key = std::move(key);
  KLOCK_CHECK(add_period(words, request));
  request.follow = is_given(words, "follow");
  request.json = is_given(words, "json");
  request.timeline = is_given(words, "timeline");
  if (request.timeline && (request.follow || request.json))
    return usage_error("--timeline cannot be used with --follow or --json");
  return request;
}

Result<JobsRequest> jobs_request(const ParsedWords& words) {
  using What = JobsRequest::What;
  if (is_given(words, "key")) return usage_error("--key does not apply to jobs");
  JobsRequest request{flags_of(words), What::table, words.operands, is_given(words, "failed"),
                      value_of(words, "user")};
  const char* chosen = nullptr;
  for (const auto& [option, what] : {std::pair("json", What::json),
                                     {"prometheus", What::prometheus},
                                     {"names", What::names},
                                     {"check", What::check},
                                     {"forget", What::forget}}) {
    if (!is_given(words, option)) continue;
    if (chosen != nullptr) KLOCK_CHECK(check_not_both(words, chosen, option));
    chosen = option;
    request.what = what;
  }
  if (request.what == What::forget && request.patterns.size() != 1)
    return usage_error("--forget takes exactly one NAME");
  if (std::ranges::count(request.patterns, "") > 0) return usage_error("a name or pattern is empty");
  return request;
}

Result<PauseRequest> resume_request(const ParsedWords& words) {
  if (words.operands.empty()) return usage_error("the NAME or PATTERN is missing");
  KLOCK_TRY(key, key_of(words));
  if (key && words.operands.size() != 1) return usage_error("--key needs exactly one NAME");
  return PauseRequest{flags_of(words), words.operands, std::move(key)};
}

Result<PauseRequest> pause_request(const ParsedWords& words) {
  KLOCK_TRY(request, resume_request(words));
  KLOCK_TRY(wait, duration_of(words, "wait"));
  request.wait = wait;
  KLOCK_TRY(time, duration_of(words, "for"));
  request.time = time.value_or(Duration::zero());
  if (request.time <= Duration::zero()) return usage_error("pause needs a time above 0, as in --for 12h");
  return request;
}

Result<DumpRequest> dump_request(const ParsedWords& words) {
  KLOCK_TRY(key, key_of(words));
  if (key && words.operands.size() != 1) return usage_error("--key needs exactly one NAME");
  if (std::ranges::count(words.operands, "") > 0) return usage_error("a name or pattern is empty");
  return DumpRequest{flags_of(words), words.operands, std::move(key)};
}

Result<RestoreRequest> restore_request(const ParsedWords& words) {
  if (words.operands.size() > 1)
    return usage_error("restore takes one FILE; for several: cat FILE... | klock restore");
  if (std::ranges::count(words.operands, "") > 0) return usage_error("the name of the file is empty");
  std::optional<std::string> file;
  if (!words.operands.empty() && words.operands.front() != "-") file = words.operands.front();
  for (const std::string option : {"key", "json"})
    if (is_given(words, option)) return usage_error("--" + option + " does not apply to restore");
  return RestoreRequest{flags_of(words), std::move(file), is_given(words, "dry-run")};
}

Result<StatsRequest> stats_request(const ParsedWords& words) {
  if (is_given(words, "key")) return usage_error("--key does not apply to stats");
  KLOCK_TRY(pattern, pattern_of(words, "GROUP or pattern"));
  KLOCK_CHECK(check_not_both(words, "json", "prometheus"));
  KLOCK_CHECK(check_not_both(words, "expect", "json"));
  KLOCK_CHECK(check_not_both(words, "expect", "prometheus"));
  KLOCK_TRY(expect, duration_of(words, "expect"));
  if (expect && pattern.empty() && !words.operands.empty())
    return usage_error("the group is empty (an unset variable?); to check all groups, leave it out");
  return StatsRequest{flags_of(words), std::move(pattern), is_given(words, "json"),
                      is_given(words, "prometheus"), expect};
}

Result<DoctorRequest> doctor_request(const ParsedWords& words) {
  if (is_given(words, "key")) return usage_error("--key does not apply to doctor");
  if (!words.operands.empty())
    return usage_error("doctor takes no arguments, but got '" + redact_url(words.operands[0]) +
                       "'; name the store with --url or KLOCK_URL");
  return DoctorRequest{flags_of(words), is_given(words, "json"), is_given(words, "sql")};
}

Result<std::string> completion_request(const ParsedWords& words) {
  if (words.operands.size() != 1) return usage_error("completion takes one shell: bash, zsh or fish");
  return completion_text(words.operands.front());
}

}  // namespace klock
