// SPDX-License-Identifier: MIT
// The functions of the gate's checks. gate.cpp says when each is called, and for which lines. A check may
// rely on what the earlier ones have made. For a dry run, none creates anything.
#pragma once

#include "app/gate/start.hpp"

namespace klock {

// Start::moves, which the first call makes. Precondition: Stage::line is passed.
MoveCheck& move_check_of(Start& start);

namespace checks {

Status placeholders(Start& start);  // makes item_line
Status pipefail(Start& start);
Status values(Start& start);   // makes plan
Status options(Start& start);  // makes item_names
Status standard_output(Start& start);
Status owner(Start& start);
Status program(Start& start);
Status source_of_list(Start& start);
Status list(Start& start);         // makes list and batch
Status output(Start& start);       // makes output
Status other_hosts(Start& start);  // makes against_other_hosts

Status unmoved_pause(Start& start);
Status lost_marks(Start& start);
Status unmoved_marks(Start& start);
Status missing_url(Start& start);

Status access(Start& start);
Status eviction(Start& start);
Status fit(Start& start);

Status job_of_mark(Start& start);

Status place_of_mark(Start& start);
Status flush(Start& start);
Status earlier_number(Start& start);
Status other_directories(Start& start);

Status unmoved_items(Start& start);
Status first_take(Start& start);
Status items_in_other_directories(Start& start);
Status listed_files(Start& start);

}  // namespace checks
}  // namespace klock
