// SPDX-License-Identifier: MIT
#include "store/local/directory/incremental_gc.hpp"

#include "util/files/directory.hpp"
#include "util/random.hpp"

#include <sys/stat.h>

namespace klock {
namespace {

constexpr int k_most_needed_files = 8;
constexpr int k_most_other_files = 256;
// On average, one call in (the directory's size in bytes / k_bytes_per_call) checks all files. A directory
// grows by 20 to 50 bytes with each entry, so it grows by about a quarter between two full collections.
constexpr off_t k_bytes_per_call = 128;

}  // namespace

void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage,
                          bool in_series) {
  const Directory entries = open_directory(directory);
  struct stat info {};
  if (!entries || fstat(dirfd(entries.get()), &info) != 0) return;
  const bool all = random_below(static_cast<std::uint64_t>(info.st_size / k_bytes_per_call + 1)) == 0;
  if (in_series && !all) return;
  for (int needed = 0, others = 0; all || (needed < k_most_needed_files && others < k_most_other_files);) {
    const dirent* const entry = readdir(entries.get());
    if (entry == nullptr) return;
    if (!is_ours(entry->d_name))
      ++others;
    else if (!collect_garbage(entry->d_name))
      ++needed;
  }
}

}  // namespace klock
