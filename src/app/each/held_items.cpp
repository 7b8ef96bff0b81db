// SPDX-License-Identifier: MIT
#include "app/each/held_items.hpp"

#include "app/each/earlier_marks.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/marks/late_mark.hpp"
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
                              (request.once_key ? "--once " + shell_word(*request.once_key) + " " : "");
  Error error =
      missing_mark(why, "printf %s " + (has_url_secret(item) ? "\"$ITEM\"" : shell_word(item)) + " | " +
                            context.command("each", options + lock_arguments(request.name) + " true"));
  error.what = quoted_item(item) + ": " + error.what;
  return error;
}

// Without a `reason`, the log gets nothing.
EndPlan plain_end(const std::string& reason) {
  return {{.kind = EventKind::released, .reason = reason, .is_quiet = reason.empty()}};
}

std::string describe_lost_hold(const HoldOutcome& outcome) {
  if (outcome.stop) return describe_release(*outcome.stop);
  return "the lease was lost: " + (outcome.loss
                                       ? describe_loss(*outcome.loss)
                                       : "the lock was not ours any more when klock came to release it");
}

}  // namespace

void HeldItems::take(const Items& items) {
  HoldTable& table = invocation_.table;
  take_ = std::make_shared<ItemTake>();
  for (const ItemIndex item : items) {
    const auto token = random_hex128();
    if (!token) take_->status = Unexpected(token.error());
    if (free_ids_.empty()) free_ids_.push_back(id_of_row(table.add()));
    const HoldId id = free_ids_.back();
    free_ids_.pop_back();
    HoldRow& row = table[id - id_of_row(0)];
    row.item = item;
    row.file = {};
    row.has_old_mark = false;
    put_text(row.token, token.value_or(""));
    row.state = ItemState::taken;
    held_[item].index = item;  // news may come before the take is complete
    take_->holds.push_back(
        {item, id, &row, std::make_shared<const Claim>(claims_.claim_of(item, {token.value_or("")}))});
  }
  invocation_.holds.take(wanted_claims(batch_, *take_));
}

void HeldItems::on_locks(TakenLocks& locks) {
  const auto task = [this, take = take_, locks = std::move(locks)]() mutable {
    complete_take(batch_, invocation_.context, std::move(locks), *take);
  };
  invocation_.tasks.run(task, [this, take = std::exchange(take_, {})] { add(*take); });
}

void HeldItems::add(ItemTake& take) {
  listener_.on_taken(take);
  for (std::size_t i = 0; i < take.holds.size(); ++i) {
    HeldItem& item = held_.at(take.holds[i].index);
    static_cast<ItemHold&>(item) = std::move(take.holds[i]);
    if (item.lease) {
      if (item.deadline == Instant()) item.deadline = item.lease->deadline;
      item.lease->gap.reset();  // the invocation has warned of that
      tell_flaws(invocation_.context, item.claim->lock.name, *item.lease);
    }
    if (take.ends[i] == ItemEnd::untried)
      give_back(item);
    else if (take.ends[i])
      release(item, plain_end(""));
  }
}

// A signal gives every release the time of a request, because one may have to wait for thousands.
HoldEnding HeldItems::ending_of(EndPlan plan, Instant lease_end) const {
  Patience patience = Patience::of(invocation_.context.settings);
  patience.despite_signal = patience.request;
  return {std::move(plan), patience, lease_end, BootClock::now()};
}

// For an item that has not succeeded. After a take that has failed, any lock may be held.
void HeldItems::release(HeldItem& item, EndPlan plan) {
  HoldRow& row = *item.row;
  item.worker.reset();
  if (!item.lease && row.state != ItemState::returning) return forget(item);
  if (row.has_started()) row.state = ItemState::failed;
  if (row.owes_old_mark()) {
    plan.mark = EndPlan::Mark::optional;
    plan.end.note = row.note.get();
  }
  invocation_.holds.end(item.id, ending_of(std::move(plan), item.deadline));
}

void HeldItems::give_back(HeldItem& item) {
  item.row->state = ItemState::returning;
  release(item, {{.kind = EventKind::released, .reason = "it was given back", .is_quiet = true}});
}

void HeldItems::leave(HeldItem& item, ItemEnd end) {
  listener_.on_end(item.index, {end});
  release(item, plain_end(end == ItemEnd::rewritten ? "the file has changed during the command" : ""));
}

void HeldItems::fail(const std::vector<HeldItem*>& items, const FailureText& text, const CommandOutcome* end,
                     const std::string& output) {
  report_failure(items, text, output);
  const Settings& settings = invocation_.context.settings;
  for (HeldItem* const item : items) {
    // With --changed the take has done this, and a success leaves a mark that counts first.
    if (end != nullptr && end->wait_status && !batch_.request.changed && item->row->file.is_regular) {
      ++open_starts_;
      invocation_.holds.end_unheld(
          k_no_hold, claim_of_start(*item->claim),
          ending_of(plan_mark(EndPlan::Mark::optional), BootClock::now() + settings.ttl.value));
    }
    EndPlan plan = end == nullptr ? plain_end(text.cause) : plan_end(*end, true, settings);
    plan.has_worked = false;  // it has failed, whether its hold was lost or not
    if (!item->trouble.stop_request) plan.survivors.reset();
    release(*item, std::move(plan));
  }
}

void HeldItems::report_failure(const std::vector<HeldItem*>& items, const FailureText& text,
                               const std::string& output) {
  const std::string more =
      items.size() == 1 ? " has" : " and " + std::to_string(items.size() - 1) + " more have";
  invocation_.tell(batch_.quoted(items.front()->index) + more + " failed: " + text.why, text.hint);
  for (const HeldItem* const item : items)
    listener_.on_end(item->index, {ItemEnd::failed, text.cause, output, item->other_mark_ms});
}

