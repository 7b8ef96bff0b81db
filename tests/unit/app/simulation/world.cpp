// SPDX-License-Identifier: MIT
#include "unit/app/simulation/world.hpp"

#include <gtest/gtest.h>

namespace klock::simulation {
namespace {

World* the_world = nullptr;

template <class Effect>
auto request(World& world, Effect effect) -> Result<decltype(effect())> {
  const Duration time = world.now - world.start;
  if (time >= world.scene.outage_from && time - world.scene.outage_from < world.scene.outage_for)
    return failure(ErrorKind::unreachable, "the store is away");
  auto answer = effect();
  if (world.loses_reply()) return failure(ErrorKind::unreachable, "no reply");
  return answer;
}

void set_mark(World& world, const std::string& key) {
  World::Work& work = world.works[key];
  EXPECT_FALSE(work.owed_by.empty()) << key << " is marked without a success";
  EXPECT_TRUE(work.is_flushed || !world.scene.limits.flushes) << key << " is marked without a flush";
  work.is_marked = true;
}

class Session final : public Hold {
 public:
  Session(World& world, Claim claim) : world_(world), claim_(std::move(claim)) {}

  void begin(bool, Instant, Interrupt) {}
  void cancel(const WaitEnd&, Instant) {}
  Result<Attempt> attempt(bool, Instant deadline, Interrupt) {
    KLOCK_CHECK(pass_link(1, deadline));
    return request(world_, [this]() -> Attempt {
      if (claim_.once && world_.works[claim_.lock.key].is_marked) return Completed{};
      if (world_.holder_of(key_) != nullptr) return Busy{};
      const auto& lock =
          world_.locks[key_] = {claim_.token.value, world_.fence_at(world_.now), end_of_lease()};
      return Lease{world_.now, lease_deadline(world_.now, claim_.ttl), lock.fence};
    });
  }
  Result<Renewal> check(Extend extend, Instant deadline, Interrupt) override {
    KLOCK_CHECK(pass_link(1, deadline));
    return request(world_, [&]() -> Renewal {
      if (!is_ours()) return Gone{};
      if (extend == Extend::yes) world_.locks[key_].expires = end_of_lease();
      return Renewed{lease_deadline(world_.locks[key_].expires - claim_.ttl, claim_.ttl)};
    });
  }
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt) override {
    KLOCK_CHECK(pass_link(2, deadline));
    bool arrives = true;
    const auto& loses = world_.scene.loses_release;
    const bool is_lost = end.write_mark && loses && loses(world_, key_, arrives);
    auto released = arrives ? request(world_, [&] { return end_hold(end); }) : ReleaseResult{};
    return is_lost ? failure(ErrorKind::unreachable, "no reply") : released;
  }
  Result<Wake> wait_for_change(Instant, Interrupt) override { return Wake::timeout; }
  Status set_command_started(bool) override { return {}; }

 private:
  Status pass_link(int size, Instant deadline) const {
    if (world_.scene.time_per_lock == Duration()) return {};
    if (world_.now >= deadline) return failure(ErrorKind::unreachable, "no reply in time");
    world_.now += size * world_.scene.time_per_lock;
    return {};
  }
  Instant end_of_lease() const { return world_.now + claim_.ttl; }
  bool is_ours() const {
    const World::Lock* const lock = world_.holder_of(key_);
    return lock != nullptr && lock->token == claim_.token.value;
  }
  ReleaseResult end_hold(const HoldEnd& end) {
    EXPECT_TRUE(is_ours() || world_.works[key_].is_marked ||
                world_.works[key_].owed_by != claim_.token.value || !world_.keeps_finished_locks())
        << key_ << " has lost its lock before its mark";
    if (!is_ours()) return {world_.holder_of(key_) != nullptr ? Released::not_mine : Released::gone};
    if (end.write_mark) set_mark(world_, key_);
    const World::Work& work = world_.works[key_];
    EXPECT_FALSE(work.is_running) << key_ << " is released during its command";
    EXPECT_TRUE(work.owed_by != claim_.token.value || work.is_marked || end.kind == EventKind::lost)
        << key_ << " is released before its mark";
    world_.locks[key_].token.clear();
    return {};
  }

  World& world_;
  const Claim claim_;
  // Each shared hold of the batch is kept like a lock of its own.
  const std::string key_ = claim_.is_item ? claim_.lock.key : claim_.lock.key + '/' + claim_.token.value;
};

class Store final : public LockStore, MarkStore {
 public:
  explicit Store(World& world) : LockStore({}), world_(world) {}

