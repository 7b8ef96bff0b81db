// SPDX-License-Identifier: MIT
// Puts one question to all servers of a Redlock in parallel, and collects the answers.
#pragma once

#include "store/redlock/worker.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"
#include "util/threads/mutex.hpp"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace klock::redlock {

// The answer of each server, in the order of the servers; nullopt: that server has not answered yet.
template <class Answer>
using Answers = std::vector<std::optional<Result<Answer>>>;

// Turns a Status into an answer, for a call that has no value to return.
inline Result<bool> answer_of(Status status) {
  if (!status) return Unexpected(std::move(status).error());
  return true;
}

// Whether the answers so far are enough. `nearly` means: wait for the remaining servers, but only for the
// grace time.
enum class Enough { no, nearly, yes };

// How long to wait for answers: until `deadline`, or for `grace` once there are nearly enough.
// Servers::interrupt() drops a question that a server's thread has not started yet, unless `must_run` is set.
// A release sets it, because the release must follow the request that took the lock.
struct WaitLimits {
  Instant deadline;
  Duration grace{};
  bool must_run = false;
};

// Each server has its own Subject (a session or a store) and its own worker thread, so that no server waits
// for another. One thread at a time may use this class.
template <class Subject>
class Servers {
 public:
  template <class Answer>
  using Question = std::function<Result<Answer>(Subject&, std::size_t, Interrupt)>;
  template <class Answer>
  using IsEnough = std::function<Enough(const Answers<Answer>&)>;

  explicit Servers(std::vector<std::unique_ptr<Subject>> subjects) {
    for (auto& subject : subjects) members_.push_back(std::make_unique<Member>(std::move(subject)));
  }
  Servers(const Servers&) = delete;
  Servers& operator=(const Servers&) = delete;
  // Interrupts the calls that are still running, and waits for their threads.
  ~Servers() { stop(); }

  std::size_t size() const { return members_.size(); }

  // Calls `question(subject, index, interrupt)` for all servers at once. Returns as soon as one of these
  // happens: `enough(answers)` says yes, all servers have answered, `limits` are reached, or the caller is
  // interrupted (which sets `interrupted`). A call that has not finished by then keeps running, and that
  // server's next question waits for it. So `question` must capture by value, and keep to a deadline of its
  // own.
  template <class Answer>
  Answers<Answer> ask(const Question<Answer>& question, const IsEnough<Answer>& enough, WaitLimits limits,
                      Interrupt interrupt, bool& interrupted) {
    const auto round = std::make_shared<Round<Answer>>(members_.size());
    if (!renew_interrupt() || !round->changed) {
      const Result<Answer> none = system_failure("cannot ask the servers", errno);
      return Answers<Answer>(members_.size(), none);
    }
    for (std::size_t i = 0; i < members_.size(); ++i) {
      Member& member = *members_[i];
      const bool posted = member.worker.post(
          [round, question, i, &member, event = calls_interrupt_, must_run = limits.must_run] {
            const Interrupt raised{event->get()};
            if (!must_run && is_raised(raised))
              round->put(i, failure(ErrorKind::unreachable, "interrupted"));
            else
              round->put(i, question(*member.subject, i, raised));
          });
      if (!posted) round->put(i, failure(ErrorKind::system, "cannot start a thread for each server"));
    }
    return wait<Answer>(*round, enough, limits, interrupt, interrupted);
  }

  // Makes running calls give up at once. Requests that were sent are not undone.
  void interrupt() {
    if (calls_interrupt_) eventfd_write(calls_interrupt_->get(), 1);
    calls_interrupt_.reset();
  }

  // Calls interrupt(), and waits until all worker threads have ended.
  void stop() {
    interrupt();
    for (const auto& member : members_) member->worker.stop();
  }

 private:
  struct Member {
    explicit Member(std::unique_ptr<Subject> its) : subject(std::move(its)) {}
    const std::unique_ptr<Subject> subject;
    Worker worker;  // declared last, so that its thread ends before `subject` is destroyed
  };

  // The answers to one question. The workers share it, so it lives until the last server has answered.
  template <class Answer>
  struct Round {
    explicit Round(std::size_t count) : answers(count), changed(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

    void put(std::size_t index, Result<Answer> answer) {
      const Locked locked(mutex);
      answers[index] = std::move(answer);
      eventfd_write(changed.get(), 1);
    }

    Mutex mutex;
    Answers<Answer> answers KLOCK_GUARDED_BY(mutex);
    const Fd changed;
  };

  bool renew_interrupt() {
    if (!calls_interrupt_) calls_interrupt_ = std::make_shared<Fd>(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    return static_cast<bool>(*calls_interrupt_);
  }

  template <class Answer>
  static Answers<Answer> wait(Round<Answer>& round, const IsEnough<Answer>& enough, WaitLimits limits,
                              Interrupt interrupt, bool& interrupted) {
    std::optional<Instant> end;  // when the grace time ends
    for (;;) {
      const Instant until = end ? std::min(*end, limits.deadline) : limits.deadline;
      const Ready ready = wait_ready(round.changed.get(), POLLIN, until, interrupt);
      const Locked locked(round.mutex);
      eventfd_t count = 0;
      eventfd_read(round.changed.get(), &count);
      interrupted = ready == Ready::interrupted;
      if (ready != Ready::descriptor) return round.answers;
      bool all = true;
      for (const auto& answer : round.answers) all &= answer.has_value();
      if (all) return round.answers;
      const Enough there = enough(std::as_const(round.answers));
      if (there == Enough::yes) return round.answers;
      if (there == Enough::nearly && !end) end = BootClock::now() + limits.grace;
    }
  }

  std::shared_ptr<Fd> calls_interrupt_;  // an eventfd that interrupts all calls made since it was created
  std::vector<std::unique_ptr<Member>> members_;
};

}  // namespace klock::redlock
