// SPDX-License-Identifier: MIT
#include "app/marks/local_disks.hpp"

#include "util/fd.hpp"
#include "util/text/join.hpp"

#include <gtest/gtest.h>

#include <sys/mman.h>

namespace klock {
namespace {

constexpr char k_root_mount[] = "20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n";

// The mount points of each disk, joined by + and spaces.
std::string disks_in(const std::string& mountinfo, const std::set<std::string>& left_out = {}) {
  std::vector<std::string> disks;
  for (const auto& [device, points] : local_disks(parse_mounts(mountinfo), left_out))
    disks.push_back(join(std::vector(points.begin(), points.end()), "+"));
  std::ranges::sort(disks);
  return join(disks, " ");
}

TEST(LocalDisks, EachWritableDiskCountsOnceAndNoOtherFileSystemDoes) {
  EXPECT_EQ(disks_in(std::string(k_root_mount) + R"(21 20 0:5 / /proc rw - proc proc rw
22 20 0:6 / /run rw - tmpfs  rw,size=5k
23 20 0:30 /@a /a rw - btrfs /dev/sdb rw,subvol=/@a
24 20 0:30 /@b /b\040c ro - btrfs /dev/sdb rw,subvol=/@b
25 20 0:31 / /tank rw - zfs tank rw
26 20 7:0 / /snap/core ro - squashfs /dev/loop0 ro,errors=continue
27 20 0:32 / /nfs rw - nfs4 filer:/ rw
28 20 8:33 / /windows rw - fuseblk /dev/sdc1 rw
29 20 0:33 / /docker/merged rw - overlay overlay rw
30 22 8:49 / /run/media rw - vfat /dev/sdd1 rw
)"),
            "/ /a+/b c /run/media /tank");
}

TEST(LocalDisks, AMountPointBelowANetworkOrFuseMountIsLeftOut) {
  EXPECT_EQ(disks_in(std::string(k_root_mount) + R"(21 20 0:32 / /home rw - nfs filer:/home rw
22 21 8:17 / /home/scratch rw - xfs /dev/sdb1 rw
23 22 8:18 / /home/scratch/more rw - xfs /dev/sdb2 rw
24 20 8:18 / /homework rw - xfs /dev/sdb2 rw
25 20 0:33 / /ssh rw - fuse.sshfs ann@h: rw
26 25 8:19 / /ssh/a/b rw - xfs /dev/sdb3 rw
)"),
            "/ /homework");
}

TEST(LocalDisks, AMountThatAnotherCoversIsLeftOut) {
  EXPECT_EQ(disks_in(std::string(k_root_mount) + R"(21 20 8:17 / /a rw - xfs /dev/sdb1 rw
22 21 0:32 / /a rw - nfs filer:/a rw
23 20 8:18 / /b/disk rw - xfs /dev/sdb2 rw
24 20 0:33 / /b rw - tmpfs none rw
26 25 8:19 / /c rw - xfs /dev/sdb3 rw
25 20 0:34 / /c rw - autofs systemd-1 rw
)"),
            "/ /c");
}

TEST(LocalDisks, AContainerHasItsOverlayAndItsVolumesAlsoBelowARootOnFuse) {
  const std::string volume = "21 20 8:1 /srv/data /data rw - ext4 /dev/sda1 rw\n";
  EXPECT_EQ(disks_in("20 1 0:40 / / rw - overlay overlay rw\n" + volume), "/ /data");
  EXPECT_EQ(disks_in("20 1 0:40 / / rw - fuse.fuse-overlayfs fuse-overlayfs rw\n" + volume), "/data");
}

TEST(LocalDisks, ARootThatMountinfoLacksCountsAsADisk) {
  EXPECT_EQ(disks_in(""), "/");
  EXPECT_EQ(disks_in("21 7 8:17 / /data rw - xfs /dev/sdb1 rw\n"), "/ /data");
}

TEST(LocalDisks, ADiskWithALeftOutMountPointIsStillFlushedThroughAnother) {
  const std::string mounts = std::string(k_root_mount) + "21 20 8:1 / /pool rw - ext4 /dev/sda1 rw\n" +
                             "22 20 8:17 / /usb rw - ext4 /dev/sdb1 rw\n";
  EXPECT_EQ(disks_in(mounts, {"/pool", "/usb"}), "/");
}

TEST(LocalDisks, OnlyTheOptionsNoautoAndNetdevLeaveAMountPointOut) {
  const std::string_view text =
      "# /dev/sdz /comment ext4 noauto 0 0\n"
      "UUID=1 / ext4 defaults,noauto_da_alloc 0 1\n"
      "/dev/sdb1\t/mnt//back\\040up/\text4\tuser,noauto\t0 0\r\n"
      "/dev/sdc1 /noauto ext4 nofail 0 0\n"
      "/dev/sdd1 /iscsi xfs _netdev";
  const Fd file(memfd_create("fstab", MFD_CLOEXEC));
  ASSERT_EQ(write(file.get(), text.data(), text.size()), std::ssize(text));
  EXPECT_EQ(noauto_and_netdev_points(("/proc/self/fd/" + std::to_string(file.get())).c_str()),
            (std::set<std::string>{"/iscsi", "/mnt/back up"}));
  EXPECT_TRUE(noauto_and_netdev_points("/no/such/file").empty());
}

}  // namespace
}  // namespace klock
