// SPDX-License-Identifier: MIT
#include "app/locking/recovery_probe.hpp"

#include "util/backoff.hpp"

#include <sys/eventfd.h>

#include <algorithm>
#include <utility>

namespace klock {
std::unique_ptr<RecoveryProbe> RecoveryProbe::start(Check check) {
  Fd stop(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!stop) return nullptr;
  std::unique_ptr<RecoveryProbe> probe(new RecoveryProbe(std::move(stop), std::move(check)));
  if (probe->thread_.start([&self = *probe] { self.run(); }) != 0) return nullptr;
  return probe;
}

RecoveryProbe::~RecoveryProbe() {
  eventfd_write(stop_.get(), 1);
  thread_.join();
}

void RecoveryProbe::run() const {
  const Interrupt stopped{stop_.get()};
  for (Backoff pauses(std::chrono::seconds(1), std::chrono::seconds(10));;) {
    if (!sleep_until(BootClock::now() + pauses.next(), stopped)) return;
    if (check_(stopped)) return;
  }
}

}  // namespace klock
