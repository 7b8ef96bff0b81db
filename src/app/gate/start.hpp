// SPDX-License-Identifier: MIT
// One start of a line of `run`, `each` or `flock` with a command, as the checks of the gate see it.
#pragma once

#include "app/each/item_marks.hpp"
#include "app/jobs/output_file.hpp"
#include "app/run/plan.hpp"

namespace klock {

// The kinds of line. They are bits, so that a check can be for several.
enum LineKind : unsigned {
  k_plain_run = 1,
  k_once_run = 2,
  k_flock_run = 4,
  k_invocation = 8,  // of `klock each`
  k_preview = 16,    // `klock each NAME echo`
  k_clear = 32       // `klock each --clear`
};

// The members that a kind of line does not need stay empty.
struct Start {
  const RunRequest& request;
  const Context& context;
  LineKind kind;
  const EachRequest* each = nullptr;  // `request`, for the last three kinds

  // The checks make these.
  Plan plan = {};
  OutputFile output = {};
  std::optional<ItemLine> item_line = {};
  std::optional<ItemNames> item_names = {};
  ListText list = {};
  std::optional<Batch> batch = {};
  Fd against_other_hosts = {};  // see MarkStore::exclude_other_hosts()
  std::optional<MoveCheck> moves = {};

  // The caller sets these before the stage that looks at them.
  Interrupt interrupt = {};              // for Stage::store
  std::optional<Error> take_error = {};  // for Stage::take
  std::optional<Mark> mark = {};         // for Stage::mark
  ItemFindings items = {};               // for Stage::items

  // A check that fails may set these for the job's record.
  std::optional<std::string> stored_reason = {};  // in place of the message; "": no text
  bool is_work_of_other_user = false;
};

}  // namespace klock
