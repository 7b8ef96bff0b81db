// SPDX-License-Identifier: MIT
// `klock restore`: adds the entries of a dump to the store.
#include "app/moves/dump_input.hpp"
#include "app/moves/restorer.hpp"
#include "commands/commands.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

// Calls `on_entry` for each entry, and `on_whole` at the end of each of the dumps in `input`.
Status read_entries(DumpInput& input, const Context& context,
                    const std::function<Status(DumpEntry)>& on_entry,
                    const std::function<Status()>& on_whole) {
  DumpReader reader(context.settings.prefix.value);
  const auto on_line = [&](std::string_view line) -> Status {
    KLOCK_TRY(entry, reader.read(line));
    if (entry) return on_entry(*std::move(entry));
    return reader.is_whole() ? on_whole() : Status();
  };
  KLOCK_CHECK(input.read_lines(on_line));
  return reader.finish();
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

// Nothing is written before the input has ended. So a faulty dump changes nothing, and a dump of the same
// store cannot read what we write.
Result<int> restore_input(const RestoreRequest& request, const Context& context) {
  KLOCK_TRY(input, DumpInput::open(request.file));
  Restorer restorer(context, request.dry_run);
  KLOCK_CHECK(read_entries(
      input, context, [&](const DumpEntry& entry) { return restorer.check(entry); },
      [] { return Status(); }));
  const KeptConnection connection(*context.store);
  KLOCK_CHECK(read_entries(
      input, context, [&](DumpEntry entry) { return restorer.add(std::move(entry)); },
      [&] { return restorer.finish(); }));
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
