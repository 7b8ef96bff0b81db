// SPDX-License-Identifier: MIT
#include "util/threads/thread.hpp"

#include "util/signal_set.hpp"

#include <memory>
#include <utility>

namespace klock {
namespace {

// The default is the limit of the main stack, which some sites set higher than any memory that can be mapped.
constexpr std::size_t k_stack_size = std::size_t{8} << 20;

void* run_thread(void* given) {
  const std::unique_ptr<std::function<void()>> work(static_cast<std::function<void()>*>(given));
  (*work)();
  return nullptr;
}

}  // namespace

int Thread::start(std::function<void()> work) {
  auto* const given = new std::function<void()>(std::move(work));
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, k_stack_size);
  const Blocked blocked(all_signals());
  pthread_t handle{};
  const int code = pthread_create(&handle, &attributes, run_thread, given);
  pthread_attr_destroy(&attributes);
  if (code == 0)
    handle_ = handle;
  else
    delete given;
  return code;
}

void Thread::join() {
  if (const auto handle = std::exchange(handle_, std::nullopt)) pthread_join(*handle, nullptr);
}

void Thread::detach() {
  if (const auto handle = std::exchange(handle_, std::nullopt)) pthread_detach(*handle);
}

}  // namespace klock