  std::string describe() const override { return "simulated:"; }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    return std::make_unique<SessionAcquisition<Session>>(std::make_unique<Session>(world_, std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override {
    return std::make_unique<Session>(world_, std::move(claim));
  }
  Result<LockState> inspect(const LockName& lock, Instant, Interrupt) override {
    return request(world_, [&] { return state_of(lock); });
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant,
                                              Interrupt) override {
    return request(world_, [&] {
      std::vector<LockState> states;
      for (const LockName& lock : locks) states.push_back(state_of(lock));
      return states;
    });
  }
  Result<BriefMarks> read_marks(const std::vector<MarkName>& names, Instant, Interrupt) override {
    return request(world_, [&] {
      BriefMarks found(names.size());
      for (std::size_t i = 0; i < names.size(); ++i)
        if (names[i].key == "done" && world_.works[names[i].lock.key].is_marked) found[i].emplace();
      return found;
    });
  }
  Status add_marks(const std::vector<NewMark>& marks, Instant, Interrupt) override {
    const auto add = [&] {
      for (const NewMark& mark : marks) set_mark(world_, mark.claim.lock.key);
      return true;
    };
    KLOCK_CHECK(request(world_, add));
    return {};
  }
  Facets facets() override { return {this}; }

  // A batch of these scenes needs none of the rest.
  Result<std::vector<LockState>> list(const std::string&, Instant, Interrupt) override {
    return unexpected();
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest&, std::span<const Holder>) override {
    return {unexpected()};
  }
  Result<std::optional<Mark>> mark(const LockName&, const std::string&, Instant) override {
    return unexpected();
  }
  Status scan_marks(const MarkScan&) override { return unexpected(); }
  Result<std::size_t> merge_marks(const std::vector<MarkOfLock>&, Instant, Interrupt) override {
    return unexpected();
  }
  Status extend_marks(const std::vector<MarkName>&, Duration, Instant, Interrupt) override {
    return unexpected();
  }
  Result<bool> clear_mark(const LockName&, const std::string&, Instant) override { return unexpected(); }
  Status clear_marks(const std::vector<MarkName>&, Instant) override { return unexpected(); }

 private:
  static Unexpected<Error> unexpected() {
    ADD_FAILURE() << "an unexpected request";
    return failure(ErrorKind::internal, "an unexpected request");
  }
  LockState state_of(const LockName& lock) const {
    LockState state;
    const auto add = [&](const std::string& key) {
      const World::Lock* const held = world_.holder_of(key);
      if (held == nullptr) return;
      state.occupancy = Occupancy::held;
      Holder& holder = state.holders.emplace_back();
      holder.id = Token{held->token}.id();
      holder.fence = held->fence;
    };
    add(lock.key);
    const std::string shared = lock.key + '/';
    for (auto one = world_.locks.lower_bound(shared);
         one != world_.locks.end() && one->first.starts_with(shared); ++one)
      add(one->first);
    return state;
  }

  World& world_;
};

}  // namespace

// The linker sends klock's calls here; see CMakeLists.txt.
Instant simulated_now() asm("__wrap__ZN5klock9BootClock3nowEv");
std::uint64_t simulated_random_below(std::uint64_t limit) asm("__wrap__ZN5klock12random_belowEm");

Instant simulated_now() {
  return the_world->now;
}

std::uint64_t simulated_random_below(std::uint64_t limit) {
  return the_world->random() % limit;
}

World::World(Scene its_scene, unsigned seed) : scene(std::move(its_scene)), random(seed) {
  the_world = this;
}

World::~World() {
  the_world = nullptr;
}

bool World::loses_reply() {
  if (!loses_reply_) loses_reply_ = happens(scene.lost_reply_percent);
  return *loses_reply_;
}

void World::use_link(Instant& link, const std::function<void()>& requests) {
  const Instant begun = std::exchange(now, std::max(now, link));
  requests();
  link = std::exchange(now, begun);
}

bool World::step() {
  if (events_.empty()) return false;
  const auto event = events_.extract(events_.begin());
  now = event.key();
  loses_reply_.reset();
  event.mapped()();
  return true;
}

std::unique_ptr<LockStore> World::open_store() {
  return std::make_unique<Store>(*this);
}

const World::Lock* World::holder_of(const std::string& key) const {
  const auto found = locks.find(key);
  return found != locks.end() && !found->second.token.empty() && now < found->second.expires ? &found->second
                                                                                             : nullptr;
}

std::uint64_t World::fence_at(Instant time) const {
  return static_cast<std::uint64_t>(std::chrono::floor<std::chrono::microseconds>(time - Instant()).count());
}

}  // namespace klock::simulation
