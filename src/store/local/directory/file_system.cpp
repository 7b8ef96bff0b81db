// SPDX-License-Identifier: MIT
#include "store/local/directory/file_system.hpp"

#include "proc/mounts.hpp"

#include <linux/magic.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>

namespace klock {
namespace {

constexpr auto k_network_file_systems = std::to_array<std::uint32_t>({
    NFS_SUPER_MAGIC, SMB_SUPER_MAGIC, V9FS_MAGIC, AFS_SUPER_MAGIC, CODA_SUPER_MAGIC,
    0xFF534D42,  // CIFS
    0xFE534D42,  // SMB2
    0x6B414653,  // kAFS
    0x00C36400,  // Ceph
    0x0BD00BD0,  // Lustre
    0x786F4256,  // the shared folders of VirtualBox
    0xBACBACBC,  // the shared folders of VMware
});

// Unless its server implements locks, a lock on FUSE counts in that one mount only. That is enough for these
// types (a disk, a container's root, an encrypted directory), as their files are used through no other mount.
bool is_only_view(std::string_view type) {
  return type.starts_with("fuseblk") || type == "fuse.fuse-overlayfs" || type == "fuse.gocryptfs" ||
         type == "fuse.encfs";
}

}  // namespace

Status check_file_system(const std::string& path, std::uint32_t type, bool is_default) {
  const auto refuse = [&](const std::string& why) {
    return failure(ErrorKind::refused, path + " is on " + why, k_choose_another);
  };
  if (std::ranges::count(k_network_file_systems, type) > 0)
    return refuse("a network file system, whose locks cannot be trusted");
  if (type == k_fuse && !is_default && !is_only_view(mount_of(path).value_or(Mount{}).type))
    return refuse("a FUSE file system, whose locks may not reach others who use its files");
  if (type == PROC_SUPER_MAGIC || type == SYSFS_MAGIC || type == CGROUP2_SUPER_MAGIC)
    return refuse("a kernel file system, where no files can be created");
  return {};
}

Unexpected<Error> lock_failure(const std::string& path, int code) {
  const bool missing = code == EINVAL || code == ENOSYS || code == EOPNOTSUPP || code == EPERM;
  return failure(
      code == EPERM ? ErrorKind::refused : ErrorKind::system,
      "cannot lock " + path + ": " + std::strerror(code),
      missing ? "the local store needs OFD locks (Linux 3.15); allow them, or use a Redis server" : "");
}

Unexpected<Error> unusable_default_store(Error error) {
  const std::string first =
      error.hint.text.empty() ? "name a server in KLOCK_URL" : "name a server in KLOCK_URL; or ";
  error.hint.text.insert(0, first);
  if (error.hint.options_at) *error.hint.options_at += first.size();
  return Unexpected(std::move(error));
}

bool is_read_only(const std::string& path) {
  struct statvfs info {};
  return statvfs(path.c_str(), &info) == 0 && (info.f_flag & ST_RDONLY) != 0;
}

}  // namespace klock
