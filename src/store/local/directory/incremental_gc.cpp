// SPDX-License-Identifier: MIT
#include "store/local/directory/incremental_gc.hpp"

#include "util/files/directory.hpp"
#include "util/random.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <random>
#include <vector>

namespace klock {
namespace {

constexpr int k_most_needed_files = 8;
constexpr std::size_t k_most_other_files = 256;
// On average, one call in (the directory's size in bytes / k_bytes_per_call) is thorough. A directory
// grows by 20 to 50 bytes with each entry, so a small directory grows by about a quarter between two such
// calls.
constexpr off_t k_bytes_per_call = 128;

// A random sample, in random order, of all our files or else of the first. The files that are still needed
// gather at the start of the directory, so checking in its order would soon find nothing else.
std::vector<std::string> sample_of_files(DIR* entries, bool (*is_ours)(std::string_view name),
                                         std::size_t most, bool of_all) {
  std::mt19937_64 random(random_below(UINT64_MAX));
  std::vector<std::string> sample;
  for (std::size_t seen = 0, others = 0; of_all || (seen < most && others < k_most_other_files);) {
    const dirent* const entry = readdir(entries);
    if (entry == nullptr) break;
    if (!is_ours(entry->d_name))
      ++others;
    else if (++seen <= most)
      sample.emplace_back(entry->d_name);
    else if (const std::size_t place = random() % seen; place < sample.size())
      sample[place] = entry->d_name;
  }
  std::ranges::shuffle(sample, random);
  return sample;
}

}  // namespace

void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage, bool is_item) {
  const Directory entries = open_directory(directory);
  struct stat info {};
  if (!entries || fstat(dirfd(entries.get()), &info) != 0) return;
  const std::size_t most = is_item ? k_most_checked_for_items : k_most_checked_files;
  // Each call adds a file, so thorough calls must be frequent enough to keep up in a large directory too. At
  // this rate they remove as many files as are added once two files in five have expired.
  const off_t period = std::min(info.st_size / k_bytes_per_call + 1, static_cast<off_t>(2 * most / 5));
  const bool is_thorough = random_below(static_cast<std::uint64_t>(period)) == 0;
  if (is_item && !is_thorough) return;
  int surplus = 0;  // of the needed files over the removed ones
  for (const std::string& name : sample_of_files(entries.get(), is_ours, most, is_thorough)) {
    surplus += collect_garbage(name) ? -1 : 1;
    if (!is_thorough && surplus >= k_most_needed_files) return;
  }
}

}  // namespace klock
