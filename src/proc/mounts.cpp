// SPDX-License-Identifier: MIT
#include "proc/mounts.hpp"

#include "proc/procfs.hpp"
#include "util/fd.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <sys/sysmacros.h>

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_largest_mount_table = std::size_t{64} << 20;

// The kernel writes white space and backslashes as a backslash and three octal digits.
std::string unescaped_path(std::string_view word) {
  std::string path;
  for (std::size_t at = word.find('\\'); at != word.npos && at + 3 < word.size(); at = word.find('\\')) {
    unsigned char byte = 0;
    std::from_chars(word.data() + at + 1, word.data() + at + 4, byte, 8);
    path.append(word.substr(0, at)) += static_cast<char>(byte);
    word.remove_prefix(at + 4);
  }
  return path.append(word);
}

}  // namespace

// A line is "36 35 98:0 /root /point rw [OPTIONAL...] - TYPE SOURCE OPTIONS". SOURCE may be empty.
std::vector<Mount> parse_mounts(std::string_view mountinfo) {
  std::vector<Mount> mounts;
  for (const std::string& line : split_at(mountinfo, '\n')) {
    const auto words = split_at(line, ' ');
    const auto dash = std::ranges::find(words, "-");
    if (dash - words.begin() < 5 || words.end() - dash < 3) continue;
    mounts.push_back(
        {.id = leading_number<int>(words[0]),
         .parent = leading_number<int>(words[1]),
         .device = makedev(leading_number<unsigned>(words[2]), number_after<unsigned>(words[2], ":")),
         .type = dash[1],
         .root = unescaped_path(words[3]),
         .point = unescaped_path(words[4]),
         .is_read_only = words.back() == "ro" || words.back().starts_with("ro,")});
  }
  return mounts;
}

std::vector<Mount> read_mounts() {
  return parse_mounts(read_small_file("/proc/self/mountinfo", k_largest_mount_table));
}

std::optional<Mount> mount_of(const std::string& path, const std::vector<Mount>& mounts) {
  const Fd file(open(path.c_str(), O_PATH | O_CLOEXEC));
  if (!file) return std::nullopt;
  const std::string info = read_small_file("/proc/self/fdinfo/" + std::to_string(file.get()), 256);
  const auto found = std::ranges::find(mounts, number_after<int>(info, "mnt_id:\t"), &Mount::id);
  return found == mounts.end() ? std::nullopt : std::optional(*found);
}

bool lacks_file_system(pid_t pid, const Mount& mount) {
  const std::string table = read_small_file(in_proc(pid, "mountinfo"), k_largest_mount_table);
  const std::string device = std::to_string(major(mount.device)) + ':' + std::to_string(minor(mount.device));
  return !table.empty() && table.find(' ' + device + ' ') == table.npos;
}

}  // namespace klock
