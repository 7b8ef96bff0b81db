// SPDX-License-Identifier: MIT
// Guesses whether a file lies in one release of an application, so that its real path differs between hosts
// and changes with each deployment. The result is good for a warning only.
#pragma once

#include <string>

namespace klock {

// Guesses the absolute path by which the user has reached the file whose real path is `real`. `typed` is the
// path as the user wrote it, or empty for a descriptor; the calling script's path is then read from /proc.
std::string path_with_links(const std::string& real, const std::string& typed);

// `with_links` comes from path_with_links(). Reads the links beside the directories of the path.
bool is_below_deployment_link(const std::string& real, const std::string& with_links);

}  // namespace klock
