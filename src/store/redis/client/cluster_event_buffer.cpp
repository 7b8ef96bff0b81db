// SPDX-License-Identifier: MIT
#include "store/redis/client/cluster_event_buffer.hpp"

#include "store/redis/client/client.hpp"
#include "store/redis/client/job_records.hpp"
#include "store/redis/schema/script_replies.hpp"
#include "store/redis/schema/scripts.hpp"

namespace klock::redis {
namespace {

constexpr Duration k_time = std::chrono::milliseconds(300);
constexpr Duration k_rest = std::chrono::seconds(3);
constexpr std::size_t k_most_kept = 5000;

bool had_no_effect(Cause cause) {
  return cause == Cause::no_contact || cause == Cause::later || cause == Cause::not_master ||
         cause == Cause::split;
}

ScriptCall notes_call(const std::vector<std::string>& keys, std::string_view doubtful,
                      const std::vector<std::string_view>& updates) {
  return script_call(scripts::Notes{.doubtful = doubtful, .updates = updates}, {},
                     {keys.begin(), keys.end()});
}

}  // namespace

ClusterEventBuffer::ClusterEventBuffer(const Topology& topology,
                                       const std::vector<std::string_view>& common_keys,
                                       const IdleConnections& idle)
    : keys_(common_keys.begin(), common_keys.end()),
      client_(std::make_unique<Client>(topology, keys_.front(), "", std::nullopt, idle)),
      shares_connection_(idle.keeps()) {}
ClusterEventBuffer::~ClusterEventBuffer() {
  not_before_ = {};
  write();
}

// The script changes nothing without updates, but follows the redirections and gets into the server's cache.
void ClusterEventBuffer::connect_meanwhile() {
  if (connecting_.reserve() != 0) return;
  connecting_.run([this, deadline = BootClock::now() + k_time] {
    static_cast<void>(client_->call(notes_call(keys_, "0", {}), deadline, Interrupt{}));
  });
}

void ClusterEventBuffer::keep(std::string packed) {
  if (kept_.size() == k_most_kept) {
    kept_.pop_front();
    if (doubtful_ > 0) --doubtful_;
  }
  kept_.push_back(std::move(packed));
}

void ClusterEventBuffer::write(Duration time, Interrupt interrupt) {
  const Instant now = BootClock::now();
  const bool is_long = time > k_time;
  const Instant deadline = now + (is_long ? time : k_time);
  if (!is_long) interrupt = {};
  connecting_.join();
  if (kept_.empty() || (!is_long && now < not_before_)) return;
  const std::string doubtful = std::to_string(doubtful_);
  const ScriptCall call = notes_call(keys_, doubtful, {kept_.begin(), kept_.end()});
  if (const auto written = client_->call(call, deadline, interrupt)) {
    JobRecords{*client_, keys_.back(), deadline, interrupt}.tidy(untidy_after_notes(*written));
    kept_.clear();
    doubtful_ = 0;
  } else {
    not_before_ = BootClock::now() + k_rest;
    if (!had_no_effect(written.error().cause)) doubtful_ = kept_.size();
  }
  if (shares_connection_) client_->give_back_connection();
}

}  // namespace klock::redis
