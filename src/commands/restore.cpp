// SPDX-License-Identifier: MIT
// `klock restore`: adds the entries of a dump on standard input to the store.
#include "app/moves/restorer.hpp"
#include "commands/commands.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

namespace klock {
namespace {

// Calls `on_line` for each line of standard input, also for a last one without a newline. An overlong line
// comes in parts.
Status read_input_lines(const std::function<Status(std::string_view)>& on_line) {
  std::string rest;
  for (std::array<char, 65'536> buffer;;) {
    const ssize_t got = read(STDIN_FILENO, buffer.data(), buffer.size());
    if (got == 0) return rest.empty() ? Status() : on_line(rest);
    if (got < 0 && errno != EINTR && errno != EAGAIN)
      return failure(ErrorKind::bad_input, std::string("cannot read the dump: ") + std::strerror(errno));
    if (got < 0) wait_ready(STDIN_FILENO, POLLIN, k_never, {});
    std::string_view text(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
    for (std::size_t end = text.find('\n'); end != text.npos; end = text.find('\n')) {
      KLOCK_CHECK(on_line(rest.append(text.substr(0, end))));
      rest.clear();
      text.remove_prefix(end + 1);
    }
    if (rest.append(text).size() > k_longest_dump_line) KLOCK_CHECK(on_line(std::exchange(rest, {})));
  }
}

std::string summary_of_restore(const Restorer::Counts& counts, bool is_dry_run) {
  const auto part = [](const Restorer::Count& count, const std::string& noun) {
    return std::to_string(count.added) + " of " + std::to_string(count.all) + ' ' + noun +
           (count.all == 1 ? "" : "s");
  };
  return (is_dry_run ? "would add " : "added ") + part(counts.marks, "mark") + ", " +
         part(counts.pauses, "pause") + ", " + part(counts.jobs, "job") + " and " +
         part(counts.holds, "timed hold") + '\n';
}

Result<int> restore_input(const RestoreRequest& request, const Context& context) {
  if (isatty(STDIN_FILENO) == 1)
    return failure(ErrorKind::usage, "the dump comes from standard input, which is a terminal",
                   "use a pipe or <FILE");
  const KeptConnection connection(*context.store);
  DumpReader reader(context.settings.prefix.value);
  Restorer restorer(context, request.dry_run);
  KLOCK_CHECK(read_input_lines([&](std::string_view line) -> Status {
    KLOCK_TRY(entry, reader.read(line));
    return entry ? restorer.add(*std::move(entry)) : reader.is_whole() ? restorer.finish() : Status();
  }));
  KLOCK_CHECK(reader.finish());
  KLOCK_CHECK(write_stdout(summary_of_restore(restorer.counts(), request.dry_run)));
  return restorer.counts().busy_holds > 0 ? k_exit_busy : k_exit_ok;
}

}  // namespace

int restore(const RestoreRequest& request) {
  const auto context = open_context(request.flags, "restore");
  if (!context) return report_failure(request.flags, "restore", context.error());
  const auto status = restore_input(request, *context);
  return status ? *status : context->fail("restore", status.error());
}

}  // namespace klock
