// SPDX-License-Identifier: MIT
// The gate, through which each line passes before its work: `run`, `each`, `flock` with a command, and their
// dry runs. gate.cpp lists all checks in their order.
#pragma once

#include "app/gate/start.hpp"

namespace klock {

// When a check can be made.
enum class Stage {
  options,   // while the command line is parsed (cli/)
  file,      // while `klock flock` opens and locks its file; see refuse_file()
  settings,  // in open_context()
  line,      // before any request for a lock
  store,     // before the first attempt. A wait for the store repeats these checks
  take,      // the store has answered an attempt with an error
  mark,      // an attempt has found the mark of --once
  held,      // the line has its locks
  items      // a batch has read its marks, and has started no item
};

// When a failed check counts as a failure of the job. refusal_record.hpp has the exceptions.
enum class Recorded {
  never,
  if_watched,  // if the job has a record, or the line has --expect
  always
};

// What the record says in a store that others can read. The default store gets the message.
enum class Shares {
  message,
  reason  // since the message may have a path, an item or a word of the command
};

struct Check {
  const char* reason;  // as "WHAT KLOCK CHECKS" in klock-run(1) has it
  Stage stage;
  unsigned lines;              // LineKind
  Status (*function)(Start&);  // nullptr for the first three stages, which come before there is a Start
  Recorded recorded = Recorded::if_watched;
  Shares shares = Shares::message;
  bool is_for_dry_run = true;
};

// For the main thread. The checks block for as long as the store, the file system or the list does.
class Gate {
 public:
  // `request` and `context` must outlive the gate.
  Gate(const RunRequest& request, const Context& context, LineKind kind) : start_{request, context, kind} {}
  Gate(const RunRequest& request, const Context& context);  // for `klock run`
  Gate(const EachRequest& request, const Context& context);

  Start& start() { return start_; }

  // Makes the checks of `stage` that apply to the line, up to the first that fails. Errors: its refusal; the
  // store's.
  Status pass(Stage stage);
  // Whether Stage::store would make a request. Precondition: Stage::line is passed.
  bool needs_store_checks();
  bool has_failed_check() const { return failed_ != nullptr; }  // in the last pass()

  // Prints `error`, which has ended the line, and returns its exit status. If it comes from the last pass(),
  // also records it for the job. `shown` is the store, and `name` the lock, that the message names.
  int refuse(const Error& error, const Context& shown, const std::string& name) const;
  int refuse(const Error& error) const { return refuse(error, start_.context, start_.request.name); }

 private:
  Start start_;
  const Check* failed_ = nullptr;
};

// Like Gate::refuse(), for Stage::file. The settings are loaded only for the record.
int refuse_file(const FlockRequest& request, const Error& error);

}  // namespace klock
