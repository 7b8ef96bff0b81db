// SPDX-License-Identifier: MIT
#include "journal/recording_store.hpp"

#include "journal/audit_file.hpp"
#include "journal/recording_acquisition.hpp"

#include <utility>

namespace klock {
namespace {

Capabilities with_log(Capabilities capabilities) {
  capabilities.logs_events = true;
  return capabilities;
}

class RecordingStore final : public LockStore, History {
 public:
  explicit RecordingStore(std::shared_ptr<const Recorder> recorder)
      : LockStore(with_log(recorder->store().capabilities())), recorder_(std::move(recorder)) {}

  std::string describe() const override { return inner().describe(); }
  std::string url() const override { return inner().url(); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    return std::make_unique<RecordingAcquisition>(recorder_, with_group(std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override {
    claim = with_group(std::move(claim));
    return std::make_unique<RecordingHold>(recorder_, claim, inner().attach(claim), std::nullopt);
  }
  void allow_stale_reads(const std::function<void(const Error&)>& on_stale_read) override {
    inner().allow_stale_reads(on_stale_read);
  }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override {
    return inner().inspect(lock, deadline, interrupt);
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override {
    return inner().inspect_each(locks, deadline, interrupt);
  }
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override {
    return inner().list(pattern, deadline, interrupt);
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override;
  Facets facets() override {
    Facets facets = inner().facets();
    facets.history = this;
    return facets;
  }

  // If the store logs events itself, `event` goes only to the store's log, because the audit file already has
  // an event for it: one that the local store of a fallback has written, or `forced` from evict().
  Status record(const Event& event, Instant deadline, Interrupt interrupt) override {
    return inner().capabilities().logs_events ? inner().history().record(event, deadline, interrupt)
                                              : recorder_->record(event);
  }
  Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) override {
    return inner().history().events(query, deadline, interrupt);
  }
  Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) override {
    return inner().history().statistics(deadline, interrupt);
  }

 private:
  LockStore& inner() const { return recorder_->store(); }
  void record_forced(const LockName& lock, const Holder& shown, const StopRequest& request,
                     Recorder::To to) const;

  const std::shared_ptr<const Recorder> recorder_;
};

void RecordingStore::record_forced(const LockName& lock, const Holder& shown, const StopRequest& request,
                                   Recorder::To to) const {
  Event event;
  event.wall_us = wall_us();
  event.kind = EventKind::forced;
  event.lock = lock;
  event.id = shown.id;
  event.fence = shown.fence;
  event.who = shown.who;
  // The end of a hold in cooldown was logged when the cooldown began.
  if (!shown.cooldown) event.held = shown.held;
  event.unrenewed = shown.who.pid == 0;
  event.group = shown.who.group;
  if (shown.who.has_result && !shown.cooldown) event.result = RunResult::failed;
  event.by = request.by;
  event.reason = request.reason;
  static_cast<void>(recorder_->record(event, to));
}

std::vector<Result<EvictionResult>> RecordingStore::evict(const EvictionRequest& request,
                                                          std::span<const Holder> holders) {
  auto results = inner().evict(request, holders);
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (!results[i] || results[i]->outcome != Eviction::done) continue;
    // A process that is asked to stop writes the end of its hold to the store's log itself. We write the end
    // there only if the hold was removed: by How::remove, or because no process keeps it.
    const bool holder_logs = request.how == EvictionRequest::How::ask && holders[i].who.pid != 0;
    record_forced(request.lock, holders[i], request.stop,
                  holder_logs ? Recorder::To::audit_file : Recorder::To::all);
  }
  return results;
}

}  // namespace

Status Recorder::record(const Event& event, To to) const {
  Status logged;
  if (to == To::all && !store_->capabilities().logs_events)
    logged = store_->history().record(event, k_never, {});
  if (!logged && journal_.log_failed) journal_.log_failed(logged.error());
  if (journal_.audit_file.empty() || event.result_only || event.scope == Event::Scope::log) return logged;
  if (const auto written = write_audit(journal_.audit_file, event, store_->url());
      !written && journal_.audit_failed)
    journal_.audit_failed(written.error());
  return logged;
}

std::unique_ptr<LockStore> record_events(std::unique_ptr<LockStore> inner, Journal journal) {
  return std::make_unique<RecordingStore>(
      std::make_shared<const Recorder>(std::move(inner), std::move(journal)));
}

}  // namespace klock
