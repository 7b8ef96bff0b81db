// SPDX-License-Identifier: MIT
// The schedules of the invocations of one batch, in virtual time, around a store that may be far or fail.
// Whatever the plan, the simulation checks the rules that hold for every batch, with the assertions of
// GoogleTest.
#pragma once

#include "app/each/list/schedule.hpp"

#include <map>
#include <random>

namespace klock::test {

struct BatchPlan {
  std::size_t items = 0;
  std::size_t invocations = 1;
  ScheduleLimits limits = {};
  Duration round_trip{};
  // A command takes a random time between these two, unless `time_of` gives another for its first item.
  Duration shortest{}, longest = shortest;
  std::function<std::optional<Duration>(std::size_t invocation, std::size_t item)> time_of = {};
  Duration flush_time{};
  // The free space of a local store, in which each lock takes a page of 4096 bytes.
  std::optional<std::uint64_t> directory_bytes = {};
  Duration longest_launch{};  // from the decision to the start of a command; only with a delay
  bool is_shuffled = false;
  bool may_count = true;  // the invocations see each other
  unsigned failing_percent = 0;
  std::set<std::size_t> failing_items = {};
  unsigned unstarted_percent =
      0;  // of the items whose turn has come: they are given back, or their files change
  unsigned lost_reply_percent = 0;
  Instant outage_from = k_never, outage_until = k_never;
  Instant drain_at = k_never;
  // What somebody outside of the simulation does with an item.
  std::function<StoredState(std::size_t item, Instant now)> state_of = {};
  std::function<void(const class SimulatedBatch&)> each_second = {};
};

// An item has the same number in all invocations, which is its place in the list unless the lists are
// shuffled.
class SimulatedBatch {
 public:
  struct Start {
    std::size_t invocation, item;
    Instant time;
  };
  struct Command {
    Items items;
    std::size_t attempts = 0;
    Instant due{};  // of its next attempt
  };
  struct Invocation {
    std::size_t index = 0;
    std::vector<std::size_t> numbers;  // by index
    std::optional<Schedule> schedule;
    bool has_ended = false;
    Instant wakes = k_never;
    StoreCapacity capacity;  // as the last answer has shown it
    std::size_t locks = 0;   // that it has in the store
    std::size_t commands = 0, held = 0, most_held = 0, failed = 0, done = 0;
    std::map<std::size_t, Instant> ready, unmarked;  // since when; the latter from the end of the flush
    std::set<std::size_t> tried;
    Items unflushed;
    std::map<ItemIndex, Command> waiting;  // for a retry, by the first item
    Instant next_launch{};                 // the earliest that the delay allows
  };

  // Returns when all invocations have ended.
  SimulatedBatch(BatchPlan plan, unsigned seed);

  std::size_t done_by(Instant time) const;
  double seconds() const { return std::chrono::duration<double>(end.time_since_epoch()).count(); }

  std::deque<Invocation> invocations;
  std::vector<Start> starts;  // without the retries
  std::vector<Instant> launches, marks, flushes;
  std::size_t lost_races = 0, takes = 0, given_back = 0,
              most_locks = 0;  // the last for all invocations together
  Instant now{}, end{};

 private:
  using Event = std::function<void()>;

  bool happens(unsigned percent) { return random_() % 100 < percent; }
  Duration one_way();
  void after(Duration delay, Invocation& invocation, Event event);
  void request(Invocation& invocation, Event at_store, Event on_answer, Event on_error);
  void read(Invocation& invocation, Event at_store, Event on_answer);
  static std::size_t number_of(const Invocation& invocation, ItemIndex item);
  StoredState state_of(std::size_t item) const;
  void read_capacity(Invocation& invocation) const;
  void follow(Invocation& invocation);
  void perform(Invocation& invocation, Schedule::Step::Kind kind);
  void read_marks(Invocation& invocation, const Items& items,
                  const std::function<void(const std::vector<bool>&)>& then);
  void recount(Invocation& invocation);
  void inspect(Invocation& invocation);
  void take(Invocation& invocation);
  void start(Invocation& invocation);
  void check_start(Invocation& invocation, const Items& items);
  void check_locks(Invocation& invocation, const Items& items);
  void retry(Invocation& invocation);
  void give_up(Invocation& invocation);
  void launch(Invocation& invocation, Command command);
  void run(Invocation& invocation, Command command);
  bool plan_retry(Invocation& invocation, Command command);
  void end_command(Invocation& invocation, const Items& items, bool fails, Duration took);
  void release(Invocation& invocation, ItemIndex item, bool marks, const Event& then);
  void mark(Invocation& invocation, ItemIndex item);
  void give_back(Invocation& invocation, ItemIndex item);
  void check_end(const Invocation& invocation) const;
  void check_turns(const Invocation& invocation) const;

  const BatchPlan plan_;
  std::mt19937 random_;
  std::vector<const Invocation*> holders_;
  std::size_t locks_ = 0;  // that have a holder
  std::vector<bool> marked_;
  std::multimap<Instant, std::pair<Invocation*, Event>> events_;
};

}  // namespace klock::test
