// SPDX-License-Identifier: MIT
#include "store/redis/client/cluster_event_buffer.hpp"

#include "store/redis/client/client.hpp"
#include "store/redis/client/job_records.hpp"
#include "store/redis/schema/scripts.hpp"

namespace klock::redis {
namespace {

constexpr Duration k_time = std::chrono::milliseconds(300);
constexpr Duration k_rest = std::chrono::seconds(3);
constexpr std::size_t k_most_kept = 100;

bool had_no_effect(Cause cause) {
  return cause == Cause::no_contact || cause == Cause::later || cause == Cause::not_master ||
         cause == Cause::split;
}

ScriptCall notes_call(const std::vector<std::string>& keys, const std::vector<std::string_view>& updates) {
  return script_call(scripts::Notes{.updates = updates}, {}, {keys.begin(), keys.end()});
}

}  // namespace

ClusterEventBuffer::ClusterEventBuffer(const Topology& topology,
                                       const std::vector<std::string_view>& common_keys)
    : keys_(common_keys.begin(), common_keys.end()),
      client_(std::make_unique<Client>(topology, keys_.front())) {}
ClusterEventBuffer::~ClusterEventBuffer() {
  not_before_ = {};
  write();
}

// The script changes nothing without updates, but follows the redirections and gets into the server's cache.
void ClusterEventBuffer::connect_meanwhile() {
  if (connecting_.reserve() != 0) return;
  connecting_.run([this, deadline = BootClock::now() + k_time] {
    static_cast<void>(client_->call(notes_call(keys_, {}), deadline, Interrupt{}));
  });
}

void ClusterEventBuffer::keep(std::string packed) {
  if (kept_.size() == k_most_kept) kept_.pop_front();
  kept_.push_back(std::move(packed));
}

void ClusterEventBuffer::write() {
  const Instant now = BootClock::now();
  connecting_.join();
  if (kept_.empty() || now < not_before_) return;
  const ScriptCall call = notes_call(keys_, {kept_.begin(), kept_.end()});
  const auto written = client_->call(call, now + k_time, Interrupt{});
  if (written) JobRecords{*client_, keys_.back(), now + k_time}.tidy(written->text_at(1));
  if (!written) not_before_ = BootClock::now() + k_rest;
  // Keep the updates only if they certainly were not written: an event must not be logged twice.
  if (written || !had_no_effect(written.error().cause)) kept_.clear();
}

}  // namespace klock::redis
