// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/clients.hpp"

#include "store/rules/driver/session.hpp"

#include <algorithm>

namespace klock::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration k_store_timeout = 5s;

LockName the_lock() {
  return {"x", "klock:x"};
}

}  // namespace

Clients::Clients(Network& network, bool reclaims)
    : network_(network),
      scheduler_(network.scheduler),
      random_(scheduler_.random()),
      referee_(network.referee),
      reclaims_(reclaims) {}

Job Clients::plain_job() {
  Job job{{}, {.first_contact = k_store_timeout, .reconnect = 20s}, 1ms, true};
  job.claim.lock = the_lock();
  job.claim.token.value = "c" + std::to_string(++tokens_);
  job.claim.ttl = 1s;
  job.claim.who.has_result = true;
  return job;
}

Job Clients::random_job() {
  Job job = plain_job();
  job.is_plain = false;
  job.length = random_.up_to(random_.pick<Duration>({2ms, 20ms, 20ms, 300ms, 300ms, 3s}));
  job.policy.wait = !random_.one_in(10);
  if (random_.one_in(4)) job.policy.limit = now() + random_.up_to(3s);
  Claim& claim = job.claim;
  claim.mode = random_.pick({Mode::exclusive, Mode::exclusive, Mode::shared, Mode::slots, Mode::slots});
  if (claim.mode == Mode::slots) claim.slots = random_.one_in(20) ? 3 : 2;
  claim.ttl = random_.pick<Duration>({600ms, 1s, 2s});
  claim.reclaim = reclaims_ && !random_.one_in(5);
  if (random_.one_in(20)) claim.max_waiters = random_.below(4);
  if (random_.one_in(4)) {
    claim.for_script = true;
    claim.detached = random_.one_in(3);
    claim.who.has_result = false;
  } else if (random_.one_in(6)) {
    claim.min_hold = random_.up_to(1500ms);
  } else if (claim.mode == Mode::exclusive && random_.one_in(3)) {
    claim.once = Once{std::to_string(random_.below(2)), random_.up_to(10s)};
  }
  return job;
}

std::unique_ptr<Hold> Clients::attach(const Claim& claim) {
  return std::make_unique<rules::Session>(connect(network_), claim);
}

void Clients::run(const Job& job) {
  const Claim& claim = job.claim;
  Process& process = scheduler_.current();
  referee_.on_claim(claim);
  SessionAcquisition acquisition(std::make_unique<rules::Session>(connect(network_), claim));
  const auto acquired = acquire(acquisition, job.policy, k_signals, {});
  referee_.on_end_of_wait(claim);
  const Lease* const lease = acquired ? std::get_if<Lease>(&*acquired) : nullptr;
  if (lease == nullptr) return;
  const auto hold = acquisition.take_hold();
  static_cast<void>(hold->set_command_started(true));
  Work& work = referee_.start_work(claim, *lease);
  if (!job.is_plain && random_.one_in(5)) start_nested_run(job);
  if (claim.for_script || (!job.is_plain && random_.one_in(20)))
    scheduler_.spawn([this, job, &work] { use_token(job, work); });
  if (claim.detached) return;

  // A keeper releases by itself only when its script has ended without a release.
  const bool is_kept = keep(*hold, claim, work, now() + job.length + (claim.for_script ? 1s : 0s));
  // The work of a dead process goes on until its deadline, unless the guard has survived.
  if (process.is_dead) {
    if (random_.one_in(2)) scheduler_.spawn([this, claim, &work] { release_as_guard(claim, work); });
    return;
  }
  work.is_stopped = true;
  if (!is_kept) return hold->release_as_lost("lost");
  const HoldEnd end{EventKind::released, {}, true, claim.once.has_value()};
  const Instant asked = now();
  process.has_lost_race = false;
  const auto released = hold->release(end, asked + k_store_timeout, {});
  if (!claim.for_script) referee_.on_release(work, end, released, asked);
}

