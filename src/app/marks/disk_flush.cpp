// SPDX-License-Identifier: MIT
#include "app/marks/disk_flush.hpp"

#include "flock/file_name.hpp"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

namespace klock {
namespace {

// By default, the kernel writes data of this age by itself.
constexpr Duration k_time_for_other_disks = std::chrono::seconds(30);
constexpr Duration k_time_for_probe = std::chrono::seconds(1);

// We may be allowed to open only some mount points of a disk. In a container, one may be a single file.
void flush_through_any(const std::vector<std::string>& points) {
  for (const std::string& point : points)
    if (const Fd file(open(point.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW | O_CLOEXEC)); file) {
      syncfs(file.get());
      return;
    }
}

}  // namespace

// A child makes the call, as a filter may answer it with SIGSYS. The kernel itself would say EBADF.
Status check_flush_allowed() {
  auto child = PipedChild::fork([](int pipe) {
    const rlimit no_core{};
    setrlimit(RLIMIT_CORE, &no_core);
    if (syncfs(-1) == 0 || (errno != EPERM && errno != EACCES && errno != ENOSYS))
      std::ignore = write(pipe, "y", 1);
    return 0;
  });
  if (!child) return {};
  std::string answer;
  if (child->read_all(answer, BootClock::now() + k_time_for_probe, {}) != Ready::descriptor) {
    child->kill();
    return {};
  }
  child->wait();
  if (!answer.empty()) return {};
  return failure(ErrorKind::system, "cannot flush the disks before a mark, as syncfs(2) is denied",
                 "allow that call in the seccomp profile, or use --no-sync");
}

DiskFlush::DiskFlush(const std::optional<std::string>& output) {
  const std::vector<Mount> mounts = read_mounts();
  Disks disks = local_disks(mounts, noauto_and_netdev_points("/etc/fstab"));
  if (const auto device = watch(".", mounts)) disks.erase(*device);
  if (const auto device = output ? watch(*output, mounts) : std::nullopt) disks.erase(*device);
  for (auto& [device, points] : disks) others_.push_back({device, std::move(points)});
}

// Returns the Mount::device, if that is watched now. The working directory may lie below a dead mount, so
// its absolute path is only for messages.
std::optional<dev_t> DiskFlush::watch(const std::string& path, const std::vector<Mount>& mounts) {
  std::optional<Mount> mount = mount_of(path, mounts);
  if (mount && is_network_or_fuse(*mount)) return std::nullopt;
  const auto open_directory = [](const std::string& name) {
    return Fd(open(name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  };
  std::string real = real_path(path);
  Fd directory = open_directory(path);
  if (!directory && errno == ENOTDIR) {
    real.resize(real.rfind('/') + 1);
    directory = open_directory(real);
    mount = mount_of(real, mounts);  // the file may be a mount of its own
  }
  if (!directory) return std::nullopt;
  watched_.emplace_back(std::move(real), std::move(directory));
  return mount ? std::optional(mount->device) : std::nullopt;
}

void DiskFlush::flush_watched() {
  for (const auto& [path, directory] : watched_)
    if (syncfs(directory.get()) != 0) {
      const int code = errno;
      last_error_ = "cannot flush the file system of " + path + ": " + std::strerror(code);
      ++errors_;
    }
}

// A thread that is stuck in the kernel would keep klock from exiting. Each disk has a child of its own, so
// that a stuck one does not keep the others from being flushed.
void DiskFlush::OtherDisk::begin_flush(const Disks& present) {
  const auto mounted = present.find(device);
  if (mounted == present.end()) return;
  std::vector<std::string> still_there;
  std::ranges::set_intersection(points, mounted->second, std::back_inserter(still_there));
  auto forked = PipedChild::fork([&still_there](int) {
    std::ignore = chdir("/");
    flush_through_any(still_there);
    return 0;
  });
  if (forked)
    child = *std::move(forked);
  else
    flush_through_any(still_there);
}

bool DiskFlush::OtherDisk::is_flushed_by(Instant limit) {
  if (!child) return true;
  if (std::string output; child->read_all(output, limit, {}) != Ready::descriptor) return false;
  child->wait();
  child.reset();
  return true;
}

// A child of an earlier call may have missed the newest files, so its disk needs a further flush.
std::optional<Warning> DiskFlush::run() {
  const Instant limit = BootClock::now() + k_time_for_other_disks;
  const auto present_disks = [] { return local_disks(read_mounts(), {}); };
  const Disks present = others_.empty() ? Disks() : present_disks();
  std::vector<OtherDisk*> behind;
  for (OtherDisk& disk : others_)
    if (!disk.is_flushed_by(BootClock::now()))
      behind.push_back(&disk);
    else
      disk.begin_flush(present);
  flush_watched();
  for (OtherDisk* const disk : behind)
    if (disk->is_flushed_by(limit)) disk->begin_flush(present_disks());
  std::string slow;
  for (OtherDisk& disk : others_)
    if (!disk.is_flushed_by(limit)) slow = *disk.points.begin();
  if (slow.empty() || std::exchange(has_warned_, true)) return std::nullopt;
  return Warning{"warning: the file system at " + slow + " is still not flushed after 30 s",
                 "klock goes on without it; check that disk"};
}

Status DiskFlush::check(std::size_t earlier) const {
  if (errors_ == earlier) return {};
  return failure(ErrorKind::unmarked, last_error_,
                 "files of the command may be lost, so no mark is set; check that disk");
}

}  // namespace klock
