// SPDX-License-Identifier: MIT
#include "lease/lock_store.hpp"

namespace klock {
namespace {

class EmptyFacets final : public History, public Diagnostics {
 public:
  Status record(const Event&, Instant, Interrupt) override { return {}; }
  Result<EventPage> events(const EventQuery&, Instant, Interrupt) override { return EventPage{}; }
  Result<std::vector<GroupStatistics>> statistics(Instant, Interrupt) override {
    return std::vector<GroupStatistics>{};
  }
  Result<std::vector<Finding>> examine(Duration, Instant, Interrupt) override {
    return std::vector<Finding>{};
  }
  Status check_access(const Claim&, Instant, Interrupt) override { return {}; }
};

EmptyFacets& empty_facets() {
  static EmptyFacets facets;
  return facets;
}

}  // namespace

Status LockStore::check_eviction(const Claim& claim, Instant deadline, Interrupt interrupt) {
  Status access = diagnostics().check_access(claim, deadline, interrupt);
  if (!access && access.error().kind == ErrorKind::refused) return {};
  return access;
}

Result<std::optional<Pause>> LockStore::pause_of(const LockName& lock, Instant deadline) {
  MarkStore* const marks = facets().marks;
  if (marks == nullptr) return std::nullopt;
  return marks->mark(lock, k_pause_key, deadline);
}

Status LockStore::accepts(const Claim& claim) const {
  const Capabilities& can = capabilities_;
  const auto refuse = [&](const std::string& option, const char* why) {
    return failure(ErrorKind::usage, option + " does not go with " + can.name + ": " + why,
                   "use redis:// or redis-sentinel:// for that");
  };
  if (claim.mode == Mode::shared && can.no_shared) return refuse("--shared", can.no_shared);
  if (claim.mode == Mode::slots && can.no_slots) return refuse("--slots", can.no_slots);
  if (claim.max_waiters && can.no_queue) return refuse("--max-waiters", can.no_queue);
  if (claim.once && can.no_marks) return refuse("--once", can.no_marks);
  return {};
}

Result<std::vector<LockState>> LockStore::inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                                       Interrupt interrupt) {
  std::vector<LockState> states;
  for (const LockName& lock : locks) {
    KLOCK_TRY(state, inspect(lock, deadline, interrupt));
    states.push_back(std::move(state));
  }
  return states;
}

Result<MarkStore*> LockStore::marks() {
  if (MarkStore* const marks = facets().marks) return marks;
  return failure(ErrorKind::usage, std::string(capabilities_.name) + " keeps no marks of --once",
                 "use redis:// or redis-sentinel://");
}

History& LockStore::history() {
  History* const history = facets().history;
  return history != nullptr ? *history : empty_facets();
}

Diagnostics& LockStore::diagnostics() {
  Diagnostics* const diagnostics = facets().diagnostics;
  return diagnostics != nullptr ? *diagnostics : empty_facets();
}

std::vector<Result<EvictionResult>> evict_each(
    const EvictionRequest& request, std::span<const Holder> holders,
    const std::function<Result<EvictionResult>(const Holder&, Instant)>& evict_one) {
  std::vector<Result<EvictionResult>> results;
  for (const Holder& holder : holders) {
    const auto& result = results.emplace_back(evict_one(holder, BootClock::now() + request.timeout));
    if (!result && result.error().kind != ErrorKind::system) break;
  }
  return results;
}

}  // namespace klock
