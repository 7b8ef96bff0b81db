// SPDX-License-Identifier: MIT
#include "app/keeper/search_turn.hpp"

#include "util/backoff.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>

namespace klock {
namespace {

// The fourth field of /proc/loadavg begins with the number of threads that want to run at this moment.
bool are_processors_busy() {
  static const long processors = sysconf(_SC_NPROCESSORS_ONLN);
  const std::vector<std::string> fields = split_at(read_small_file("/proc/loadavg", 128), ' ');
  return fields.size() > 3 && leading_number<long>(fields[3]) > 2 * processors;
}

}  // namespace

SearchTurn::SearchTurn(Instant limit) {
  const std::string address = "klock-search/" + std::to_string(geteuid());
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(100));;) {
    socket_ = bind_abstract(address, SOCK_STREAM);
    is_ours_ = socket_ || errno != EADDRINUSE || !are_processors_busy();
    if (is_ours_ || BootClock::now() >= limit) return;
    sleep_until(std::min(limit, BootClock::now() + pauses.next()), {});
  }
}

}  // namespace klock
