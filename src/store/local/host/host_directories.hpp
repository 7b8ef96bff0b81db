// SPDX-License-Identifier: MIT
// The default store's view of the state directories of this host: its own, the user's others, and for root
// those of all users.
#pragma once

#include "jobs/host_store.hpp"
#include "store/local/history/memos.hpp"
#include "store/local/host/visit.hpp"

#include <atomic>
#include <map>
#include <set>

namespace klock {

// For the thread that uses the store, except the two functions that note expectations.
class HostDirectories final : public HostStore {
 public:
  // `locks` is the store of `state`, and must outlive this object. Touches no file.
  HostDirectories(LockStore& locks, StateDirectory state, std::string prefix)
      : locks_(locks), state_(std::move(state)), prefix_(std::move(prefix)) {}

  Status check_account() override;
  Status check_place() override;
  Status foresee_place() const override;
  Status check_earlier_number() const override { return has_view() ? check_earlier_accounts() : Status(); }
  Status check_view_of_users() const override;
  bool has_view() const override;
  std::vector<UserStore> user_stores(const JobFilter& is_wanted, std::optional<uid_t> user) override;
  std::vector<OtherMarks> other_marks(const std::vector<MarkName>& marks, bool of_all_users) override;
  std::vector<MissingDirectory> take_missing() override;
  std::optional<Pause> binding_pause_of_root(const LockName& lock) const override;
  std::optional<Memo> memo(const MarkName& work, const std::string& job) const override {
    return read_memo(state_, work, job);
  }
  void set_memo(const LockName& lock, const Memo& memo) const override { write_memo(state_, lock.key, memo); }
  void remove_memos(const std::set<std::string>& lock_keys, const MemoFilter& is_wanted) const override {
    erase_memos(state_, lock_keys, is_wanted);
  }

  // Call it before writing to the state directory. Creates and announces that directory, and lets root
  // maintain the accounts. Best effort.
  void announce();
  // Keeps the note that the job `name` has an expectation (accounts.hpp) up to date.
  void note_expectation(const std::string& name, bool is_expected) const;
  void note_expectations(const std::string& name,
                         std::string_view lines) const;  // by new lines of its record

  // These two are for the places of a pause beside our own state directory: the user's other directories, and
  // the account's entry. Errors: refused, system.
  Status spread_pause(const LockName& lock, const ProcessInfo& who, Duration time);
  Result<bool> end_spread_pause(const LockName& lock);

  Finding examine() const;  // for the doctor

  // The rest is for the stores of user_stores().
  LockStore& locks() const { return locks_; }
  const std::string& prefix() const { return prefix_; }
  std::string text_of_job(const std::string& name) const;  // see note_expected_job()
  // Returns `results` after it has noted their errors for take_missing().
  template <class T>
  VisitResults<T> noted(std::span<const Announcement> directories, VisitResults<T> results) {
    for (std::size_t i = 0; i < results.size(); ++i)
      if (!results[i]) note_missing(directories[i], results[i].error());
    return results;
  }

 private:
  Status foresee_state_directory() const;
  void drop_gone(uid_t uid, std::vector<Announcement>& directories);
  std::set<std::string> expected_elsewhere(uid_t uid) const;
  void note_unread_entry(uid_t uid, const std::string& why);
  std::vector<Announcement> directories_of(std::optional<uid_t> user);
  std::vector<Announcement> other_directories_of(std::optional<uid_t> user);
  std::vector<std::string> expected_names(const Announcement& directory) const;
  void note_missing(const Announcement& directory, const Error& error);

  LockStore& locks_;
  const StateDirectory state_;
  const std::string prefix_;
  std::atomic<bool> is_announced_ = state_.announced.has_value();
  bool has_tried_ = false;
  std::map<std::pair<uid_t, std::string>, Error> missing_;        // by the user and the announcement
  std::map<uid_t, std::map<std::string, Announcement>> dropped_;  // by drop_gone(); by the announcement
  std::vector<MissingDirectory> news_;
};

}  // namespace klock
