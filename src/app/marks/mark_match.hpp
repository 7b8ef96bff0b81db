// SPDX-License-Identifier: MIT
// Decides whether a mark counts for the work at hand, for `run --once` and for the items of `each`, and makes
// the notes by which it decides. Notes are a stored format. All functions but judge_success() are pure.
#pragma once

#include "app/marks/file_state.hpp"
#include "app/requests.hpp"
#include "jobs/mark_kinds.hpp"
#include "lease/lock_state.hpp"
#include "util/result.hpp"

namespace klock {

// Work for which there is a mark under its name and key.
struct WantedWork {
  enum class By { name, content, version } by = By::name;  // what has to be the same
  FileDetails file = {};                                   // unless by `name`
  std::string job = {}, work = {}, argv = {};              // of a run; see MarkNote
};

enum class MarkMatch {
  done,
  other_file,    // or another version
  grown_file,    // the mark is for a part of the file
  other_time,    // the file has the same size, but klock cannot compare its content
  needs_digest,  // ask again with FileDetails::digest; if that is not known, this means `other_time`
  other_job
};
MarkMatch match_mark(const MarkNote& note, const WantedWork& wanted);

// The work of `run --once` for the job `job`.
WantedWork work_of_run(const RunRequest& request, const std::string& job);
// For a run that has found `mark`. Errors: config, if that is for other work.
Status check_mark_of_run(const Mark& mark, const WantedWork& wanted);

// What the command of an item has earned by succeeding.
struct ItemSuccess {
  enum class Earns {
    done,          // a mark by which the item is done
    failing_mark,  // a mark by which it fails until somebody clears it, as its file has grown
    nothing        // its file is no longer the listed version
  } earns;
  MarkNote note = {};    // of the mark
  FileState after = {};  // the item's file
};
// `by` is what the batch compares. Blocks only if `before`, the file at `path` before the command, is
// regular.
ItemSuccess judge_success(std::string_view path, const FileDetails& before, WantedWork::By by);

// The note of an item, from its file before and after the command. It is empty unless `before` is regular.
MarkNote note_of_file(const FileDetails& before, const FileDetails& after);

}  // namespace klock
