// SPDX-License-Identifier: MIT
// Virtual time, and processes that take turns on one thread. The order of all steps follows from the seed.
//
// While a Scheduler exists, BootClock, wait_ready() and random_below() ask it instead of the kernel. So
// klock's own blocking code runs in a simulated process unchanged.
#pragma once

#include "util/interrupt.hpp"

#include <ucontext.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <random>

namespace klock::simulation {

// The standard distributions differ between libraries, so a seed would not mean the same everywhere.
class Random {
 public:
  explicit Random(std::uint64_t seed) : engine_(seed) {}

  std::uint64_t below(std::uint64_t limit) { return engine_() % limit; }
  bool one_in(std::uint64_t count) { return count != 0 && below(count) == 0; }  // never for 0
  Duration up_to(Duration most) { return Duration(below(static_cast<std::uint64_t>(most.count()) + 1)); }
  template <class T>
  T pick(std::initializer_list<T> values) {
    return *(values.begin() + below(values.size()));
  }

 private:
  std::mt19937_64 engine_;
};

struct Process {
  // A dead process runs to its end at once: all its waits are interrupted, and it reaches no store.
  bool is_dead = false;
  bool is_signalled = false;  // raises k_signals
  bool is_troubled = false;   // a fault has hit it, so it cannot expect to be served fairly
  bool has_ended = false;
  Instant frozen_until{};
  Instant last_read{};            // when it sent the last read that was answered
  bool has_lost_race = false;     // a write of its current renewal or release has found the record changed
  Instant first_yield = k_never;  // when its claim first sent a read that found a priority

  // The scheduler's own.
  std::function<void()> body;
  std::unique_ptr<char[]> stack;
  ucontext_t context{};
  std::uint64_t turns = 0;
};

inline constexpr Interrupt k_signals{0};

class Scheduler {
 public:
  explicit Scheduler(std::uint64_t seed);
  Scheduler(const Scheduler&) = delete;
  ~Scheduler();

  Instant now() const { return now_; }
  Random& random() { return random_; }
  // How often a process has had a turn, or an action has run.
  std::uint64_t steps() const { return steps_; }

  void at(Instant when, std::function<void()> action);
  // Does whatever comes next. False: nothing is left to do.
  bool step();

  // The process stays valid for as long as the scheduler.
  Process& spawn(std::function<void()> body);
  const std::vector<Process*>& living() const { return living_; }
  // Makes a waiting process check its condition at `when`, or once it is thawed.
  void wake(Process& process, Instant when = {});
  void kill(Process& process);

  // These two are for the process whose turn it is.
  Process& current() { return *current_; }
  // Ready::descriptor: `is_ready`, which may be empty, has become true.
  Ready wait(Instant until, Interrupt interrupt, const std::function<bool()>& is_ready);

 private:
  struct Task {
    std::function<void()> action = {};
    Process* process = nullptr;
    std::uint64_t turn = 0;  // the task is void if the process has had a turn since
  };

  static void enter();
  void resume(Process& process);

  Random random_;
  Instant now_{std::chrono::hours(1)};
  std::uint64_t steps_ = 0;
  std::multimap<Instant, Task> tasks_;
  std::deque<Process> processes_;
  std::vector<Process*> living_;
  std::vector<std::unique_ptr<char[]>> spare_stacks_;
  Process* current_ = nullptr;
  ucontext_t context_{};
};

}  // namespace klock::simulation
