// SPDX-License-Identifier: MIT
// `klock once`: shows or clears the mark that a successful `klock run --once` has left.
#include "app/context.hpp"
#include "app/locking/make_claim.hpp"
#include "app/marks/other_marks.hpp"
#include "app/marks/typed_spelling.hpp"
#include "app/moves/witness.hpp"
#include "commands/commands.hpp"
#include "output/escape.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

// For work without a mark of ours. Returns the status for that.
int tell_of_other_mark(const Context& context, const LockName& lock, const Once& work) {
  Status alone = check_earlier_number(context);
  if (alone) alone = check_other_marks(context, lock, work);
  if (!alone) context.tell(lock.as_typed(), alone.error().what, alone.error().hint.text);
  return k_exit_no;
}

Result<int> show(const OnceRequest& request, const Context& context, const LockName& lock, const Once& work) {
  allow_stale_reads(context, request.name);
  KLOCK_TRY(mark, find_mark(*context.store, lock, work, context.deadline()));
  if (request.json) {
    KLOCK_CHECK(write_stdout(mark_json(lock, context.store->url(), request.once, mark)));
  } else {
    const std::string what =
        mark ? describe_mark(*mark) : "not completed (" + terminal_safe(context.store->describe()) + ")";
    KLOCK_CHECK(write_stdout(escape_text(request.once) + ": " + what + "\n"));
  }
  return mark ? k_exit_ok : tell_of_other_mark(context, lock, work);
}

Result<int> act(const OnceRequest& request, const Context& context) {
  KLOCK_TRY(lock, make_lock_name(context.settings.prefix.value, request.name, request.key));
  const Once work = make_once(request.once, request.key.has_value(), context.settings);
  if (request.what == OnceRequest::What::show) return show(request, context, lock, work);
  const KeptConnection connection(*context.store);
  KLOCK_TRY(cleared, clear_mark(*context.store, lock, work, context.deadline()));
  // Only to end a refusal does it put klock's tables into a database, as the URL may be mistaken.
  if (!context.store->facets().marks->lacks_tables() ||
      find_mark(*host_context(context).store, lock, work, k_never).value_or(std::nullopt))
    KLOCK_CHECK(waive(context, {lock, work.key}));
  if (!cleared) tell_nothing_found(context, request.name, request.once + " has no mark to clear");
  return cleared ? k_exit_ok : tell_of_other_mark(context, lock, work);
}

}  // namespace

int once(const OnceRequest& request) {
  const auto context = open_context(request.flags, "once");
  if (!context) return report_failure(request.flags, request.name, context.error());
  const KeptConnection connection(*context->store);
  const auto status = act(request, *context);
  return status ? *status : context->fail(request.name, status.error());
}

}  // namespace klock
