// SPDX-License-Identifier: MIT
#include "app/marks/emptied_output.hpp"

#include "flock/file_name.hpp"
#include "proc/procfs.hpp"
#include "util/environment.hpp"
#include "util/files/base_name.hpp"
#include "util/files/same_inode.hpp"
#include "util/text/shell_word.hpp"

#include <fcntl.h>
#include <unistd.h>

namespace klock {
namespace {

// The path of our standard output, if that is a file as `>FILE` leaves it; otherwise "", as without /proc.
std::string path_of_emptied_output() {
  struct stat output {};
  struct stat errors {};
  if (fstat(STDOUT_FILENO, &output) != 0 || !S_ISREG(output.st_mode) || output.st_size != 0 ||
      output.st_nlink == 0 || (fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND) != 0 ||
      (fstat(STDERR_FILENO, &errors) == 0 && is_same_inode(output, errors)))
    return {};
  return link_target("/proc/self/fd/1");
}

// Wrappers such as cronic collect the output in a temporary file.
bool is_log_or_temporary(const std::string& path) {
  for (const std::string& directory :
       {variable_text("TMPDIR"), std::string("/tmp"), std::string("/var/tmp"), std::string("/var/log")})
    if (!directory.empty() && path.starts_with(real_path(directory) + '/')) return true;
  return base_name(path).find(".log") != std::string_view::npos;
}

}  // namespace

Status check_standard_output(const RunRequest& request) {
  if (request.output || (!request.command.empty() && base_name(request.command.front()) == "true")) return {};
  const std::string path = path_of_emptied_output();
  if (path.empty() || is_log_or_temporary(path)) return {};
  return failure(
      ErrorKind::usage,
      "the output goes to " + shell_word(path) +
          ", which the next start of this line would empty, while klock skips the work that is done",
      "move the redirection into the string of -c, or append with >>");
}

}  // namespace klock
