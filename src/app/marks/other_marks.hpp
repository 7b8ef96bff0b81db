// SPDX-License-Identifier: MIT
// Finds work that is marked in another state directory of this host. Such a mark cannot skip the work, since
// a user could then make root's job look done. But it keeps the work from being done twice.
#pragma once

#include "app/context.hpp"
#include "jobs/host_store.hpp"

namespace klock {

// Asks the user's other directories, and for root at a terminal or under sudo those of all users. Blocks for
// about two seconds at most, and names the directories that fail in a warning about `subject`. Only the
// default store has other directories.
std::vector<OtherMarks> read_other_marks(const Context& context, const std::string& subject,
                                         const std::vector<MarkName>& marks);

// "run the line as that user (sudo -u ann)"
std::string run_as_user_hint(uid_t uid);

// The refusal of `work`, which `place` has marked.
Error marked_elsewhere(const std::string& work, const OtherMarks& place);

// For the work of --once. Errors: refused, from marked_elsewhere().
Status check_other_marks(const Context& context, const LockName& lock, const Once& once);

// See HostStore::check_earlier_number().
Status check_earlier_number(const Context& context);

}  // namespace klock
