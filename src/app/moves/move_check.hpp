// SPDX-License-Identifier: MIT
// Refuses work that would be repeated, or started despite its pause, because the store has changed. "WHAT
// KLOCK REFUSES" in klock-dump(1) has the rules, and witness.hpp the records.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"
#include "jobs/host_store.hpp"

namespace klock {

// A run, or an invocation of `klock each`. Its functions may block, and their errors are the store's.
struct PlannedWork {
  const LockRequest& request;
  LockName lock;
  std::optional<LockName> job_lock = {};  // see Plan::job_lock
  std::string job = lock.name;
  std::optional<std::string> key = {};  // of its marks. The members below count only with one
  std::string clear_command = {};       // for a hint
  std::function<Result<bool>(Interrupt)> is_pending = {};  // whether the line's store lacks some of its marks
  std::function<bool(const Context& host)> may_be_marked_on_host = {};  // quick; the server is not asked
  // Names some pending work that the default store `host` would skip; "": there is none.
  std::function<Result<std::string>(const Context& host, Interrupt)> find_marked_on_host = {};
  bool is_batch = false;
};

class MoveCheck {
 public:
  // Looks only at this host. That takes three system calls for work without a key and without --job.
  MoveCheck(const Context& context, PlannedWork work);

  // False: run() would succeed without a request.
  bool is_needed() const { return !paused_.empty() || memo_ || may_be_marked_; }
  // Writes nothing, and leaves out what this user may not read. Errors: refused and config, which
  // has_refused() then tells; the store's.
  Status run(Interrupt interrupt);
  bool has_refused() const { return has_refused_; }

  // Reading all marks twice would slow each invocation down after a move. So once the server has a witness,
  // run() leaves the look at the default store to the batch. This is that store then, and otherwise
  // nullptr.
  MarkStore* host_marks_to_check() const {
    return is_left_to_batch_ ? host_->store->facets().marks : nullptr;
  }
  // The refusal of pending `work`, which the default store has marked.
  Error marked_on_host(const std::string& work) const;

 private:
  Result<std::optional<Error>> find_refusal(Interrupt interrupt);
  Result<std::optional<Error>> check_marks(Interrupt interrupt);
  Result<std::optional<Error>> if_pending(Error refusal, Interrupt interrupt) const;
  std::string moving_command(const LockName& lock) const;
  std::string clearing_hint() const { return "; or, to do the work again: " + work_.clear_command; }

  const Context& context_;
  const PlannedWork work_;
  std::optional<Context> host_;                     // the default store, once it is needed
  std::vector<std::pair<LockName, Pause>> paused_;  // there
  std::optional<Memo> memo_;                        // if it may lead to a refusal
  bool may_be_marked_ = false;                      // in the default store
  bool is_left_to_batch_ = false;
  bool has_refused_ = false;
};

// Wraps `inner`, so that its first attempt follows a successful MoveCheck::run(). A wait for the store thus
// covers the check too.
std::unique_ptr<Acquisition> after_move_check(MoveCheck& check, LockStore& store,
                                              std::unique_ptr<Acquisition> inner);

// For the doctor, on a server: names the jobs that a MoveCheck would refuse because of the default store.
// Reads all marks of that store. nullopt: there are none, or that cannot be told.
std::optional<Finding> examine_move(const Context& context);

}  // namespace klock
