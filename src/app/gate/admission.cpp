// SPDX-License-Identifier: MIT
#include "app/gate/admission.hpp"

namespace klock {
namespace {

bool refuse_run(Run& run, const Gate& gate, const Error& error) {
  run.outcome.failed(error, gate.refuse(error, run.context(), run.failed_name()));
  return false;
}

bool admit_holder(Run& run, Gate& gate) {
  const Status passed = gate.pass(Stage::held);
  if (passed) return true;
  run.command.reset();
  run.locks->give_up(passed.error().what);
  forget_attempt_of_root(run);
  return refuse_run(run, gate, passed.error());
}

}  // namespace

bool admit_line(Run& run, Gate& gate) {
  if (const Status passed = gate.pass(Stage::line); !passed) return refuse_run(run, gate, passed.error());
  prepare_admitted_run(run, gate);
  return true;
}

void prepare_admitted_run(Run& run, Gate& gate) {
  run.output = std::move(gate.start().output);
  prepare_run(run);
}

bool acquire_through_gate(Run& run, Gate& gate, AcquireOptions options) {
  Start& start = gate.start();
  // Without checks, the first attempt is sent before the guard is forked.
  if (gate.needs_store_checks())
    options.before_first_attempt = [&](Interrupt interrupt) {
      start.interrupt = interrupt;
      return gate.pass(Stage::store);
    };
  options.before_skip = [&](const Mark& mark) {
    start.mark = mark;
    return gate.pass(Stage::mark);
  };
  const Result<bool> acquired = acquire_locks(run, options);
  if (acquired) return *acquired && admit_holder(run, gate);
  // After a fallback, the error is not that of the store which has the job's record.
  if (!gate.has_failed_check() && run.fallback.fallback() == Fallback::none) {
    start.take_error = acquired.error();
    static_cast<void>(gate.pass(Stage::take));
  }
  return refuse_run(run, gate, acquired.error());
}

}  // namespace klock
