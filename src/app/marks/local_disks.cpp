// SPDX-License-Identifier: MIT
#include "app/marks/local_disks.hpp"

#include "config/values/option.hpp"
#include "util/text/split.hpp"

#include <mntent.h>
#include <sys/sysmacros.h>

#include <array>
#include <climits>
#include <memory>

namespace klock {
namespace {

constexpr std::string_view k_network_types =
    "nfs, nfs4, cifs, smb3, 9p, afs, ceph, lustre, gpfs, beegfs, pvfs2, virtiofs, vboxsf";
// These keep their files on a disk, but mountinfo shows no block device for them.
constexpr std::string_view k_disks_without_device = "btrfs, bcachefs, zfs, ubifs, ecryptfs";

// Inside a container, the disk of its overlay shows only as the root. The host has that disk's own mount, and
// one overlay for each container.
bool is_writable_disk(const Mount& mount) {
  if (mount.is_read_only) return false;
  const bool is_disk = major(mount.device) != 0 || has_item(k_disks_without_device, mount.type) ||
                       (mount.type == "overlay" && mount.point == "/");
  return is_disk && !is_network_or_fuse(mount);
}

// Follows a path through the mounts, as the kernel would, without touching any.
class MountTree {
 public:
  explicit MountTree(const std::vector<Mount>& mounts) {
    std::set<int> ids;
    for (const Mount& mount : mounts) ids.insert(mount.id);
    for (const Mount& mount : mounts)
      if (mount.point == "/" && (mount.parent == mount.id || !ids.contains(mount.parent))) root_ = mount.id;
    for (const Mount& mount : mounts)
      children_[{ids.contains(mount.parent) ? mount.parent : root_, mount.point}] = &mount;
  }

  bool has_root() const { return root_ != k_no_mount; }

  // Whether the mount point of `wanted` leads to it, and through no network or FUSE file system.
  bool is_within_reach(const Mount& wanted) const {
    int reached = root_;
    std::string path;
    for (const std::string& name : split_at(wanted.point, '/')) {
      path += '/' + name;
      while (const Mount* const mount = child_at(reached, path)) {
        if (is_network_or_fuse(*mount)) return false;
        reached = mount->id;
      }
    }
    return reached == wanted.id;
  }

 private:
  static constexpr int k_no_mount = -1;

  const Mount* child_at(int parent, const std::string& point) const {
    const auto found = children_.find({parent, point});
    return found == children_.end() || found->second->id == parent ? nullptr : found->second;
  }

  int root_ = k_no_mount;
  std::map<std::pair<int, std::string>, const Mount*> children_;  // by their parent and mount point
};

}  // namespace

bool is_network_or_fuse(const Mount& mount) {
  return mount.type.starts_with("fuse") || has_item(k_network_types, mount.type);
}

Disks local_disks(const std::vector<Mount>& mounts, const std::set<std::string>& left_out) {
  const MountTree tree(mounts);
  Disks disks;
  if (!tree.has_root()) disks[0] = {"/"};
  for (const Mount& mount : mounts)
    if (is_writable_disk(mount) && !left_out.contains(mount.point) && tree.is_within_reach(mount))
      disks[mount.device].insert(mount.point);
  return disks;
}

std::set<std::string> noauto_and_netdev_points(const char* fstab) {
  const std::unique_ptr<FILE, int (*)(FILE*)> table(setmntent(fstab, "r"), endmntent);
  std::set<std::string> points;
  mntent entry{};
  std::array<char, PATH_MAX> line{};
  while (table && getmntent_r(table.get(), &entry, line.data(), line.size()) != nullptr) {
    if (hasmntopt(&entry, "noauto") == nullptr && hasmntopt(&entry, "_netdev") == nullptr) continue;
    std::string point;
    for (const std::string& name : split_at(entry.mnt_dir, '/')) point += '/' + name;
    points.insert(entry.mnt_dir == std::string_view("/") ? "/" : point);
  }
  return points;
}

}  // namespace klock