// Renews until `end`, or until somebody asks for a stop. False: the hold is lost.
bool Clients::keep(Hold& hold, const Claim& claim, Work& work, Instant end) {
  Process& process = scheduler_.current();
  for (bool is_failing = false; !process.is_dead;) {
    const Duration interval = renewal_interval(std::min(work.deadline - now(), claim.ttl));
    const Instant due = std::min(now() + std::max<Duration>(interval, 20ms), end);
    if (is_failing || !hold.wait_for_change(due, {})) sleep_until(std::min(due, now() + 50ms), {});
    if (now() >= work.deadline) return false;
    if (now() >= end) return true;
    process.has_lost_race = false;
    const auto renewal = hold.renew(std::min(work.deadline, now() + renewal_timeout(claim.ttl)), {});
    if (now() >= work.deadline) return false;
    referee_.on_renewal(work, renewal);
    is_failing = !renewal;
    if (is_failing) continue;
    const auto* renewed = std::get_if<Renewed>(&*renewal);
    if (renewed == nullptr) return false;
    referee_.extend_work(work, renewed->deadline);
    if (renewed->stop) end = std::min(end, now() + random_.up_to(200ms));
  }
  return false;
}

// The nested run may begin after the outer run has ended, and may outlive it.
void Clients::start_nested_run(const Job& outer) {
  Job job = plain_job();
  job.is_plain = false;
  job.length = random_.up_to(2 * outer.length);
  Claim& claim = job.claim;
  claim.mode = random_.one_in(4) ? Mode::shared : outer.claim.mode;
  if (claim.mode == Mode::slots) claim.slots = outer.claim.slots;
  claim.ttl = random_.pick<Duration>({600ms, 2s});
  claim.reclaim = outer.claim.reclaim;
  claim.ancestors = outer.claim.ancestors;
  claim.ancestors.push_back(outer.claim.token);
  scheduler_.spawn([this, job, start = now() + random_.up_to(outer.length)] {
    if (sleep_until(start, {})) run(job);
  });
}

// `klock renew` and `klock release`. A script releases when its work is done; a run is asked to stop.
void Clients::use_token(const Job& job, Work& work) {
  Claim claim = job.claim;
  claim.by_token = true;
  claim.reclaim = false;
  sleep_until(now() + job.length / 2, {});
  if (claim.for_script && random_.one_in(3)) renew_by_token(claim, work);
  if (!sleep_until(now() + random_.up_to(job.length), {}) || random_.one_in(10)) return;
  if (claim.for_script) work.is_stopped = true;
  referee_.on_interference(work.id, false);
  static_cast<void>(attach(claim)->release({EventKind::released}, now() + k_store_timeout, {}));
}

void Clients::renew_by_token(Claim claim, Work& work) {
  claim.ttl = random_.pick<Duration>({300ms, 3s});
  referee_.on_interference(work.id, false);
  // Whoever shortens a detached hold must expect that to happen, even without a reply.
  if (claim.detached) work.deadline = std::min(work.deadline, lease_deadline(now(), claim.ttl));
  const auto renewal = attach(claim)->renew(now() + k_store_timeout, {});
  const auto* renewed = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  if (claim.detached && renewed != nullptr && now() < work.deadline)
    referee_.extend_work(work, renewed->deadline);
}

void Clients::release_as_guard(const Claim& claim, Work& work) {
  work.is_stopped = true;
  const auto hold = attach(claim);
  static_cast<void>(hold->set_command_started(true));
  static_cast<void>(hold->release({EventKind::gave_up, "killed"}, now() + 1s, {}));
}

void Clients::force_release() {
  const auto backend = connect(network_);
  const auto record = backend->read({the_lock().key}, {now() + k_store_timeout});
  if (!record) return;
  const std::vector<Holder> holders = rules::state_of(*record, the_lock()).holders;
  const bool removes = random_.one_in(3);
  // A hold without a process cannot be asked to stop, so it is removed in any case.
  for (const Holder& holder : holders) referee_.on_interference(holder.id, removes || !holder.ttl);
  const auto how = removes ? EvictionRequest::How::remove : EvictionRequest::How::ask;
  rules::evict_all(*backend, {the_lock(), {"root", "stuck"}, how, k_store_timeout}, holders);
}

}  // namespace klock::simulation
