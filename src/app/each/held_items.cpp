// SPDX-License-Identifier: MIT
#include "app/each/held_items.hpp"

#include "app/each/progress_line.hpp"
#include "app/jobs/job_writer.hpp"
#include "util/random.hpp"
#include "util/text/shell_word.hpp"
#include "util/text/url_secrets.hpp"

namespace klock {
namespace {

constexpr char k_overlap_hint[] = "somebody else may have run meanwhile; check what the command did";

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

}  // namespace

void Call::tell(const std::string& what, const std::string& hint) const {
  ProgressLine::erase(context.say, batch.request);
  messages.tell(batch.request.name, what, hint);
}

ItemTake HeldItems::plan_take(const Items& items) {
  HoldTable& table = call_.guard.table();
  ItemTake take{{}, !has_taken_};
  for (const std::string_view item : items) {
    const auto token = random_hex128();
    if (!token) take.status = Unexpected(token.error());
    if (free_ids_.empty()) free_ids_.push_back(table.add() + 1);
    const HoldId id = free_ids_.back();
    free_ids_.pop_back();
    HoldRow& row = table[id - 1];
    row.position = call_.batch.position_of(item);
    row.file = {};
    put_text(row.token, token.value_or(""));
    row.state = HoldRow::State::taken;
    take.holds.push_back({item, id, &row, claims_.claim_of(item, {token.value_or("")})});
  }
  is_taking_ = true;
  return take;
}

void HeldItems::add(ItemTake& take) {
  for (std::size_t i = 0; i < take.holds.size(); ++i) {
    const HoldId id = take.holds[i].id;
    id_of_item_[take.holds[i].item.data()] = id;
    HeldItem& item = held_[id] = {std::move(take.holds[i])};
    if (item.lease) {
      item.lease->gap.reset();  // the call has warned of that
      tell_flaws(call_.context, item.claim.lock.name, *item.lease);
    }
    if (!take.status)
      give_back(item);
    else if (take.ends[i])
      release(item, {});
  }
  is_taking_ = false;
  has_taken_ |= take.status.has_value();
  for (HoldNews& news : std::exchange(early_news_, {})) on_news(news);
}

// An item that has not started gets back the mark that it had.
void HeldItems::ask_release(HeldItem& item, HoldEnd end) {
  end.kind = EventKind::released;
  if (item.row->state == HoldRow::State::unmarked) {
    end.write_marker = true;
    end.note = item.row->note.data();
  }
  ++item.open_requests;
  if (time_to_release_) give_up_at_ = BootClock::now() + *time_to_release_;
  call_.holds.release(item.id, std::move(end));
}

void HeldItems::give_back(HeldItem& item) {
  item.stage = HeldItem::Stage::returning;
  ask_release(item, {.reason = "it was given back", .is_quiet = true});
}

// `reason` is for the log, which gets nothing without it.
void HeldItems::release(HeldItem& item, const std::string& reason) {
  item.stage = HeldItem::Stage::over;
  if (!item.lease) return forget(item);
  if (item.row->state == HoldRow::State::started || item.row->state == HoldRow::State::succeeded)
    item.row->state = HoldRow::State::failed;
  ask_release(item, {.reason = reason, .is_quiet = reason.empty()});
}

void HeldItems::leave(HeldItem& item, ItemEnd end) {
  call_.on_end(item.item, {end});
  release(item, end == ItemEnd::rewritten ? "the file has changed during the command" : "");
}

void HeldItems::fail(const std::vector<HeldItem*>& items, const FailureText& text, const CommandOutcome* end,
                     const std::string& output) {
  report_failure(items, text, output);
  const std::string reason =
      end == nullptr ? text.cause : describe_end(*end) + (end->survivor.empty() ? "" : "; " + end->survivor);
  for (HeldItem* const item : items) {
    // With --changed the take has done this, and a success leaves a mark that counts first.
    if (end != nullptr && end->wait_status && !call_.batch.request.changed && item->row->file.is_regular) {
      ++item->open_requests;
      call_.holds.add_marker(item->id, call_.batch.claim_of_start(item->claim), {});
    }
    release(*item, reason);
  }
}

void HeldItems::report_failure(const std::vector<HeldItem*>& items, const FailureText& text,
                               const std::string& output) {
  const std::string more =
      items.size() == 1 ? " has" : " and " + std::to_string(items.size() - 1) + " more have";
  call_.tell(quoted_item(items.front()->item) + more + " failed: " + text.why, text.hint);
  for (const HeldItem* const item : items)
    call_.on_end(item->item, {ItemEnd::failed, text.cause, output, item->other_mark_ms});
}

void HeldItems::succeed(HeldItem& item, const std::string& note) {
  item.row->set(HoldRow::State::succeeded, note);
  call_.on_success(item.item);
  if (!call_.disks) return mark(item);
  item.stage = HeldItem::Stage::unflushed;
  unflushed_.push_back(item.id);
  call_.holds.note_end(item.id);
}

void HeldItems::flush(std::function<void()> then) {
  std::vector<HoldId> ids = std::exchange(unflushed_, {});
  call_.holds.settle(ids);
  const auto warning = std::make_shared<std::optional<Warning>>();
  const auto task = [warning, disks = call_.disks] { *warning = disks->run(); };
  call_.tasks.run(task, [this, warning, ids = std::move(ids), then = std::move(then)] {
    if (*warning) call_.tell((*warning)->what, (*warning)->hint);
    for (const HoldId id : ids) {
      HeldItem& item = held_.at(id);
      if (const Status flushed = call_.disks->check(item.earlier_disk_errors); !flushed) {
        fail({&item}, {flushed.error().what, flushed.error().hint.text});
      } else if (!item.trouble.lost.empty() && !item.trouble.expired) {
        fail({&item}, {"the lease was lost: " + item.trouble.lost, k_overlap_hint});
      } else {
        mark(item);
      }
    }
    then();
  });
}

void HeldItems::mark(HeldItem& item) {
  item.stage = HeldItem::Stage::marking;
  if (marking_++ == 0) {
    patience_.emplace(call_.context.settings, call_.run.locks->deadline(), is_signalled_);
    least_ = call_.context.deadline();
  }
  ask_release(item, {.reason = "exit 0",
                     .succeeded = true,
                     .write_marker = true,
                     .note = item.row->note.data(),
                     .is_quiet = true});
}

HeldItem* HeldItems::on_news(HoldNews& news) {
  const auto found = held_.find(news.id);
  if (found == held_.end()) {
    early_news_.push_back(std::move(news));
    return nullptr;
  }
  HeldItem& item = found->second;
  if (const auto* const confirmed = std::get_if<Confirmed>(&news.event)) {
    if (item.lease) item.lease->deadline = confirmed->deadline;
  } else if (const auto* const lost = std::get_if<Lost>(&news.event)) {
    HeldLock lock{.name = item.claim.lock.name, .lease = item.lease.value_or(Lease()), .thread = {}};
    item.trouble.record_loss(lock, *lost);
  } else if (const auto* const asked = std::get_if<StopAsked>(&news.event)) {
    item.trouble.record_stop_request(item.claim.lock.name, asked->request);
  } else {
    --item.open_requests;
    if (auto* const ended = std::get_if<HoldEnded>(&news.event))
      on_hold_ended(item, *ended);
    else if (item.stage == HeldItem::Stage::marking)
      on_marked(item, std::get<MarkerAdded>(news.event).status);
    if (item.open_requests == 0) forget(item);
    return nullptr;
  }
  return item.stage == HeldItem::Stage::held ? &item : nullptr;
}

// The work was complete within its lease, so it gets its mark even if the hold has ended without it.
void HeldItems::on_hold_ended(HeldItem& item, HoldEnded& ended) {
  if (item.stage == HeldItem::Stage::returning) return call_.on_returned(item.item);
  if (item.stage != HeldItem::Stage::marking) return;
  if (ended.is_marked) return on_marked(item, {});
  if (ended.was_lost) {
    --marking_;
    return report_failure(
        {&item},
        {ended.stop ? describe_release(*ended.stop)
                    : "the lease was lost: the lock was not ours any more when klock came to release it",
         k_overlap_hint});
  }
  if (has_given_up_)
    return on_marked(item, failure(ErrorKind::unreachable, "the store has not confirmed it in time"));
  ++item.open_requests;
  call_.holds.add_marker(item.id, item.claim, item.row->note.data());
}

void HeldItems::on_marked(HeldItem& item, const Status& marked) {
  --marking_;
  if (marked) {
    if (has_told_of_wait_) call_.tell(quoted_item(item.item) + " has its mark now");
    if (marking_ > 0 && !is_signalled_)
      patience_.emplace(call_.context.settings, call_.run.locks->deadline(), false);
    return call_.on_end(item.item, {ItemEnd::done});
  }
  const Error error = missing_item_mark(call_.batch, call_.context, item.item, marked.error().what);
  call_.tell(error.what, error.hint.text);
  lacks_marks_ = true;
  call_.on_end(item.item, {ItemEnd::failed, "its mark is not confirmed", {}, item.other_mark_ms});
  // Every further item might have to be repeated too.
  call_.on_fatal_error(
      {ErrorKind::unmarked, "the mark of an item is not confirmed, so no further item was started"});
}

void HeldItems::forget(const HeldItem& item) {
  item.row->state = HoldRow::State::free;
  free_ids_.push_back(item.id);
  id_of_item_.erase(item.item.data());
  held_.erase(free_ids_.back());
}

// At a shutdown the store may be gone already, and the host must not wait for the end of the leases.
void HeldItems::on_signal() {
  is_signalled_ = true;
  if (marking_ > 0) patience_->on_signal();
  hurry(call_.context.settings.store_timeout.value);
}

void HeldItems::on_loss_of_call() {
  hurry(JobWriter::k_brief);
  if (marking_ > 0 && !std::exchange(has_told_of_wait_, true))
    call_.tell("an item has succeeded, but its mark is not confirmed", "waiting for the store");
}

void HeldItems::hurry(Duration time) {
  time_to_release_ = std::min(time_to_release_.value_or(time), time);
  give_up_at_ = std::min(give_up_at_, BootClock::now() + time);
}

Instant HeldItems::give_up_if_due() {
  const Instant now = BootClock::now();
  const Instant due = marking_ > 0 ? std::max(least_, patience_->limit()) : give_up_at_;
  if (now < due) return due;
  has_given_up_ |= marking_ > 0;
  // Otherwise this would only interrupt a renewal.
  if (is_taking_ || std::ranges::any_of(held_, [](const auto& one) { return one.second.open_requests > 0; }))
    call_.holds.give_up();
  give_up_at_ = k_never;
  least_ = now + JobWriter::k_brief;
  return least_;
}

}  // namespace klock
