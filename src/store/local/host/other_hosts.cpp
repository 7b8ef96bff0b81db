// SPDX-License-Identifier: MIT
#include "store/local/host/other_hosts.hpp"

#include "proc/procfs.hpp"
#include "util/clock.hpp"
#include "util/files/byte_locks.hpp"
#include "util/interrupt.hpp"
#include "util/text/digest.hpp"
#include "util/text/shell_word.hpp"

#include <sys/stat.h>

#include <cerrno>

namespace klock {
namespace {

constexpr off_t k_range = off_t{1} << 32;  // bytes, one for each lock directory
constexpr Duration k_longest_turn = std::chrono::seconds(2);

off_t number_below(off_t limit, const std::string& text) {
  return std::stoll(sha256_hex(text).substr(0, 15), nullptr, 16) % limit;
}

// Locks the byte of `directory` in the range from `start`, and returns whether another byte of it is locked.
bool meets_other_directory(const Fd& file, off_t start, const struct stat& directory) {
  const std::string identity =
      boot_id() + ' ' + std::to_string(directory.st_dev) + ' ' + std::to_string(directory.st_ino);
  const off_t own = 1 + number_below(k_range - 2, identity);
  std::optional<ForeignLock> before, after;
  if (try_lock_bytes(file.get(), {start + own, 1}, ByteLock::shared) != 0) return false;
  find_lock(file.get(), {start, own}, ByteLock::exclusive, before);
  find_lock(file.get(), {start + own + 1, k_range - own - 1}, ByteLock::exclusive, after);
  return before || after;
}

}  // namespace

// Invocations share their locks if they have the same lock directory, or the same cross-user directory.
Result<Fd> lock_out_other_hosts(const std::string& state_directory, const LockDirectory& locks,
                                const std::string& key) {
  const std::string path = state_directory + "/hosts";
  Fd file(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  struct stat own {};
  struct stat common {};
  if (!file || stat(locks.path().c_str(), &own) != 0) return Fd();
  if (stat(locks.cross_user().c_str(), &common) != 0) common = own;
  const off_t start = number_below(off_t{1} << 29, key) * 4 * k_range;

  // Hosts that start together take turns, or each could refuse because of the other.
  const ByteRange turn{start + 2 * k_range, 1};
  for (const Instant limit = BootClock::now() + k_longest_turn;
       try_lock_bytes(file.get(), turn, ByteLock::exclusive) == EAGAIN && BootClock::now() < limit;)
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
  const bool has_other_locks = meets_other_directory(file, start, own);
  // NFSv3 keeps the locks of a dead host until that host has booted again. A new file has none.
  if (meets_other_directory(file, start + k_range, common) && has_other_locks)
    return failure(ErrorKind::config,
                   "another host runs this batch with the same state directory, " + state_directory +
                       ", but with locks of its own, so items would be done twice",
                   "use a server (--url); if the hosts have separate lists, give each list its own name; "
                   "if that host is dead, remove its lock with: rm " +
                       shell_word(path));
  unlock_bytes(file.get(), turn);
  return file;
}

}  // namespace klock
