// SPDX-License-Identifier: MIT
#include "util/threads/parked_thread.hpp"

#include <utility>

namespace klock {

int ParkedThread::reserve() {
  if (thread_.is_joinable()) return 0;
  inbox_ = std::make_shared<Inbox>();
  const int code = thread_.start([inbox = inbox_] { inbox->take()(); });
  parked_ = code == 0;
  return code;
}

std::function<void()> ParkedThread::Inbox::take() {
  Locked locked(mutex);
  while (!work) locked.wait(has_work);
  return std::move(work);
}

void ParkedThread::Inbox::put(std::function<void()> given) {
  const Locked locked(mutex);
  work = std::move(given);
  has_work.notify_one();
}

void ParkedThread::run(std::function<void()> work) {
  parked_ = false;
  inbox_->put(std::move(work));
}

void ParkedThread::abandon() {
  if (std::exchange(parked_, false)) thread_.detach();
}

void ParkedThread::join() {
  if (parked_) run([] {});
  thread_.join();
}

}  // namespace klock
