// SPDX-License-Identifier: MIT
// What `status`, `jobs` and `watch` say about a batch. All texts are safe for a terminal, and have no
// newline.
#pragma once

#include "jobs/batch_status.hpp"

namespace klock {

std::string progress_bar(const BatchCounts& counts, std::size_t cells);  // "[######....]"
std::string done_of_items(const BatchCounts& counts);                    // "1204/2000"
std::string time_to_go(const BatchCounts& counts);                       // "4m05s"; "" without an estimate

// "its output is in db1:/var/log/backup.log"
std::string describe_output_file(const std::string& host, const std::string& path);

// One line about `failure`, with the lines of its output one after the other.
std::string failure_line(const ItemFailure& failure);

// The lines for each of the `most` newest failures, a line with the number of the others, and one
// that says how to dismiss them.
std::vector<std::string> failure_lines(const BatchStatus& batch, std::size_t most);

// The lines of `klock status` about the batch `name`: its counts, the oldest of its running items, and its
// newest failures. The running items are those of `locks` that are held exclusively.
std::vector<std::string> batch_lines(const std::string& name, const BatchStatus& batch,
                                     const std::vector<LockState>& locks, bool has_bar);

}  // namespace klock
