// SPDX-License-Identifier: MIT
// Virtual time, and a store in memory that may be far or fail. While a World exists, BootClock and
// random_below() ask it instead of the kernel.
#pragma once

#include "app/each/list/schedule.hpp"
#include "lease/lock_store.hpp"

#include <map>
#include <random>

namespace klock::simulation {

struct Scene {
  std::size_t items = 0;
  std::size_t invocations = 1;
  ScheduleLimits limits = {};
  Duration ttl = std::chrono::seconds(30);
  Duration round_trip{};
  Duration time_per_lock{};  // that a take or a check keeps the link busy; a release needs twice as much
  Duration longest_command = Milliseconds(1);
  Duration flush_time{};
  unsigned failing_percent = 0;
  unsigned lost_reply_percent = 0;
  Duration outage_from = Duration::max(), outage_for{};  // times count from the start
  Duration signal_at = Duration::max();                  // for the first invocation
  // Is called before each release with a mark. True: the request gets no reply, after its effect if
  // `arrives`.
  std::function<bool(class World&, const std::string& lock, bool& arrives)> loses_release = {};
};

class World {
 public:
  struct Lock {
    std::string token;  // "" if it was released
    std::uint64_t fence = 0;
    Instant expires{};
  };
  // What has happened to the item of a lock.
  struct Work {
    bool is_running = false;
    int starts = 0;
    std::string owed_by;  // the token of the hold in which it has succeeded
    bool is_flushed = false;
    bool is_marked = false;
  };

  World(Scene its_scene, unsigned seed);
  World(const World&) = delete;
  ~World();

  bool happens(unsigned percent) { return random() % 100 < percent; }
  bool loses_reply();  // the requests of one event share a pipeline, and so their fate
  Duration one_way() { return scene.round_trip * static_cast<int>(45 + random() % 10) / 100; }
  void at(Instant time, std::function<void()> event) {
    events_.emplace(std::max(time, now), std::move(event));
  }
  // Calls `requests`, which begin when `link` is free, and then keep it busy. Other events go on meanwhile.
  void use_link(Instant& link, const std::function<void()>& requests);
  bool step();  // false: nothing is left to happen
  // Whether leases may run out. An item whose mark comes late may then be done again.
  bool has_long_outage() const { return scene.outage_for > scene.ttl / 3; }
  bool keeps_finished_locks() const { return !has_long_outage() && !scene.loses_release; }

  std::unique_ptr<LockStore> open_store();
  const Lock* holder_of(const std::string& key) const;  // nullptr: it is free
  std::uint64_t fence_at(Instant time) const;

  const Scene scene;
  std::mt19937_64 random;
  const Instant start{std::chrono::hours(1)};
  Instant now = start;
  std::map<std::string, Lock> locks;  // these two by the lock's key
  std::map<std::string, Work> works;

 private:
  std::multimap<Instant, std::function<void()>> events_;
  std::optional<bool> loses_reply_;
};

inline constexpr char k_batch[] = "batch";  // the name and the key of its lock

}  // namespace klock::simulation
