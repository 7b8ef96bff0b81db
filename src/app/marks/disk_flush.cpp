// SPDX-License-Identifier: MIT
#include "app/marks/disk_flush.hpp"

#include "config/values/option.hpp"
#include "flock/file_name.hpp"
#include "proc/mounts.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cstring>

namespace klock {
namespace {

// By default, the kernel writes data of this age by itself.
constexpr Duration k_time_for_other_disks = std::chrono::seconds(30);

// A call of these may block for ever.
constexpr std::string_view k_network_types =
    "nfs, nfs4, cifs, smb3, 9p, afs, ceph, lustre, gpfs, beegfs, pvfs2, virtiofs, vboxsf";

}  // namespace

DiskFlush::DiskFlush(const std::optional<std::string>& output) {
  watch(".");
  if (output) watch(*output);
}

void DiskFlush::watch(const std::string& path) {
  const std::string type = mount_of(path).value_or(Mount{}).type;
  if (type.starts_with("fuse") || has_item(k_network_types, type)) return;
  std::string real = real_path(path);
  const auto open_directory = [&] { return Fd(open(real.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)); };
  Fd directory = open_directory();
  if (!directory && errno == ENOTDIR) {
    real.resize(real.rfind('/') + 1);
    directory = open_directory();
  }
  if (directory) watched_.emplace_back(std::move(real), std::move(directory));
}

void DiskFlush::start_child() {
  auto child = PipedChild::fork([](int) {
    std::ignore = chdir("/");
    sync();
    return 0;
  });
  if (child)
    child_ = *std::move(child);
  else
    sync();
}

bool DiskFlush::child_ends_by(Instant limit) {
  if (!child_) return true;
  if (std::string output; child_->read_all(output, limit, {}) != Ready::descriptor) return false;
  child_->wait();
  child_.reset();
  return true;
}

std::optional<Warning> DiskFlush::run() {
  const Instant limit = BootClock::now() + k_time_for_other_disks;
  if (child_ends_by(limit)) start_child();
  for (const auto& [path, directory] : watched_)
    if (syncfs(directory.get()) != 0) {
      const int code = errno;
      last_error_ = "cannot flush the file system of " + path + ": " + std::strerror(code);
      ++errors_;
    }
  if (child_ends_by(limit) || std::exchange(has_warned_, true)) return std::nullopt;
  return Warning{"warning: a file system of this host is still not flushed after 30 s",
                 "klock goes on without it; check the disks and the network mounts"};
}

Status DiskFlush::check(std::size_t earlier) const {
  if (errors_ == earlier) return {};
  return failure(ErrorKind::unmarked, last_error_,
                 "files of the command may be lost, so no mark is set; check that disk");
}

}  // namespace klock