void HeldItems::succeed(HeldItem& item, const CommandOutcome& end, const MarkNote& note) {
  EndPlan plan = plan_end(end, true, invocation_.context.settings);
  plan.end.is_quiet = plan.end.succeeded = true;
  end_with_mark(item, std::move(plan), note);
}

void HeldItems::fail_with_mark(HeldItem& item, const CommandOutcome& end, const MarkNote& note) {
  EndPlan plan = plan_end(end, true, invocation_.context.settings);
  plan.end.succeeded = false;
  plan.end.reason = "the file has grown during the command";
  end_with_mark(item, std::move(plan), note);
}

void HeldItems::end_with_mark(HeldItem& item, EndPlan plan, const MarkNote& note) {
  item.worker.reset();
  item.row->note.set(note);
  item.row->state = ItemState::succeeded;
  listener_.on_success(item.index);
  plan.end.note = note;
  HoldEnding ending = ending_of(std::move(plan), item.deadline);
  if (ending.stage() != HoldEnding::Step::flush) return hand_over(item, std::move(ending));
  unflushed_.emplace_back(item.index, std::move(ending));
  invocation_.holds.note_end(item.id);
}

void HeldItems::hand_over(HeldItem& item, HoldEnding ending) {
  if (ending.owes_mark()) ++marking_;
  invocation_.holds.end(item.id, std::move(ending));
}

void HeldItems::flush(std::function<void()> then) {
  const auto endings = std::make_shared<decltype(unflushed_)>(std::exchange(unflushed_, {}));
  std::vector<HoldId> ids;
  for (const auto& [index, ending] : *endings) ids.push_back(held_.at(index).id);
  invocation_.holds.settle(std::move(ids));
  invocation_.tasks.flush([this, endings, then = std::move(then)] {
    for (; !endings->empty(); endings->pop_front()) {
      auto& [index, ending] = endings->front();
      HeldItem& item = held_.at(index);
      const Status flushed = invocation_.tasks.check_disks(item.earlier_disk_errors);
      ending.on_flushed(flushed, BootClock::now());
      if (!flushed) {
        item.row->state = ItemState::failed;
        report_failure({&item}, {flushed.error().what, flushed.error().hint.text});
      }
      hand_over(item, std::move(ending));
    }
    then();
  });
}

HeldItem* HeldItems::on_news(HoldNews& news) {
  if (news.id == k_no_hold) {
    if (auto* const locks = std::get_if<TakenLocks>(&news.event))
      on_locks(*locks);
    else
      --open_starts_;
    return nullptr;
  }
  HeldItem& item = held_.at(invocation_.table[news.id - id_of_row(0)].item);
  if (const auto* const confirmed = std::get_if<Confirmed>(&news.event)) {
    item.deadline = confirmed->deadline;
  } else if (const auto* const lost = std::get_if<Lost>(&news.event)) {
    item.trouble.record_loss(batch_.lock_of(item.index).name, item.lease.value_or(Lease()), *lost);
  } else if (const auto* const asked = std::get_if<StopAsked>(&news.event)) {
    item.trouble.record_stop_request(batch_.lock_of(item.index).name, asked->request);
  } else {
    if (item.row->state == ItemState::returning) listener_.on_returned(item.index);
    if (item.row->state == ItemState::succeeded) report_success(item, std::get<HoldOutcome>(news.event));
    forget(item);
    clear_starts();
    return nullptr;
  }
  return item.worker && item.trouble.has_stop_request_or_loss() ? &item : nullptr;
}

void HeldItems::report_success(HeldItem& item, const HoldOutcome& outcome) {
  --marking_;
  if (outcome.was_lost) return report_failure({&item}, {describe_lost_hold(outcome), k_overlap_hint});
  if (outcome.mark != HoldOutcome::Mark::missing) {
    if (has_told_of_wait_) invocation_.tell(batch_.quoted(item.index) + " has its mark now");
    if (item.row->note.has_grown()) return report_failure({&item}, describe_mismatch(MarkMatch::grown_file));
    if (batch_.request.changed)
      needless_starts_.push_back(ItemStart{{item.claim->lock, batch_.key}}.as_mark());
    return listener_.on_end(item.index, {ItemEnd::done});
  }
  const Error error =
      missing_item_mark(batch_, invocation_.context, batch_.texts[item.index], outcome.trouble);
  invocation_.tell(error.what, error.hint.text);
  lacks_marks_ = true;
  listener_.on_end(item.index, {ItemEnd::failed, "its mark is not confirmed", {}, item.other_mark_ms});
  // Every further item might have to be repeated too.
  listener_.on_fatal_error(
      {ErrorKind::unmarked, "the mark of an item is not confirmed, so no further item was started"});
}

// One request serves many items. After an error they only take room.
void HeldItems::clear_starts() {
  if (is_clearing_ || needless_starts_.empty()) return;
  is_clearing_ = true;
  const auto task = [this, names = std::exchange(needless_starts_, {})] {
    static_cast<void>(remove_marks(batch_, invocation_.context, names));
  };
  invocation_.tasks.run(task, [this] {
    is_clearing_ = false;
    clear_starts();
  });
}

void HeldItems::forget(const HeldItem& item) {
  const ItemIndex index = item.index;
  item.row->state = ItemState::left;
  free_ids_.push_back(item.id);
  held_.erase(index);
}

void HeldItems::on_loss_of_invocation() {
  invocation_.holds.hurry(JobWriter::k_brief);
  if (marking_ > 0 && !std::exchange(has_told_of_wait_, true))
    invocation_.tell("an item has succeeded, but its mark is not confirmed", "waiting for the store");
}

}  // namespace klock
