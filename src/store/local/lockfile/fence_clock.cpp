// SPDX-License-Identifier: MIT
#include "store/local/lockfile/fence_clock.hpp"

#include "proc/procfs.hpp"
#include "util/files/directory.hpp"
#include "util/text/number.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>

namespace klock {
namespace {

// The start of the link's name. No lock file has such a name: see lock_file_name().
constexpr std::string_view k_prefix = ".epoch-";

// A time before 2000 means that the clock was never set: this boot's fences would be far below the last
// boot's. Above 2^53, JSON and Lua readers could not tell one fence from the next. Any time in between is
// accepted, however far from the wall clock, which may be wrong just now. (A user who can put wrong links
// here can also remove the files of held locks.)
bool is_plausible(std::int64_t boot_wall_us) {
  constexpr std::int64_t k_year_2000_us = 946'684'800'000'000;
  constexpr std::int64_t k_exact = std::int64_t{1} << 53;
  return boot_wall_us >= k_year_2000_us && boot_wall_us < k_exact;
}

std::int64_t boot_us() {
  return std::chrono::duration_cast<std::chrono::microseconds>(BootClock::now().time_since_epoch()).count();
}

// Returns the boot time that the link stores. After nullopt, errno is that of readlink(2), or 0 if the link's
// target is not a plausible time.
std::optional<std::int64_t> read_link(const std::string& path) {
  std::array<char, 32> target{};
  const ssize_t length = readlink(path.c_str(), target.data(), target.size());
  if (length < 0) return std::nullopt;
  const auto value = to_number<std::int64_t>({target.data(), static_cast<std::size_t>(length)});
  errno = 0;
  if (!value || !is_plausible(*value)) return std::nullopt;
  return value;
}

}  // namespace

FenceClock::FenceClock(const std::string& directory, Wall wall)
    : directory_(directory + "/"),
      name_(boot_id().empty() ? std::string() : std::string(k_prefix) + boot_id()),
      wall_(wall) {}

std::uint64_t FenceClock::now_us() const {
  const auto base = boot_wall_us();
  return static_cast<std::uint64_t>(base ? *base + boot_us() : std::max<std::int64_t>(wall_(), 0));
}

std::optional<std::int64_t> FenceClock::boot_wall_us() const {
  if (name_.empty()) return std::nullopt;
  const std::string path = directory_ + name_;
  // A wrong link is left in place: two processes that replaced it at once could not agree on which link
  // counts.
  if (const auto made = read_link(path); made || errno != ENOENT) return made;
  // Read the wall clock before BootClock: if we are frozen in between, fences end up behind the wall clock,
  // which is harmless. Fences ahead of the wall clock could be greater than those of the next boot.
  const std::int64_t wall = wall_();
  const std::int64_t base = wall - boot_us();
  if (!is_plausible(base)) return std::nullopt;
  if (symlink(std::to_string(base).c_str(), path.c_str()) != 0) return read_link(path);
  forget_other_boots();
  return base;
}

void FenceClock::forget_other_boots() const {
  const Directory entries = open_directory(directory_);
  if (!entries) return;
  while (const dirent* entry = readdir(entries.get())) {
    const std::string path = directory_ + entry->d_name;
    if (std::string_view(entry->d_name).starts_with(k_prefix) && entry->d_name != name_ && read_link(path))
      unlink(path.c_str());
  }
}

}  // namespace klock
