// SPDX-License-Identifier: MIT
#include "app/each/owed_marks.hpp"

#include "app/each/item_run.hpp"
#include "app/locking/make_claim.hpp"
#include "app/marks/late_marker.hpp"
#include "util/text/shell_word.hpp"

namespace klock {

void OwedMarks::replace(std::size_t from, std::size_t to) {
  for (std::atomic<std::size_t>& place : places_)
    if (std::size_t expected = from; place.compare_exchange_strong(expected, to)) return;
}

std::vector<std::size_t> OwedMarks::positions() const {
  std::vector<std::size_t> found;
  for (const std::size_t place : places_)
    if (place != 0) found.push_back(place - 1);
  return found;
}

Error missing_item_mark(const Batch& batch, const Context& context, std::string_view item,
                        const std::string& why) {
  const EachRequest& request = batch.request;
  const std::string options = (request.changed ? "-0 --changed " : "-0 ") +
                              (request.round ? "--once " + shell_word(*request.round) + " " : "");
  Error error =
      missing_mark(why, "printf %s " + shell_word(item) + " | " +
                            context.command("each", options + lock_arguments(request.name) + " true"));
  error.what = quoted_item(item) + ": " + error.what;
  return error;
}

void store_owed_marks(Run& run, const Batch& batch, bool is_signalled) {
  const std::vector<std::size_t> positions = batch.owed->positions();
  if (positions.empty()) return;
  const Context& context = run.context();
  const auto fail = [&](const Error& error) {
    run.outcome.failed(error, context.fail(batch.request.name, error));
    run.outcome.die_of = 0;
  };
  if (run.flush) {
    for (const std::size_t position : positions) run.flush->watch_file(std::string(batch.items.at(position)));
    if (const Status flushed = flush_disks(run); !flushed) return fail(flushed.error());
  }
  context.tell(batch.request.name, "an item has succeeded, but its mark is not confirmed",
               "waiting for the store");
  MarkerPatience patience(run.settings, run.locks->deadline(), is_signalled);
  Instant least = context.deadline();
  for (const std::size_t position : positions) {
    const std::string_view item = batch.items.at(position);
    Claim claim = run.plan.claims.front();
    claim.lock = batch.names.lock_of(item);
    claim.once = make_once(*batch.key_of(item), false, run.settings);
    claim.who.message.clear();
    if (const Status written = write_late_marker(*context.store, claim, patience, least, run.signals);
        !written) {
      fail(missing_item_mark(batch, context, item, written.error().what));
      continue;
    }
    least = context.deadline();
    context.tell(batch.request.name, quoted_item(item) + " has its mark now");
  }
}

}  // namespace klock
