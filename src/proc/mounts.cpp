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

}  // namespace

// A line is "36 35 98:0 /root /place rw [OPTIONAL...] - TYPE SOURCE OPTIONS".
std::optional<Mount> mount_of(const std::string& path) {
  const Fd file(open(path.c_str(), O_PATH | O_CLOEXEC));
  const std::string info = read_small_file("/proc/self/fdinfo/" + std::to_string(file.get()), 256);
  const std::string id = std::to_string(number_after<int>(info, "mnt_id:\t")) + " ";
  for (const std::string& line :
       split_at(read_small_file("/proc/self/mountinfo", k_largest_mount_table), '\n')) {
    if (!line.starts_with(id)) continue;
    const auto words = split_at(line, ' ');
    const auto dash = std::find(words.begin(), words.end(), "-");
    if (words.end() - dash > 2)
      return Mount{makedev(leading_number<unsigned>(words[2]), number_after<unsigned>(words[2], ":")),
                   dash[1], words[3]};
  }
  return std::nullopt;
}

bool lacks_file_system(pid_t pid, const Mount& mount) {
  const std::string table = read_small_file(in_proc(pid, "mountinfo"), k_largest_mount_table);
  const std::string device = std::to_string(major(mount.device)) + ':' + std::to_string(minor(mount.device));
  return !table.empty() && table.find(' ' + device + ' ') == table.npos;
}

}  // namespace klock
