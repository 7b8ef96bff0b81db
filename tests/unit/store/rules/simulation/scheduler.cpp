// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/scheduler.hpp"

#include <algorithm>

namespace klock::simulation {
namespace {

constexpr std::size_t k_stack_size = std::size_t{256} * 1024;

Scheduler* the_scheduler = nullptr;

}  // namespace

// The linker sends klock's calls here; see CMakeLists.txt.
Instant simulated_now() asm("__wrap__ZN5klock9BootClock3nowEv");
std::uint64_t simulated_random_below(std::uint64_t limit) asm("__wrap__ZN5klock12random_belowEm");
Ready simulated_wait_ready(int fd, short events, Instant deadline, Interrupt interrupt) asm(
    "__wrap__ZN5klock10wait_readyEisNSt6chrono10time_pointINS_9BootClockENS0_"
    "8durationIlSt5ratioILl1ELl1000000000EEEEEENS_9InterruptE");

Instant simulated_now() {
  return the_scheduler->now();
}

std::uint64_t simulated_random_below(std::uint64_t limit) {
  return the_scheduler->random().below(limit);
}

Ready simulated_wait_ready(int /*fd*/, short /*events*/, Instant deadline, Interrupt interrupt) {
  return the_scheduler->wait(deadline, interrupt, {});
}

Scheduler::Scheduler(std::uint64_t seed) : random_(seed) {
  the_scheduler = this;
}

Scheduler::~Scheduler() {
  the_scheduler = nullptr;
}

void Scheduler::at(Instant when, std::function<void()> action) {
  tasks_.emplace(std::max(when, now_), Task{std::move(action)});
}

void Scheduler::wake(Process& process, Instant when) {
  if (when != k_never) tasks_.emplace(std::max(when, now_), Task{{}, &process, process.turns});
}

void Scheduler::kill(Process& process) {
  process.is_dead = process.is_troubled = true;
  process.frozen_until = {};
  wake(process);
}

bool Scheduler::step() {
  if (tasks_.empty()) return false;
  const auto next = tasks_.extract(tasks_.begin());
  const Task& task = next.mapped();
  if (task.process != nullptr && (task.process->has_ended || task.process->turns != task.turn)) return true;
  now_ = next.key();
  ++steps_;
  if (task.process == nullptr)
    task.action();
  else if (task.process->frozen_until > now_)
    wake(*task.process, task.process->frozen_until);
  else
    resume(*task.process);
  return true;
}

Process& Scheduler::spawn(std::function<void()> body) {
  Process& process = processes_.emplace_back();
  process.body = std::move(body);
  if (spare_stacks_.empty()) spare_stacks_.emplace_back(new char[k_stack_size]);
  process.stack = std::move(spare_stacks_.back());
  spare_stacks_.pop_back();
  getcontext(&process.context);
  process.context.uc_stack = {.ss_sp = process.stack.get(), .ss_flags = 0, .ss_size = k_stack_size};
  process.context.uc_link = &context_;
  makecontext(&process.context, enter, 0);
  living_.push_back(&process);
  wake(process);
  return process;
}

void Scheduler::enter() {
  Process& process = the_scheduler->current();
  process.body();
  process.has_ended = true;
}

void Scheduler::resume(Process& process) {
  ++process.turns;
  current_ = &process;
  swapcontext(&context_, &process.context);
  current_ = nullptr;
  if (!process.has_ended) return;
  process.body = {};
  spare_stacks_.push_back(std::move(process.stack));
  std::erase(living_, &process);
}

Ready Scheduler::wait(Instant until, Interrupt interrupt, const std::function<bool()>& is_ready) {
  Process& process = current();
  for (;;) {
    if (process.is_dead || (process.is_signalled && interrupt.fd == k_signals.fd)) return Ready::interrupted;
    if (is_ready && is_ready()) return Ready::descriptor;
    if (now_ >= until) return Ready::timeout;
    wake(process, until);
    swapcontext(&process.context, &context_);
  }
}

}  // namespace klock::simulation
