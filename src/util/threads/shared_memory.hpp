// SPDX-License-Identifier: MIT
// An object that a process shares with the children that it forks later.
#pragma once

#include "util/result.hpp"

#include <sys/mman.h>

#include <cerrno>
#include <memory>
#include <type_traits>

namespace klock {

template <class T>
struct Unmap {
  void operator()(T* object) const { munmap(object, sizeof(T)); }
};

// Each process owns its mapping. The processes must synchronise through atomic members of T.
template <class T>
using SharedMemory = std::unique_ptr<T, Unmap<T>>;

// Errors: system.
template <class T>
Result<SharedMemory<T>> map_shared() {
  static_assert(std::is_trivially_destructible_v<T>);
  void* const memory = mmap(nullptr, sizeof(T), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return system_failure("cannot get memory for the guard", errno);
  return SharedMemory<T>(new (memory) T);
}

}  // namespace klock
