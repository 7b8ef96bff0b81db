// SPDX-License-Identifier: MIT
#include "flock/file_name.hpp"

#include "lease/name.hpp"
#include "proc/file_locks.hpp"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace klock {
namespace {

TEST(FlockName, NeverChanges) {
  EXPECT_EQ(flock_name("/run/lock/my job:{\xc3\xa9}%"), "flock:/run/lock/my%20job%3A%7B%C3%A9%7D%25");
  EXPECT_EQ(flock_name("/" + std::string(300, 'a')),
            "flock:/" + std::string(73, 'a') + ":d7a2578fdb4713875c666382809b26f4:" + std::string(80, 'a'));
}

TEST(FlockName, IsValidAndUniqueForAnyPath) {
  std::mt19937 random(16);
  std::map<std::string, std::string> paths;
  for (int round = 0; round < 2000; ++round) {
    std::string path = "/";
    for (auto left = random() % 150; left > 0; --left) path += static_cast<char>(1 + random() % 255);
    const std::string name = flock_name(path);
    const auto lock = make_lock_name("{app}:", name, {});
    ASSERT_TRUE(lock) << name;
    EXPECT_EQ(lock->name, name);
    EXPECT_EQ(paths.emplace(name, path).first->second, path);
    EXPECT_EQ(flock_path(name).value_or(path), path);
  }
}

TEST(FlockName, OfAFileThatOnlyOtherHostsHave) {
  EXPECT_EQ(real_path("/proc/self/root//no such/./file/"), "/no such/file");
  EXPECT_EQ(real_path("no such"), real_path(".") + "/no such");
}

TEST(FileLocks, HoldersAndWaiters) {
  const std::vector<FileLock> expected{
      {"fe:00:7", 41, false, false}, {"fe:00:7", 42, true, true}, {"00:1a:9", 0, true, false}};
  EXPECT_EQ(parse_file_locks("1: FLOCK  ADVISORY  WRITE 41 fe:00:7 0 EOF\n"
                             "1:  -> FLOCK  ADVISORY  READ 42 fe:00:7 0 EOF\n"
                             "2: POSIX  ADVISORY  WRITE 43 fe:00:7 0 EOF\n"
                             "lock:\t1: FLOCK  ADVISORY  READ 0 00:1a:9 0 EOF\n"
                             "\nFLOCK\n3: FLOCK  ADVISORY"),
            expected);
}

}  // namespace
}  // namespace klock
