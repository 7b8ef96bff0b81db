// SPDX-License-Identifier: MIT
#include "store/local/local_store.hpp"

#include "lease/name_pattern.hpp"
#include "store/local/directory_doctor.hpp"
#include "store/local/event_file.hpp"
#include "store/local/eviction.hpp"
#include "store/local/local_session.hpp"
#include "store/local/lock_directory.hpp"
#include "store/local/markers.hpp"
#include "store/local/other_users.hpp"
#include "store/local/statistics_file.hpp"
#include "store/local/survey.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

class LocalStore final : public LockStore {
 public:
  LocalStore(const std::string& directory, std::string prefix, const std::string& common)
      : directory_(std::make_shared<const LockDirectory>(directory, common)),
        markers_(directory),
        events_(directory),
        statistics_(directory),
        prefix_(std::move(prefix)) {}

  std::string describe() const override { return "local:" + directory_->path(); }
  bool has_leases() const override { return false; }

  std::unique_ptr<LockSession> session(Claim claim) override {
    return std::make_unique<LocalSession>(directory_, markers_, events_, prefix_, std::move(claim));
  }

  Result<LockState> inspect(const LockName& lock, Instant, Interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override;

  Result<Eviction> ask_stop(const LockName& lock, const Holder& shown, const StopRequest& request,
                            Instant deadline) override {
    return end_by_force(Force::ask, *directory_, lock, shown, request, deadline);
  }
  Result<Eviction> remove(const LockName& lock, const Holder& shown, const StopRequest& request,
                          Instant deadline) override {
    return end_by_force(Force::remove, *directory_, lock, shown, request, deadline);
  }
  Result<std::optional<Marker>> marker(const LockName& lock, const std::string& key, Instant) override {
    return markers_.find(lock.key, key);
  }
  Result<bool> clear_marker(const LockName& lock, const std::string& key, Instant) override {
    return markers_.clear(lock.key, key);
  }
  Result<std::vector<Finding>> examine(Duration, Instant, Interrupt) override {
    std::vector<Finding> findings = examine_directory(*directory_);
    for (const auto& fault : {events_.examine(), statistics_.examine(), markers_.examine()})
      if (fault) findings.push_back(*fault);
    if (!directory_->common().empty()) findings.push_back(examine_common_directory(directory_->common()));
    return findings;
  }
  Result<std::vector<GroupStatistics>> statistics(Instant, Interrupt) override { return statistics_.read(); }
  bool notes_events() const override { return false; }
  Status note(const Event& event, Instant, Interrupt) override {
    auto logged = events_.append(event);
    if (event.kind == EventKind::stop_requested) return logged;
    auto counted = statistics_.add(group_of(event.lock.name, event.group), event);
    return logged ? counted : logged;
  }
  Result<EventPage> events(const EventQuery& query, Instant, Interrupt) override {
    return events_.read(query);
  }

 private:
  const std::shared_ptr<const LockDirectory> directory_;
  const Markers markers_;
  const EventFile events_;
  const StatisticsFile statistics_;
  const std::string prefix_;
};

Result<LockState> LocalStore::inspect(const LockName& lock, Instant, Interrupt) {
  const std::string file_name = lock_file_name(lock.key);
  CommonLock common(directory_->common(), file_name);
  if (auto ours = survey(*directory_, lock); ours && has_every_hold(*ours, common)) return ours;
  // First, so that a hold of ours that just begins is shown with all its details.
  KLOCK_TRY(holds, holds_of(common));
  KLOCK_TRY(state, survey(*directory_, lock));
  add_holds(state, holds);
  if (state.occupancy == Occupancy::free) {
    sweep(*directory_, file_name);
    common.tidy();
  }
  return state;
}

// Then no other user can hold it.
bool is_ours_alone(const LockState& state) {
  return state.mode == Mode::exclusive && state.holders.size() == 1 && !state.holders.front().id.empty();
}

Result<std::vector<LockState>> LocalStore::list(const std::string& pattern, Instant deadline,
                                                Interrupt interrupt) {
  KLOCK_TRY(states, survey_all(*directory_, prefix_, pattern, deadline, interrupt));
  if (pattern.empty()) sweep_all(*directory_, states);
  std::map<std::string, std::size_t> listed;  // by the name of its file
  for (const LockState& state : states) listed.emplace(lock_file_name(state.lock.key), listed.size());
  for (const auto& [file_name, slots] : common_locks(directory_->common())) {
    if (!may_match(file_name, prefix_, pattern)) continue;
    const auto known = listed.find(file_name);
    if (known != listed.end() && is_ours_alone(states[known->second])) continue;
    CommonLock common(directory_->common(), file_name);
    if (pattern.empty()) common.tidy(slots);
    const auto holds = holds_of(common);
    if (!holds || holds->empty()) continue;
    if (known != listed.end()) {
      add_holds(states[known->second], *holds);
    } else if (const auto key = lock_file_key(file_name); key && key->starts_with(prefix_)) {
      const LockName lock{key->substr(prefix_.size()), *key};
      if (!matches(lock.name, pattern)) continue;
      KLOCK_TRY(state, inspect(lock, deadline, interrupt));
      if (state.occupancy != Occupancy::free) states.push_back(std::move(state));
    }
  }
  std::sort(states.begin(), states.end(),
            [](const LockState& a, const LockState& b) { return a.lock.name < b.lock.name; });
  return states;
}

}  // namespace

std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix) {
  return open_local_store(directory, prefix, is_default_directory(directory) ? k_common_directory : "");
}

std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix,
                                            const std::string& common) {
  return std::make_unique<LocalStore>(directory, prefix, common);
}

std::optional<Finding> missing_exclusion(const std::string& directory) {
  if (!is_default_directory(directory)) return std::nullopt;
  Finding finding = examine_common_directory(k_common_directory);
  if (finding.severity == Severity::ok) return std::nullopt;
  return finding;
}

}  // namespace klock
