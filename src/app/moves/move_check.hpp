// SPDX-License-Identifier: MIT
// The checks of the gate (app/gate) against work that would be repeated, or started despite its pause,
// because the store has changed. witness.hpp has the records.
#pragma once

#include "app/moves/witness.hpp"
#include "app/requests.hpp"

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

  // False: all checks would succeed without a request.
  bool is_needed() const { return !paused_.empty() || memo_ || may_be_marked_; }

  // Each writes nothing, and passes work that is done. Errors: the store's, and its refusal. If the store
  // denies us a read, this check and the later ones pass, as the take shows a refused login again.
  Status check_unmoved_pause(Interrupt interrupt);  // refused
  Status check_lost_marks(Interrupt interrupt);     // config
  Status check_unmoved_marks(Interrupt interrupt);  // refused; call it after check_lost_marks()
  Status check_missing_url(Interrupt interrupt);    // config

  // Reading all marks twice would slow each invocation down after a move. So once the server has a witness,
  // check_unmoved_marks() leaves the look at the default store to the batch. This is that store then, and
  // otherwise nullptr.
  MarkStore* host_marks_to_check() const {
    return is_left_to_batch_ ? host_->store->facets().marks : nullptr;
  }
  // The refusal of pending `work`, which the default store has marked.
  Error marked_on_host(const std::string& work) const;

 private:
  // What the server has beside the marks of the work.
  struct ServerRecords {
    bool has_waiver = false;
    bool has_witness = false;
    bool has_witness_of_memo = false;
  };

  std::optional<Memo> memo_in(const HostStore& host) const;
  Result<ServerRecords> read_records(Interrupt interrupt) const;
  Status unless_denied(const Error& error);
  Status refuse_if_pending(Error refusal, Interrupt interrupt);
  std::string moving_command(const LockName& lock) const;
  std::string clearing_hint() const { return "; or, to do the work again: " + work_.clear_command; }

  const Context& context_;
  const PlannedWork work_;
  const bool is_on_server_ = !context_.store->capabilities().host_only;
  std::optional<Context> host_;                     // the default store, once it is needed
  std::vector<std::pair<LockName, Pause>> paused_;  // there
  std::optional<Memo> memo_;                        // if it may lead to a refusal
  bool may_be_marked_ = false;                      // in the default store
  ServerRecords records_;                           // as check_lost_marks() has read them
  bool is_left_to_batch_ = false;
  bool is_denied_ = false;
};

// For the doctor, on a server: names the jobs that a MoveCheck would refuse because of the default store.
// Reads all marks of that store. nullopt: there are none, or that cannot be told.
std::optional<Finding> examine_move(const Context& context);

}  // namespace klock
