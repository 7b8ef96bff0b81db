// SPDX-License-Identifier: MIT
#include "app/dry_run/file_forecast.hpp"

#include "app/dry_run/lock_forecast.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/wait/waiting.hpp"
#include "flock/own_lock.hpp"
#include "store/unlocked_store.hpp"

#include <algorithm>

namespace klock {
namespace {

bool is_file_in_the_way(const LockState& file, Mode mode, std::optional<int> fd) {
  if (mode == Mode::shared && file.mode == Mode::shared) return false;
  // flock(2) keeps or converts the lock that the descriptor has already.
  const std::size_t own = fd && lock_of_descriptor(0, *fd) ? 1 : 0;
  return file.holders.size() > own;
}

std::vector<FileLock> locks_of_callers_on(const std::string& path) {
  const FileLock wanted{.file = file_identity(path), .device = device_of(path)};
  std::vector<FileLock> locks = locks_of_callers();
  std::erase_if(locks, [&](const FileLock& lock) { return !lock.is_on_file_of(wanted); });
  return locks;
}

}  // namespace

Result<Forecast> forecast_for_file(Gate& gate, const std::string& path, std::optional<int> fd,
                                   DryRunReport& report) {
  const Context& context = gate.start().context;
  const Claim& claim = gate.start().plan.claims.front();
  LockName lock = claim.lock;
  lock.file = path;
  // With an empty store, only the file's own holders appear.
  KLOCK_TRY(file, inspect_lock(*open_unlocked_store(), lock, context.deadline(), {}));
  const std::vector<FileLock> own = locks_of_callers_on(path);
  // With a store of this host only, the file's lock does the excluding, and the store may even fail.
  const bool is_host_only = context.store->capabilities().host_only;
  Result<Forecast> in_store = Forecast{};
  if (!is_host_only) in_store = forecast_in_store(gate, report, !own.empty());
  if (is_host_only || file.occupancy == Occupancy::held) report.locks.front().state = file.occupancy;
  const bool is_file_busy = is_file_in_the_way(file, claim.mode, fd);
  if (!in_store || (!is_file_busy && !is_host_only)) return in_store;
  // Only the store knows of a pause, of a cooldown, and of the hold's age, which --overdue needs.
  const LockState stored = context.store->inspect(claim.lock, context.deadline(), {}).value_or(LockState{});
  if (stored.pause && own.empty())
    return Forecast{Forecast::Action::give_up, "the file is " + describe_pause(*stored.pause)};
  if (!is_file_busy && stored.occupancy != Occupancy::cooldown) return in_store;
  if (!is_file_busy) file = stored;

  if (!fd && !context.settings.wait.value && std::ranges::any_of(own, outlasts_us))
    return Forecast{Forecast::Action::give_up, std::string("the file is busy: ") + k_held_by_caller};
  return forecast_wait(context, claim, {stored}, "the file is " + busy_text(to_busy(std::move(file))));
}

}  // namespace klock
