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

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>

namespace klock {
namespace {

constexpr Duration k_time_for_other_disks = std::chrono::seconds(30);

// Goes by the text alone, and so touches no dead mount. In a chroot the table may lack the root.
MountPoint mount_point_above(const std::vector<MountPoint>& mounts, const std::string& path) {
  MountPoint found{.is_disk = true};
  for (const MountPoint& mount : mounts)
    if (mount.path.size() > found.path.size() && path.starts_with(mount.path) &&
        (mount.path == "/" || path[mount.path.size()] == '/' || path == mount.path))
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

struct DiskFlush::Disk {
  std::string path;
  Fd directory;
  std::atomic<std::size_t> errors = 0;
  std::atomic<int> last_error = 0;
};

// The MountPoint::source; nullopt if the path is not on a disk.
std::optional<std::string> DiskFlush::disk_of(const std::string& path) {
  const Locked locked(mutex_);
  MountPoint mount = mount_point_above(mounts_, path);
  return mount.is_disk ? std::optional(std::move(mount.source)) : std::nullopt;
}

// Returns "" for a path that is missing, or not on a disk.
std::string DiskFlush::real_path_on_disk(const std::string& path) {
  if (!disk_of(absolute_path(path))) return {};
  const std::string real = real_path(path);
  return real.starts_with('/') && disk_of(real) ? real : "";
}

void DiskFlush::watch_directory(const std::string& path, Watches& watches) {
  const std::string real = real_path_on_disk(path);
  Fd directory(real.empty() ? -1 : open(real.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return;
  const std::string source = disk_of(real).value_or("");
  const Locked locked(mutex_);
  std::shared_ptr<Disk> disk = watched_[source].lock();
  if (!disk) watched_[source] = disk = std::shared_ptr<Disk>(new Disk{real, std::move(directory)});
  if (std::ranges::count(watches, disk, &Watch::disk) == 0) watches.push_back({disk, disk->errors});
}

void DiskFlush::watch_file(const std::string& path, Watches& watches) {
  const std::string real = real_path_on_disk(path);
  if (!real.empty()) watch_directory(real.substr(0, real.rfind('/') + 1), watches);
}

DiskFlush::Watches DiskFlush::watch_work(const std::optional<std::string>& output) {
  Watches watches;
  watch_directory(".", watches);
  if (output) watch_file(*output, watches);
  return watches;
}

DiskFlush::Watches DiskFlush::anew(Watches watches) {
  for (Watch& watch : watches) watch.earlier_errors = watch.disk->errors;
  return watches;
}

std::vector<std::string> DiskFlush::run() {
  // The work may have mounted a disk.
  const std::vector<MountPoint> mounts = mount_points();
  std::map<std::string, std::shared_ptr<Disk>> watched;
  Locked locked(mutex_);
  mounts_ = mounts;
  for (const auto& [source, disk] : watched_)
    if (auto open = disk.lock()) watched.emplace(source, std::move(open));
  locked.unlock();

  std::map<std::string, std::vector<std::string>> others;
  // The overlay of a container is on a disk that has its own entry.
  for (const MountPoint& mount : mounts)
    if (mount.is_disk && !mount.is_read_only && !watched.contains(mount.source) &&
        (mount.type != "overlay" || mount.path == "/"))
      others[mount.source].push_back(mount.path);
  const Instant limit = BootClock::now() + k_time_for_other_disks;
  std::vector<BackgroundFlush> flushes;
  for (const auto& [source, places] : others) flushes.emplace_back(places);
  for (const auto& [source, disk] : watched)
    if (syncfs(disk->directory.get()) != 0) {
      disk->last_error = errno;
      ++disk->errors;
    }
  std::vector<std::string> slow;
  for (const BackgroundFlush& flush : flushes)
    if (!flush.ends_by(limit)) slow.push_back(flush.mount_point);
  return slow;
}

Status DiskFlush::check(const Watches& watches) {
  for (const auto& [disk, earlier_errors] : watches)
    if (disk->errors != earlier_errors)
      return failure(ErrorKind::unmarked,
                     "cannot flush the file system of " + disk->path + ": " + std::strerror(disk->last_error),
                     "files of the command may be lost, so no mark is set; check that disk");
  return {};
}

Warning warn_of_slow_disk(const std::string& mount_point) {
  return {"warning: the file system at " + mount_point + " is still not flushed",
          "klock goes on without it; check that disk"};
}

}  // namespace klock
