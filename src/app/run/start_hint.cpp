// SPDX-License-Identifier: MIT
#include "app/run/start_hint.hpp"

#include "app/items/item_line.hpp"
#include "output/shell_quote.hpp"
#include "proc/procfs.hpp"
#include "supervise/program.hpp"
#include "util/result.hpp"
#include "util/small_file.hpp"
#include "util/text/split.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace klock {
namespace {

bool is_shell_builtin(const std::string& word) {
  constexpr std::string_view k_builtins =
      " . : ! { [[ alias case cd command declare eval exec exit export for if pushd read set source time"
      " trap type ulimit umask unset until wait while ";
  return word.find(' ') == std::string::npos && k_builtins.find(" " + word + " ") != std::string_view::npos;
}

// Returns the file's type and permissions (st_mode), or 0 if stat(2) fails.
mode_t file_mode_of(const std::string& path) {
  struct stat file {};
  return stat(path.c_str(), &file) == 0 ? file.st_mode : 0;
}

std::string permission_hint(const std::string& path) {
  if (S_ISDIR(file_mode_of(path))) return "it is a directory";
  if (!S_ISREG(file_mode_of(path))) return "it is not a regular file";
  if ((file_mode_of(path) & 0111) == 0) return "make it executable: chmod +x " + shell_word(path);
  return "this user may not execute " + path + ", or its file system is mounted noexec";
}

// Returns a hint if only a shell would understand `word`, or if it ends in a carriage return; otherwise "".
std::string shell_syntax_hint(const std::string& word, Caller caller) {
  if (word.ends_with('\r')) return "the calling script has Windows line endings (CRLF): run dos2unix on it";
  std::string hint;
  if (is_shell_builtin(word))
    hint = "'" + word + "' is a shell builtin: use -c '" + word + " ...'";
  else if (word.find_first_of(" \t\n|&;<>()$`*?") != std::string::npos || word.starts_with('~'))
    hint =
        "this is one word, taken as the name of a program: for a shell command use -c " + shell_quoted(word);
  else if (word.find('=') < word.find('/') && !word.starts_with('-'))
    hint = "to set a variable, write env " + shell_word(word) + " COMMAND, or use -c";
  if (caller == Caller::run || hint.empty()) return hint;
  return k_shell_command_hint;
}

// Returns the script's #! line without the "#!", or "" if the program is not a script.
std::string interpreter_line(const std::string& word) {
  const auto found = find_program(word);
  const auto* path = std::get_if<std::string>(&found);
  const std::string start = path != nullptr ? read_small_file(*path, 256) : "";
  return start.starts_with("#!") ? start.substr(2, start.find('\n') - 2) : "";
}

// Returns the first word of interpreter_line(), or "".
std::string interpreter_of(const std::string& word) {
  const std::string line = interpreter_line(word);
  const std::size_t begin = line.find_first_not_of(" \t");
  return begin == std::string::npos ? "" : line.substr(begin, line.find_first_of(" \t", begin) - begin);
}

}  // namespace

std::string describe_failed_start(const std::string& program, int error) {
  return system_failure("cannot run " + program, error).error.what;
}

std::string missing_program_hint(const std::string& word, Caller caller) {
  if (word.empty()) return "the command is an empty word";
  if (const char* shell = std::getenv("SHELL"); shell != nullptr && word == shell)
    return "check the variable SHELL";
  if (word.find('/') != std::string::npos)
    return file_mode_of(word) != 0 ? permission_hint(word) : shell_syntax_hint(word, caller);
  if (S_ISREG(file_mode_of(word)))
    return "for the file in the current directory write " +
           (caller == Caller::each ? "./ before its name" : shell_word("./" + word)) +
           (access(word.c_str(), X_OK) == 0 ? "" : "; " + permission_hint(word));
  if (std::string hint = shell_syntax_hint(word, caller); !hint.empty()) return hint;
  if (std::getenv(("BASH_FUNC_" + word + "%%").c_str()) != nullptr)
    return "it is a function of bash: use -c '" + word + (caller == Caller::each ? " \"$@\"'" : " ...'") +
           " with SHELL=/bin/bash";
  if (word.starts_with('-'))
    return word == "--" ? "leave this -- out" : "options of klock go before the -- and the lock's name";
  const char* const path = std::getenv("PATH");
  if (path == nullptr) return "PATH is not set: use the full path";
  for (const std::string& directory : split_at(path, ':'))
    if (S_ISREG(file_mode_of(directory + "/" + word))) return permission_hint(directory + "/" + word);
  return std::string("it is not in PATH=") + path;  // cron's PATH is shorter than people expect
}

std::string mistaken_name_hint(const std::string& name) {
  const std::string taken = "'" + name + "' was taken as the lock's name";
  if (name == "flock" || name.ends_with("bin/flock"))
    return taken + "; for a line written for flock(1) use klock flock";
  if (name.find_first_not_of("0123456789") == name.npos)
    return taken + "; for several holders use --slots " + name;
  return std::holds_alternative<std::string>(find_program(name)) ? "no name given? " + taken : "";
}

std::string failed_exec_hint(const std::string& word, int error) {
  if (error != ENOENT && error != EACCES) return {};
  if (std::string hint = line_ending_hint(word); !hint.empty()) return hint;
  const std::string interpreter = interpreter_of(word);
  if (interpreter.empty()) return error == ENOENT ? "its interpreter or dynamic loader may be missing" : "";
  const bool missing = error == ENOENT && file_mode_of(interpreter) == 0;
  return "its interpreter (#!) " + interpreter + (missing ? " does not exist" : " cannot be run");
}

std::string line_ending_hint(const std::string& word) {
  if (!interpreter_line(word).ends_with('\r')) return {};
  return "the script has Windows line endings (CRLF): run dos2unix on it";
}

int interpreter_error(const std::string& word) {
  const std::string interpreter = interpreter_of(word);
  if (interpreter.empty()) return 0;
  // The kernel does not search PATH for it.
  const auto found = find_program(interpreter.starts_with('/') ? interpreter : "./" + interpreter);
  const auto* missing = std::get_if<ProgramMissing>(&found);
  return missing != nullptr ? missing->error : 0;
}

}  // namespace klock
