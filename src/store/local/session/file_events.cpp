// SPDX-License-Identifier: MIT
#include "store/local/session/file_events.hpp"

#include <unistd.h>

#include <array>
#include <cstring>

namespace klock {

bool FileEvents::open(const std::string& lock_file) {
  if (fd_) return true;
  fd_.reset(inotify_init1(IN_CLOEXEC | IN_NONBLOCK));
  if (!add(lock_file, k_changes)) close();
  // The file also loses its name if a directory above it is renamed, or a link to that directory is replaced.
  for (auto end = lock_file.find('/', 1); fd_ && end != lock_file.npos; end = lock_file.find('/', end + 1))
    add(lock_file.substr(0, end), IN_MOVE_SELF | IN_DELETE_SELF);
  return bool(fd_);
}

bool FileEvents::add(const std::string& path, std::uint32_t kinds) {
  return inotify_add_watch(fd(), path.c_str(), kinds | IN_DONT_FOLLOW) >= 0;
}

std::uint32_t FileEvents::drain() const {
  std::array<char, 4096> events;
  std::uint32_t kinds = 0;
  for (ssize_t size = 0; (size = read(fd(), events.data(), events.size())) > 0;)
    for (std::size_t at = 0; at < static_cast<std::size_t>(size); at += sizeof(inotify_event)) {
      inotify_event event{};
      std::memcpy(&event, events.data() + at, sizeof event);
      kinds |= event.mask;
      at += event.len;
    }
  return kinds;
}

}  // namespace klock
