// SPDX-License-Identifier: MIT
// One request to a store for many holds: one pipeline on Redis, and one read and one commit on PostgreSQL.
#pragma once

#include "lease/acquisition.hpp"

#include <functional>

namespace klock {

// The parts belong to one store, and each is for another lock. Nothing happens before perform(), so the holds
// and acquisitions must last until then. A store without a pipeline gets one part after the other.
class HoldRequest {
 public:
  template <class Answer>
  using Then = std::function<void(Result<Answer>)>;

  void check(Hold& hold, Hold::Extend extend, Then<Renewal> then) {
    if (extend == Hold::Extend::no) ++reads_;
    parts_.push_back({[&hold, extend](Instant, Interrupt) {
                        if (Pipelined* const pipelined = hold.pipelined()) pipelined->queue_check(extend);
                      },
                      [&hold, extend, then = std::move(then)](Instant deadline, Interrupt interrupt) {
                        then(hold.check(extend, deadline, interrupt));
                      }});
  }
  // In a pipeline, the release is tried only once.
  void release(Hold& hold, const HoldEnd& end, Then<ReleaseResult> then) {
    parts_.push_back({[&hold, end](Instant, Interrupt) {
                        if (Pipelined* const pipelined = hold.pipelined()) pipelined->queue_release(end);
                      },
                      [&hold, end, then = std::move(then)](Instant deadline, Interrupt interrupt) {
                        then(hold.release(end, deadline, interrupt));
                      }});
  }
  // For Claim::is_item.
  void attempt(Acquisition& acquisition, Then<Attempt> then) {
    parts_.push_back({[&acquisition](Instant deadline, Interrupt interrupt) {
                        acquisition.begin(false, deadline, interrupt);
                      },
                      [&acquisition, then = std::move(then)](Instant deadline, Interrupt interrupt) {
                        then(acquisition.attempt(false, deadline, interrupt));
                      }});
  }

  std::size_t size() const { return parts_.size(); }
  bool only_reads() const { return reads_ == parts_.size(); }

  // Gives each part its answer, in the order in which they were added. Blocks until `deadline` at most.
  void perform(Instant deadline, Interrupt interrupt) && {
    for (const Part& part : parts_) part.queue(deadline, interrupt);
    for (const Part& part : parts_) part.answer(deadline, interrupt);
  }

 private:
  struct Part {
    std::function<void(Instant, Interrupt)> queue, answer;
  };
  std::vector<Part> parts_;
  std::size_t reads_ = 0;
};

}  // namespace klock
