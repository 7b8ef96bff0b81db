// SPDX-License-Identifier: MIT
#include "app/each/processes/invocation_guard.hpp"

#include "app/each/held_items.hpp"
#include "holder/hold_label.hpp"

#include <poll.h>

namespace klock {
namespace {

// Lives in the guard, once the klock process is dead.
class InvocationGuard {
 public:
  InvocationGuard(Run& run, const Batch& batch, const WorkerGuards& workers)
      : run_(run), batch_(batch), workers_(workers) {}

  // The leases are renewed meanwhile, as a flush may be slow, and a command may be one that cannot be
  // stopped. The marks come before the releases, as the kernel locks end when the guard closes them.
  void store_marks() {
    // The first renewal tells the true deadline.
    const Lease lease{.deadline = has_leases_ ? BootClock::now() + own_.ttl / 2 : k_never};
    is_working_ = holds_.open(*own_hold_, lease) && holds_.start();
    if (!is_working_) return;
    // These show `force-release --stale` that the holds are in use. The flush needs descriptors too.
    std::vector<Fd> labels;
    labels.push_back(label_hold(id_for_guard(own_.token.id())));
    for (const std::size_t i : rows_in_use()) {
      Claim claim = claim_of(table_[i]);
      if (labels.size() < workers_.most_descriptors() / 2)
        labels.push_back(label_hold(id_for_guard(claim.token.id())));
      if (has_leases_) holds_.attach(id_of_row(i), std::move(claim));
    }
    DiskFlush disks(batch_.output_place());
    std::vector<std::size_t> owed = rows_in_use();
    std::erase_if(owed, [this](std::size_t i) {
      return table_[i].state != ItemState::succeeded && !table_[i].owes_old_mark();
    });
    add_marks(owed, disks);
    workers_.await_all();
    add_marks(find_new_successes(), disks);
    const auto is_marked = [this](std::size_t i) { return table_[i].state == ItemState::succeeded; };
    if (run_.witness && std::ranges::any_of(rows_in_use(), is_marked))
      run_.witness->note_marks(run_.settings.once_ttl.value, false);
  }

  void release_items() {
    if (!is_working_) return;
    const std::vector<std::size_t> rows = rows_in_use();
    for (const std::size_t i : rows) {
      const HoldRow& row = table_[i];
      const bool has_succeeded = row.state == ItemState::succeeded && !row.note.has_grown();
      const EndPlan plan{{.kind = EventKind::released,
                          .reason = run_.in_guard.reason,
                          .succeeded = has_succeeded,
                          .is_quiet = has_succeeded || !row.has_started()}};
      holds_.end_unheld(id_of_row(i), claim_of(row), {plan, patience_, k_never, BootClock::now()},
                        row.has_started());
    }
    await_outcomes(rows.size());
  }

 private:
  Claim claim_of(const HoldRow& row) const {
    return for_attached_hold(claims_.claim_of(row.item, {row.token.data()}));
  }

  std::vector<std::size_t> rows_in_use() const {
    std::vector<std::size_t> rows;
    for (std::size_t i = 0; i < table_.size(); ++i)
      if (table_[i].state != ItemState::left) rows.push_back(i);
    return rows;
  }

  // The rows whose commands have succeeded without the klock process hearing of it.
  std::vector<std::size_t> find_new_successes() {
    std::vector<std::size_t> rows;
    for (const std::size_t i : rows_in_use()) {
      HoldRow& row = table_[i];
      if (row.state != ItemState::running || !table_.has_succeeded.at(row.worker)) continue;
      const ItemSuccess success = judge_success(batch_.texts.at(row.item), row.file, batch_.compares());
      if (success.earns == ItemSuccess::Earns::nothing) continue;
      row.note.set(success.note);
      row.state = ItemState::succeeded;
      rows.push_back(i);
    }
    return rows;
  }

  void add_marks(const std::vector<std::size_t>& rows, DiskFlush& disks) {
    const bool flushes = run_.settings.sync.value;
    if (flushes && !rows.empty()) disks.run();
    const Instant now = BootClock::now();
    for (const std::size_t i : rows) {
      HoldEnding ending(plan_mark(EndPlan::Mark::earned, table_[i].note.get(), flushes), patience_,
                        now + own_.ttl, now);
      if (flushes) ending.on_flushed(disks.check(), now);
      holds_.end_unheld(k_no_hold, claim_of(table_[i]), std::move(ending));
    }
    await_outcomes(rows.size());
  }

  void await_outcomes(std::size_t count) {
    while (count > 0) {
      if (wait_ready(holds_.fd(), POLLIN, k_never, Interrupt{signals_.get()}) == Ready::interrupted &&
          take_signal(signals_.get())) {
        run_.in_guard.is_signalled = true;
        holds_.on_signal();
      }
      for (const HoldNews& news : holds_.take_news())
        if (std::holds_alternative<HoldOutcome>(news.event)) --count;
    }
  }

  Run& run_;
  const Batch& batch_;
  const WorkerGuards& workers_;
  HoldTable& table_ = workers_.table();
  const Context context_ = reopen_context(run_.context());
  const KeptConnection connection_{*context_.store};
  const bool has_leases_ = context_.store->capabilities().leases;
  const Claim own_ = for_attached_hold(run_.plan.claims.front());
  const ItemClaims claims_{own_, batch_, context_};
  const Patience patience_ = Patience::in_background(run_.settings);
  const Fd signals_ = open_ending_signals();
  const std::unique_ptr<Hold> own_hold_ = context_.store->attach(own_);
  PipelinedHolds holds_{context_, batch_.store_access, nullptr};
  bool is_working_ = false;
};

}  // namespace

void plan_invocation_guard(Run& run, const Batch& batch, const WorkerGuards& workers) {
  const auto guard = std::make_shared<std::optional<InvocationGuard>>();
  run.plan.command.before_release = [guard, &run, &batch, &workers](Instant) {
    if (workers.table().size() > 0) guard->emplace(run, batch, workers).store_marks();
  };
  run.plan.command.on_klock_gone = [guard, &run, &workers](bool, Instant) {
    if (*guard) (*guard)->release_items();
    guard->reset();
    release_in_guard(run, workers.table().has_begun);
  };
}

}  // namespace klock
