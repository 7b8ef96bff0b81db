// SPDX-License-Identifier: MIT
#include "cli/parser.hpp"

#include "cli/app.hpp"
#include "cli/requests.hpp"
#include "cli/unknown_command.hpp"
#include "cli/unknown_option.hpp"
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

// A program that is started with descriptor 0, 1 or 2 closed would get it for its next file, and a message
// would be written into a lock file or a server's connection. The placeholders are closed on exec; using
// one is an error, as it is with a closed descriptor.
void reserve_standard_descriptors() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd)
    if (::fcntl(fd, F_GETFD) < 0) ::open("/dev/null", (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
}

using CommandLine = std::span<const std::string>;

// Also true for a misspelling: `eval "$(klock aquire ...)"` would succeed if we printed nothing.
bool means_acquire(const Syntax& syntax, CommandLine line) {
  if (!syntax.command.empty()) return syntax.command == "acquire";
  return std::any_of(line.begin(), line.end(),
                     [](const std::string& word) { return nearest_subcommand(word) == "acquire"; });
}

int usage_failure(const Error& error, const Syntax& syntax, CommandLine line) {
  const std::string command = syntax.command.empty() ? "" : " " + std::string(syntax.command);
  const std::string hint = "try 'klock" + command + " --help'";
  Messenger(0).usage(followed_by(followed_by(error.what, error.hint), hint));
  const int status = exit_status(error.kind);
  // The error is already reported, so a failed write is ignored.
  if (means_acquire(syntax, line)) static_cast<void>(write_stdout(shell_failure(status, guess_shell(line))));
  return status;
}

int tell_about_klock(const ParsedWords& words) {
  if (words.options.back().option->name != "help")
    return print_text("klock " + std::string(k_version) + "\n");
  return print_text(help_text(*words.syntax));
}

Result<const Syntax*> choose(CommandLine words) {
  if (const Syntax* const syntax = words.front().empty() ? nullptr : find_syntax(words.front()))
    return syntax;
  return failure(ErrorKind::usage, unknown_command(words));
}

// `klock help [COMMAND]`
int help(CommandLine words) {
  const Syntax& main = *find_syntax({});
  if (words.empty() || has_item("help, -h, --help, commands", words.front()))
    return print_text(help_text(main));
  const auto syntax = choose(words.first(1));
  return syntax ? print_text(help_text(**syntax)) : usage_failure(syntax.error(), main, {});
}

int parse_and_run(const CommandLine line) {
  const Syntax& main = *find_syntax({});
  Result<ParsedWords> before = parse_words(main, line);
  if (!before) return usage_failure(before.error(), main, line);
  if (before->asks_about_klock()) return tell_about_klock(*before);
  const CommandLine words = line.subspan(before->used);
  if (words.empty())
    return usage_failure({ErrorKind::usage, "the command is missing: run, status, list, ..."}, main, line);
  if (words.front() == "help") return help(words.subspan(1));
  const auto syntax = choose(words);
  if (!syntax) return usage_failure(syntax.error(), main, line);

  Result<ParsedWords> after = parse_words(**syntax, words.subspan(1));
  if (!after) return usage_failure(after.error(), **syntax, line);
  if (after->asks_about_klock()) return tell_about_klock(*after);
  // Options after the subcommand come later in the list, so they win.
  after->options.insert(after->options.begin(), before->options.begin(), before->options.end());
  const Result<int> status = (*syntax)->perform(*after);
  return status ? *status : usage_failure(status.error(), **syntax, line);
}

}  // namespace

int run_cli(int argc, char** argv) {
  reserve_standard_descriptors();
  std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  // Scripts that cannot be edited call flock(1) by its name.
  if (argc > 0 && ("/" + std::string(argv[0])).ends_with("/flock")) words.insert(words.begin(), "flock");
  return parse_and_run(words);
}

}  // namespace klock
