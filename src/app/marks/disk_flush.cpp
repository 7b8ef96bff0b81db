// SPDX-License-Identifier: MIT
#include "app/marks/disk_flush.hpp"

#include "config/setting_table.hpp"
#include "flock/file_name.hpp"
#include "util/files/descriptors.hpp"
#include "util/interrupt.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstring>

namespace klock {
namespace {

constexpr Duration k_time_for_other_disks = std::chrono::seconds(30);

// Goes by the text alone, and so touches no dead mount. In a chroot the table may lack the root.
MountPoint mount_point_above(const std::vector<MountPoint>& mounts, const std::string& path) {
  MountPoint found{.is_disk = true};
  for (const MountPoint& mount : mounts)
    if (mount.path.size() > found.path.size() &&
        (mount.path == "/" || (path + '/').starts_with(mount.path + '/')))
      found = mount;
  return found;
}

// `places` are mount points of one file system, of which we may be allowed to open only some.
void flush_any_of(const std::vector<std::string>& places) {
  for (const std::string& place : places)
    if (const Fd file(open(place.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)); file) {
      syncfs(file.get());
      return;
    }
}

// Flushes in a child, as a thread that is stuck in the kernel would keep klock from exiting.
struct BackgroundFlush {
  explicit BackgroundFlush(const std::vector<std::string>& places) : mount_point(places.front()) {
    std::array<int, 2> ends{-1, -1};
    if (pipe2(ends.data(), O_CLOEXEC) == 0) end.reset(ends[0]);
    const Fd childs = end ? above_stdio(Fd(ends[1])) : Fd();
    pid = childs ? fork() : -1;
    if (pid > 0) return;
    if (pid == 0) {
      close_all_but({childs.get()});
      detach_stdio(childs.get());
    }
    flush_any_of(places);
    if (pid == 0) _exit(0);
  }

  bool ends_by(Instant limit) const {
    if (pid < 0) return true;
    if (wait_ready(end.get(), POLLIN, limit, {}) != Ready::descriptor) return false;
    TEMP_FAILURE_RETRY(waitpid(pid, nullptr, 0));
    return true;
  }

  std::string mount_point;
  Fd end;  // a pipe that the child's exit closes
  pid_t pid = -1;
};

}  // namespace

// Returns "" for a path that is missing, or not on a disk.
std::string DiskFlush::real_path_on_disk(const std::string& path) const {
  if (!mount_point_above(mounts_, absolute_path(path)).is_disk) return {};
  const std::string real = real_path(path);
  return real.starts_with('/') && mount_point_above(mounts_, real).is_disk ? real : "";
}

void DiskFlush::watch_directory(const std::string& path) {
  const std::string real = real_path_on_disk(path);
  if (Fd directory(open(real.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)); directory)
    watched_.try_emplace(mount_point_above(mounts_, real).source, Watched{real, std::move(directory)});
}

void DiskFlush::watch_file(const std::string& path) {
  const std::string real = real_path_on_disk(path);
  if (!real.empty()) watch_directory(real.substr(0, real.rfind('/') + 1));
}

Status DiskFlush::run(const std::function<void(const std::string&)>& on_slow) const {
  std::map<std::string, std::vector<std::string>> others;
  // The work may have mounted a disk. The overlay of a container is on a disk that has its own entry.
  for (const MountPoint& mount : mount_points())
    if (mount.is_disk && !mount.is_read_only && !watched_.contains(mount.source) &&
        (mount.type != "overlay" || mount.path == "/"))
      others[mount.source].push_back(mount.path);
  const Instant limit = BootClock::now() + k_time_for_other_disks;
  std::vector<BackgroundFlush> flushes;
  for (const auto& [source, places] : others) flushes.emplace_back(places);
  Status flushed;
  for (const auto& [source, watched] : watched_)
    if (syncfs(watched.directory.get()) != 0)
      flushed = failure(ErrorKind::unmarked,
                        "cannot flush the file system of " + watched.path + ": " + std::strerror(errno),
                        "files of the command may be lost, so no mark is set; check that disk");
  for (const BackgroundFlush& flush : flushes)
    if (!flush.ends_by(limit)) on_slow(flush.mount_point);
  return flushed;
}

}  // namespace klock
