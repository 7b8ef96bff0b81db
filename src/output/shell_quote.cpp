// SPDX-License-Identifier: MIT
#include "output/shell_quote.hpp"

namespace klock {

std::string shell_quoted(std::string_view text, Shell shell) {
  if (shell == Shell::posix) return single_quoted(text);
  std::string quoted = "'";
  for (const char c : text) {
    if (c == '\'' || c == '\\') quoted += '\\';  // between single quotes fish knows these two escapes
    quoted += c;
  }
  return quoted + "'";
}

std::string shell_export(std::string_view variable, std::string_view value, Shell shell) {
  std::string line = shell == Shell::fish ? "set -gx " : "export ";
  line.append(variable).append(shell == Shell::fish ? " " : "=");
  return line + shell_quoted(value, shell) + ";\n";
}

std::string shell_unset(std::string_view variable, Shell shell) {
  const std::string name(variable);
  // In fish, erasing an unset variable fails, and the `set` commands that follow keep that status. So test
  // for the variable first.
  return shell == Shell::fish ? "if set -qg " + name + "; set -eg " + name + "; end;\n"
                              : "unset " + name + ";\n";
}

std::string shell_failure(int status, Shell shell) {
  const std::string number = std::to_string(status);
  // fish has no subshells, so /bin/sh has to produce the status.
  return shell == Shell::fish ? "/bin/sh -c 'exit " + number + "';\n" : "(exit " + number + ");\n";
}

}  // namespace klock
