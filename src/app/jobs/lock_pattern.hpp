// SPDX-License-Identifier: MIT
// Finds the locks that a shell pattern means. Each request has --store-timeout. Errors: the store's.
#pragma once

#include "app/context.hpp"

#include <vector>

namespace klock {

// The locks in use whose names, or whose files, match `pattern`.
Result<std::vector<LockState>> list_matching(const Context& context, const std::string& pattern,
                                             Interrupt interrupt = {});

// Whether a typed name is a pattern: it has a wildcard, and is neither a URL nor the name of a job.
Result<bool> is_pattern(const Context& context, const std::string& name,
                        const std::optional<std::string>& key);

// list_matching(), and the other locks under which matching jobs are running. With `with_idle_jobs`, also the
// free locks of matching jobs. Without a star, `pattern` may be just a name, so a user who may not list the
// locks then gets none.
Result<std::vector<LockState>> locks_of_pattern(const Context& context, const std::string& pattern,
                                                bool with_idle_jobs, Interrupt interrupt = {});

}  // namespace klock
