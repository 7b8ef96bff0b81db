// SPDX-License-Identifier: MIT
#include "store/redlock/worker.hpp"

#include <chrono>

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
  thread_.join();  // the previous thread has finished its tasks
  running_ = thread_.start([this] { run(); }) == 0;
  if (!running_) tasks_.pop_back();
  return running_;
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
  thread_.join();
  const Locked locked(mutex_);
  stopping_ = false;
}

}  // namespace klock::redlock
