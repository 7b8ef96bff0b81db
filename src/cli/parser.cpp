// SPDX-License-Identifier: MIT
#include "cli/parser.hpp"

#include "cli/app.hpp"
#include "cli/given.hpp"
#include "cli/help.hpp"
#include "cli/requests.hpp"
#include "cli/unknown_word.hpp"
#include "cli/version.hpp"
#include "output/message.hpp"
#include "output/shell_quote.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// If klock is started with descriptor 0, 1 or 2 closed, the next file that it opens would get that number,
// and a message could be written into a lock file or a server's connection. So /dev/null takes each free
// number. It is opened in the wrong direction and closed on exec, so that using it fails as with a closed
// descriptor.
void reserve_standard_descriptors() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd)
    if (::fcntl(fd, F_GETFD) < 0) ::open("/dev/null", (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
}

using CommandLine = std::span<const std::string>;

// Guesses whether the user meant `klock acquire`. If no subcommand was recognised, any word that resembles
// "acquire" counts. After a usage error, acquire must print a failing shell command: `eval "$(klock aquire
// ...)"` would succeed if klock printed nothing.
bool means_acquire(const Syntax& syntax, CommandLine args) {
  if (!syntax.command.empty()) return syntax.command == "acquire";
  return std::any_of(args.begin(), args.end(),
                     [](const std::string& word) { return nearest_subcommand(word) == "acquire"; });
}

int usage_failure(const Error& error, const Syntax& syntax, CommandLine args) {
  const std::string command = syntax.command.empty() ? "" : " " + std::string(syntax.command);
  const std::string hint = "try 'klock" + command + " --help'";
  Messenger(0).usage(followed_by(followed_by(error.what, error.hint.text), hint));
  const int status = exit_status(error.kind);
  // The error is already reported, so a failed write is ignored.
  if (means_acquire(syntax, args)) static_cast<void>(write_stdout(shell_failure(status, guess_shell(args))));
  return status;
}

int print_help_or_version(const ParsedWords& words) {
  if (words.options.back().option->name != "help")
    return print_text("klock " + std::string(k_version) + "\n");
  return print_text(help_text(*words.syntax));
}

Result<const Syntax*> choose(CommandLine words) {
  // A crontab often names flock(1) by its path, and klock is put in front of that.
  if (words.front().ends_with("/flock")) return find_syntax("flock");
  if (const Syntax* const syntax = words.front().empty() ? nullptr : find_syntax(words.front()))
    return syntax;
  return failure(ErrorKind::usage, unknown_command(words));
}

// Runs `klock help [COMMAND]`.
int help(CommandLine words) {
  const Syntax& top_level = *find_syntax({});
  if (words.empty() || has_item("help, -h, --help, commands", words.front()))
    return print_text(help_text(top_level));
  const auto syntax = choose(words.first(1));
  return syntax ? print_text(help_text(**syntax)) : usage_failure(syntax.error(), top_level, {});
}

// The last value wins, as with any option. These options decide what runs, and under which lock.
Status check_dropped_values(const ParsedWords& words) {
  const auto drops_value = [&](const GivenOption* last) {
    return last != nullptr && std::ranges::any_of(words.options, [&](const GivenOption& given) {
             return given.option->name == last->option->name &&
                    given.option->letter == last->option->letter && given.value != last->value;
           });
  };
  for (const GivenOption* last :
       {find_given(words, "once"), find_given(words, "unless"), find_given(words, {}, 'c')})
    if (drops_value(last))
      return usage_error(last->written() +
                         " is given more than once, with different values; join them into one");
  for (const GivenOption* last : {find_given(words, "key"), find_given(words, "config")})
    if (drops_value(last) && !is_given(words, "quiet"))
      Messenger(0).tell("warning: " + last->written() +
                        " is given more than once; only its last value counts");
  return {};
}

int parse_and_run(const CommandLine args) {
  const Syntax& top_level = *find_syntax({});
  Result<ParsedWords> before = parse_words(top_level, args);
  if (!before) return usage_failure(before.error(), top_level, args);
  if (before->asks_about_klock()) return print_help_or_version(*before);
  const CommandLine words = args.subspan(before->used);
  if (words.empty())
    return usage_failure({ErrorKind::usage, "the command is missing: run, status, list, ..."}, top_level,
                         args);
  if (words.front() == "help") return help(words.subspan(1));
  const auto syntax = choose(words);
  if (!syntax) return usage_failure(syntax.error(), top_level, args);

  Result<ParsedWords> after = parse_words(**syntax, words.subspan(1));
  if (!after) return usage_failure(after.error(), **syntax, args);
  if (after->asks_about_klock()) return print_help_or_version(*after);
  // Options after the subcommand come later in the list, so they win.
  after->options.insert(after->options.begin(), before->options.begin(), before->options.end());
  if (const Status once = check_dropped_values(*after); !once)
    return usage_failure(once.error(), **syntax, args);
  const Result<int> status = (*syntax)->perform(*after);
  return status ? *status : usage_failure(status.error(), **syntax, args);
}

}  // namespace

int run_cli(int argc, char** argv) {
  reserve_standard_descriptors();
  std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  // When klock is called under the name "flock", act as `klock flock`. This serves scripts that call flock(1)
  // and cannot be edited.
  if (argc > 0 && ("/" + std::string(argv[0])).ends_with("/flock")) words.insert(words.begin(), "flock");
  return parse_and_run(words);
}

}  // namespace klock
