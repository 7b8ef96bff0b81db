// SPDX-License-Identifier: MIT
#include "store/redlock/worker.hpp"

#include "util/signal_set.hpp"

#include <chrono>
#include <system_error>

namespace klock::redlock {
namespace {

// How long an idle thread waits for another task, because a hold often sends several requests in quick
// succession.
constexpr auto k_linger = std::chrono::milliseconds(20);

}  // namespace

bool Worker::post(std::function<void()> task) {
  Locked locked(mutex_);
  tasks_.push_back(std::move(task));
  if (running_) {
    locked.unlock();
    has_work_.notify_one();
    return true;
  }
  if (thread_.joinable()) thread_.join();  // the previous thread has finished its tasks
  try {
    const Blocked blocked(all_signals());  // the main thread handles signals
    thread_ = std::thread([this] { run(); });
  } catch (const std::system_error&) {
    tasks_.pop_back();
    return false;
  }
  running_ = true;
  return true;
}

void Worker::run() {
  Locked locked(mutex_);
  for (;;) {
    const auto end = std::chrono::steady_clock::now() + k_linger;
    while (!stopping_ && tasks_.empty() && locked.wait_until(has_work_, end)) {
    }
    if (tasks_.empty()) break;
    const std::function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    locked.unlock();
    task();
    locked.lock();
  }
  running_ = false;
}

void Worker::stop() {
  {
    const Locked locked(mutex_);
    stopping_ = true;
  }
  has_work_.notify_one();
  if (thread_.joinable()) thread_.join();
  const Locked locked(mutex_);
  stopping_ = false;
}

}  // namespace klock::redlock
