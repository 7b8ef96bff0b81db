// SPDX-License-Identifier: MIT
// Warns if a name is probably meant as another lock. Unlike app/slip_warnings.hpp, these functions mostly
// need proof that the other lock is in use, and ask the store for it. A store that fails gives no warning.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

// For a name that may be meant as the key of a lock. May ask the store, which takes 250 ms at most.
void warn_of_prefixed_name(const std::string& name, const Context& context);
// For `run` and `acquire`, whose name may be meant as such a key, or as a file of `klock flock`. If the name
// looks like either, this may ask the store, which takes a second at most.
void warn_of_similar_lock(const std::string& name, bool is_maintenance, const Context& context);
// For the request of `run` and `acquire`: the same, and what else suggests that its name or key means another
// lock.
void warn_of_other_lock_meant(const LockRequest& request, bool is_maintenance, const Context& context);
// For `acquire --for`, whose name may be meant as a list, or as all items of a pool. Reads the log, for 500
// ms at most.
void warn_of_several_names(const AcquireRequest& request, const Context& context);
// For a name that `status` or `wait` has found free. Asks the store only about a list, for 500 ms at most.
void warn_of_slips_in_free_name(const std::string& name, const Context& context);
// For a name that `wait` has found free, and that may be meant as all items of a pool. Takes 750 ms at most.
void warn_of_busy_items(const std::string& name, const Context& context);
// For the real `path` of the file of `klock flock`, which may differ on other hosts. `typed` is the path as
// the user wrote it, if any. Includes warn_of_slips_in_path(). Takes 750 ms at most.
void warn_of_other_path_meant(const std::string& path, const Context& context, const std::string& typed = {});

}  // namespace klock
