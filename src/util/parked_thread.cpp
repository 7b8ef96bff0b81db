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
    inbox_ = std::make_shared<Inbox>();
    thread_ = std::thread([inbox = inbox_] { inbox->take()(); });
  } catch (const std::system_error& fault) {
    return fault.code().value();
  }
  parked_ = true;
  return 0;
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
  if (thread_.joinable()) thread_.join();
}

}  // namespace klock
