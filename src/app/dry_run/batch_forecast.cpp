// SPDX-License-Identifier: MIT
#include "app/dry_run/batch_forecast.hpp"

#include "app/each/whole_list/preview.hpp"
#include "app/gate/checks.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

// A user who may only read can look at a batch too, so of all that a take may refuse, only eviction counts.
Status foresee_take(Start& start) {
  LockStore& store = *start.context.store;
  if (!store.capabilities().may_lose_data) return {};
  Status access = store.check_eviction(start.plan.claims.front(), start.context.deadline(), {});
  if (access || access.error().kind != ErrorKind::evicting) return access;
  start.take_error = access.error();
  return {};
}

Result<StoredList> read_through_gate(Gate& gate) {
  Start& start = gate.start();
  const KeptConnection connection(*start.context.store);
  KLOCK_CHECK(gate.pass(Stage::store));
  if (start.request.dry_run) KLOCK_CHECK(foresee_take(start));
  if (!start.take_error) KLOCK_CHECK(gate.pass(Stage::held));
  KLOCK_TRY(list, read_stored_list(*start.batch, start.context, move_check_of(start).host_marks_to_check()));
  start.items = list.findings;
  return list;
}

}  // namespace

Result<int> show_item_states(Gate& gate) {
  const Start& start = gate.start();
  KLOCK_TRY(list, read_through_gate(gate));
  if (list.findings.marked_on_host.empty()) KLOCK_CHECK(print_item_states(*start.batch, start.context, list));
  KLOCK_CHECK(gate.pass(Stage::take));
  KLOCK_CHECK(gate.pass(Stage::items));
  return k_exit_ok;
}

Result<int> show_preview(Gate& gate) {
  Start& start = gate.start();
  KLOCK_TRY(list, read_through_gate(gate));
  KLOCK_CHECK(gate.pass(Stage::items));
  return preview_items(*start.batch, start.context, list, std::move(start.output));
}

}  // namespace klock
