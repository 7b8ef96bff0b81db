// SPDX-License-Identifier: MIT
#include "util/parked_thread.hpp"

#include "util/signal_set.hpp"

#include <system_error>
#include <utility>

namespace klock {

int ParkedThread::reserve() {
  if (thread_.joinable()) return 0;
  try {
    const Blocked blocked(all_signals());
    thread_ = std::thread([this] { await_work()(); });
  } catch (const std::system_error& fault) {
    return fault.code().value();
  }
  parked_ = true;
  return 0;
}

std::function<void()> ParkedThread::await_work() {
  Locked locked(mutex_);
  while (!work_) locked.wait(has_work_);
  return std::exchange(work_, nullptr);
}

void ParkedThread::run(std::function<void()> work) {
  parked_ = false;
  {
    const Locked locked(mutex_);
    work_ = std::move(work);
  }
  has_work_.notify_one();
}

void ParkedThread::join() {
  if (parked_) run([] {});
  if (thread_.joinable()) thread_.join();
}

}  // namespace klock
