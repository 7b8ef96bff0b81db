// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/world.hpp"

#include "store/rules/rules.hpp"

namespace klock::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration k_tick = 100ms;
constexpr Duration k_storm_length = 6s;
constexpr Duration k_busy_time = 10 * k_storm_length;
constexpr Duration k_time_to_end = 10min;

}  // namespace

World::World(std::uint64_t seed, Bug bug)
    : scheduler_(seed),
      random_(scheduler_.random()),
      store_(scheduler_, bug, random_.pick({-9, 0, 9})),
      referee_(scheduler_, store_),
      network_{scheduler_, store_, referee_, random_.pick<Duration>({200us, 2ms, 8ms, 20ms})},
      deletes_entries_(random_.one_in(3)),
      steps_clock_(random_.one_in(3)),
      clients_(network_, deletes_entries_ || random_.one_in(3)) {
  network_.is_pooled = random_.one_in(5);
}

// The processes have to end while everything that they refer to still exists.
World::~World() {
  is_over_ = true;
  last_start_ = {};
  while (!scheduler_.living().empty()) {
    Process& process = *scheduler_.living().front();
    scheduler_.kill(process);
    while (!process.has_ended) scheduler_.step();
  }
}

void World::start_storms() {
  last_start_ = now() + k_busy_time;
  storm_fault_odds_ = random_.pick<std::uint64_t>({0, 200, 40, 10});
  for (int count = random_.pick({2, 3, 4, 6, 6, 13}); count > 0; --count) start_client();
}

void World::start_duel() {
  last_start_ = now() + k_busy_time;
  storm_fault_odds_ = 10;
  network_.latency = 20ms;
  is_duel_ = true;
  start_client();
  start_client();
}

void World::start_crowd(int count) {
  network_.latency = 1ms;
  network_.is_pooled = false;
  for (int i = 0; i < 2 * count; ++i) {
    Job job = clients_.plain_job();
    const bool reads = i < count;
    if (reads) job.claim.mode = Mode::shared;
    if (reads) job.length = 4s;
    scheduler_.spawn([this, job, start = now() + (reads ? 0s : 2s)] {
      if (sleep_until(start, {})) clients_.run(job);
    });
  }
}

// When a client ends, the next one comes.
void World::start_client() {
  scheduler_.at(now() + random_.up_to(random_.pick<Duration>({1ms, 200ms})), [this] {
    if (now() >= last_start_) return;
    scheduler_.spawn([this] {
      Job job = is_duel_ ? clients_.plain_job() : clients_.random_job();
      if (is_duel_) job.length = random_.up_to(10s);
      clients_.run(job);
      start_client();
    });
  });
}

void World::tick() {
  if (is_over_) return;
  const bool is_stormy = now() < last_start_ && (last_start_ - now()) / k_storm_length % 2 == 1;
  network_.fault_odds = is_stormy ? storm_fault_odds_ : 0;
  if (is_stormy && random_.one_in(4)) scheduler_.at(now() + random_.up_to(k_tick), [this] { strike(); });
  referee_.check_progress();
  scheduler_.at(now() + k_tick, [this] { tick(); });
}

void World::trouble_all() {
  for (Process* process : scheduler_.living()) process->is_troubled = true;
}

void World::strike() {
  if (is_over_) return;
  const auto entries = store_.entries();
  if (deletes_entries_ && !entries.empty() && random_.one_in(3)) {
    const rules::Entry entry = *entries.at(random_.below(entries.size()));
    referee_.on_deletion(entry);
    store_.delete_entry(entry.id);
  } else if (steps_clock_ && random_.one_in(4)) {
    const auto step = std::chrono::floor<rules::Time>(random_.up_to(6s) - 3s);
    referee_.on_clock_step(step);
    store_.step_clock(step);
    trouble_all();
  } else if (random_.one_in(5)) {
    store_.crash();
    network_.down_until = now() + random_.up_to(random_.pick<Duration>({0s, 500ms}));
    referee_.on_fault(network_.down_until);
    trouble_all();
  } else if (random_.one_in(4)) {
    scheduler_.spawn([this] { clients_.force_release(); });
  } else if (!scheduler_.living().empty()) {
    strike_process();
  }
}

void World::strike_process() {
  Process& process = *scheduler_.living().at(random_.below(scheduler_.living().size()));
  process.is_troubled = true;
  referee_.on_fault(now());
  if (random_.one_in(2)) {
    process.frozen_until = now() + random_.up_to(random_.pick<Duration>({500ms, 4s, 4s, 40s}));
  } else if (random_.one_in(3)) {
    process.is_signalled = true;
    scheduler_.wake(process);
  } else {
    scheduler_.kill(process);
  }
}

void World::run(std::optional<Law> law) {
  const Instant limit = now() + k_busy_time + k_time_to_end;
  const auto& violations = referee_.violations();
  tick();
  while ((now() < last_start_ || !scheduler_.living().empty()) && now() < limit) {
    scheduler_.step();
    if (law ? violations.contains(*law) : !violations.empty()) return;
  }
  is_over_ = true;
  // Late requests still arrive. Then all leases end, and the next client would sweep the record.
  while (scheduler_.living().empty() && scheduler_.step()) continue;
  store_.step_clock(std::chrono::floor<rules::Time>(k_time_to_end));
  const rules::Record record = store_.read({});
  store_.write(record.version, rules::sweep(record));
  referee_.check_end();
}

}  // namespace klock::simulation
