// SPDX-License-Identifier: MIT
#include "util/threads/task_pool.hpp"

#include "util/fd.hpp"
#include "util/threads/mutex.hpp"
#include "util/threads/thread.hpp"

#include <sys/eventfd.h>

#include <cerrno>
#include <deque>
#include <vector>

namespace klock {

struct TaskPool::Shared {
  struct Task {
    std::function<void()> work, then;
  };

  void serve() {
    Locked locked(mutex);
    for (;;) {
      while (waiting.empty() && !is_closed) locked.wait(has_task);
      if (is_closed) return;
      Task task = std::move(waiting.front());
      waiting.pop_front();
      locked.unlock();
      std::exchange(task.work, {})();
      locked.lock();
      done.push_back(std::move(task.then));
      ++idle;
      locked.unlock();
      eventfd_write(has_done.get(), 1);
      locked.lock();
    }
  }

  const Fd has_done{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  Mutex mutex;
  std::condition_variable has_task;
  std::deque<Task> waiting KLOCK_GUARDED_BY(mutex);
  std::vector<std::function<void()>> done KLOCK_GUARDED_BY(mutex);
  std::size_t idle KLOCK_GUARDED_BY(mutex) = 0;  // the threads that no task has claimed
  bool is_closed KLOCK_GUARDED_BY(mutex) = false;
};

Result<TaskPool> TaskPool::open() {
  auto shared = std::make_shared<Shared>();
  if (!shared->has_done) return system_failure("cannot prepare threads", errno);
  return TaskPool(std::move(shared));
}

TaskPool::~TaskPool() {
  if (!shared_) return;
  const Locked locked(shared_->mutex);
  shared_->is_closed = true;
  shared_->has_task.notify_all();
}

void TaskPool::run(std::function<void()> task, std::function<void()> then) {
  Locked locked(shared_->mutex);
  if (shared_->idle > 0) {
    --shared_->idle;
  } else if (Thread thread; thread.start([shared = shared_] { shared->serve(); }) == 0) {
    thread.detach();
  } else {
    locked.unlock();
    task();
    locked.lock();
    shared_->done.push_back(std::move(then));
    eventfd_write(shared_->has_done.get(), 1);
    return;
  }
  shared_->waiting.push_back({std::move(task), std::move(then)});
  locked.unlock();
  shared_->has_task.notify_one();
}

int TaskPool::fd() const {
  return shared_->has_done.get();
}

void TaskPool::finish_tasks() {
  eventfd_t count = 0;
  eventfd_read(fd(), &count);
  Locked locked(shared_->mutex);
  const auto done = std::exchange(shared_->done, {});
  locked.unlock();
  for (const auto& then : done) then();
}

}  // namespace klock
