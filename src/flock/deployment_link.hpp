// SPDX-License-Identifier: MIT
// Guesses whether a file lies in one release of an application, so that its real path differs between hosts
// and changes with each deployment. The result is good for a warning only.
#pragma once

#include <string>

namespace klock {

// `real` is the file's real path. `typed` is the path as the user wrote it, or empty for a descriptor. Reads
// the links beside the directories of the path, and for a descriptor the calling script's path in /proc.
bool is_below_deployment_link(const std::string& real, const std::string& typed);

}  // namespace klock
