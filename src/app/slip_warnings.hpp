// SPDX-License-Identifier: MIT
// Warns of values in a request that are valid, but almost surely not what the user has meant. No value is
// corrected, because other hosts may have the same slip. Slips in the order of the words are found by
// cli/forgotten_name.hpp, and those in the URL and the prefix by load_settings(). See also
// command_warnings.hpp and once_warnings.hpp. Nothing here asks the store; lookup/similar_locks.hpp does.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

// Whether `name` is like `a,b` or `gpu:0-3`.
bool is_list_or_range(const std::string& name);

// For `text`, which is `name` or another name or key of the same request.
void warn_of_missing_part(const std::string& text, const std::string& name, const Context& context);
// Leaves the forms with braces to warn_of_slips_in_name().
void warn_of_variable_in_name(const std::string& name, const Context& context);

// `key` is the value of --key.
void warn_of_slips_in_name(const std::string& name, const std::optional<std::string>& key,
                           const Context& context);
void warn_of_slips_in_options(const RunRequest& request, const Context& context);
// For the real `path` of the file of `klock flock`. `with_links` comes from path_with_links().
void warn_of_slips_in_path(const std::string& path, const Context& context, const std::string& with_links);

}  // namespace klock
