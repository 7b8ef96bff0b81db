// SPDX-License-Identifier: MIT
#include "app/each/owed_marks.hpp"

#include "app/each/item_run.hpp"
#include "app/locking/make_claim.hpp"
#include "app/marks/late_marker.hpp"
#include "util/text/shell_word.hpp"
#include "util/text/text_field.hpp"
#include "util/text/url_secrets.hpp"

namespace klock {

void OwedMarks::add(std::size_t position, std::string_view note) {
  for (Place& place : places_)
    if (std::size_t free = 0; place.item.compare_exchange_strong(free, position + 1))
      return put_text(place.note, note);
}

void OwedMarks::remove(std::size_t position) {
  const auto place =
      std::ranges::find_if(places_, [&](const Place& one) { return one.item == position + 1; });
  if (place == places_.end()) return;
  place->note = {};
  place->item = 0;
}

std::vector<std::pair<std::size_t, std::string>> OwedMarks::all() const {
  std::vector<std::pair<std::size_t, std::string>> found;
  for (const Place& place : places_)
    if (place.item != 0) found.emplace_back(place.item - 1, place.note.data());
  return found;
}

Error missing_item_mark(const Batch& batch, const Context& context, std::string_view item,
                        const std::string& why) {
  const EachRequest& request = batch.request;
  const std::string options = std::string(request.null ? "-0 " : "") + (request.changed ? "--changed " : "") +
                              (request.round ? "--once " + shell_word(*request.round) + " " : "");
  Error error =
      missing_mark(why, "printf %s " + (has_url_secret(item) ? "\"$ITEM\"" : shell_word(item)) + " | " +
                            context.command("each", options + lock_arguments(request.name) + " true"));
  error.what = quoted_item(item) + ": " + error.what;
  return error;
}

void store_owed_marks(Run& run, const Batch& batch, bool is_signalled) {
  const auto owed = batch.owed->all();
  if (owed.empty()) return;
  const Context& context = run.context();
  const auto fail = [&](const Error& error) {
    run.outcome.failed(error, context.fail(batch.request.name, error));
    run.outcome.die_of = 0;
  };
  if (run.flush) {
    for (const auto& [position, note] : owed) run.flush->watch_file(std::string(batch.items.at(position)));
    if (const Status flushed = flush_disks(run); !flushed) return fail(flushed.error());
  }
  context.tell(batch.request.name, "an item has succeeded, but its mark is not confirmed",
               "waiting for the store");
  MarkerPatience patience(run.settings, run.locks->deadline(), is_signalled);
  Instant least = context.deadline();
  for (const auto& [position, note] : owed) {
    const std::string_view item = batch.items.at(position);
    Claim claim = run.plan.claims.front();
    claim.lock = batch.names.lock_of(item);
    claim.once = make_once(batch.round, false, run.settings);
    claim.who.message.clear();
    if (const Status written = write_late_marker(*context.store, claim, note, patience, least, run.signals);
        !written) {
      fail(missing_item_mark(batch, context, item, written.error().what));
      continue;
    }
    least = context.deadline();
    context.tell(batch.request.name, quoted_item(item) + " has its mark now");
  }
}

}  // namespace klock
