// SPDX-License-Identifier: MIT
#include "store/redis/client/script_pipeline.hpp"

#include "store/redis/client/cluster.hpp"
#include "store/redis/client/merged_calls.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

constexpr int k_pipeline_passes = 3;
constexpr std::chrono::milliseconds k_time_for_replicas(1000);

// Like Client::call_all().
Io<std::vector<Io<Reply>>> call_merged(Client& client, std::span<const ScriptCall* const> calls,
                                       Instant deadline, Interrupt interrupt) {
  std::deque<MergedCalls> merged;
  std::vector<const ScriptCall*> sent;
  while (!calls.empty()) {
    const auto some = front_to_merge(calls);
    sent.push_back(&merged.emplace_back(some).call());
    calls = calls.subspan(some.size());
  }
  KLOCK_TRY(replies, client.call_all(sent, deadline, interrupt));
  std::vector<Io<Reply>> answers;
  for (std::size_t i = 0; i < merged.size(); ++i) merged[i].split(std::move(replies[i]), answers);
  return answers;
}

}  // namespace

QueuedCall::QueuedCall(const ScriptCall& original, std::size_t wanted_replicas)
    : call(original), replicas(wanted_replicas) {
  const auto lists = {&call.keys, &call.common_keys, &call.arguments};
  std::size_t size = 0;
  for (const auto* const views : lists)
    for (const std::string_view view : *views) size += view.size();
  words.reserve(size);
  for (auto* const views : lists)
    for (std::string_view& view : *views) {
      words += view;
      view = std::string_view(words).substr(words.size() - view.size());
    }
}

Client& ScriptPipeline::client_for(const std::string& server, std::string_view key) {
  return clients_.try_emplace(server, topology_, key, "", check_, idle_).first->second;
}

void ScriptPipeline::run(Instant deadline, Interrupt interrupt) {
  const SoleUse use(user_);
  const bool is_cluster = std::holds_alternative<ClusterUrl>(topology_);
  for (int pass = 0; pass < k_pipeline_passes && !queued_.empty(); ++pass) {
    std::map<Client*, Calls> by_client;
    for (auto& one : std::exchange(queued_, {})) {
      const std::string_view key = one->call.keys.front();
      by_client[&client_for(is_cluster ? server_of_slot_[slot_of(key)] : "", key)].push_back(std::move(one));
    }
    // A master that is away must not use up the time of the others.
    auto left = std::ssize(by_client);
    for (const auto& [client, calls] : by_client) {
      const Instant now = BootClock::now();
      run_on(*client, calls, now + (deadline - now) / left--, interrupt);
    }
  }
  queued_.clear();
}

// Queues those calls anew that belong to another server.
void ScriptPipeline::run_on(Client& client, const Calls& calls, Instant deadline, Interrupt interrupt) {
  std::vector<const ScriptCall*> scripts;
  std::size_t replicas = 0;
  for (const auto& one : calls) {
    scripts.push_back(&one->call);
    replicas = std::max(replicas, one->replicas);
  }
  const Instant begun = BootClock::now();
  auto answers = client.splits_keys() ? client.call_all(scripts, deadline, interrupt)
                                      : call_merged(client, scripts, deadline, interrupt);
  const std::int64_t have =
      answers && replicas > 0
          ? client.await_replicas(replicas, k_time_for_replicas, deadline, interrupt).value_or(0)
          : 0;
  client.finish_calls(interrupt);
  for (std::size_t i = 0; i < calls.size(); ++i) {
    QueuedCall& one = *calls[i];
    one.sent_at = begun;
    one.sent_again |= client.sent_again();
    if (!answers) {
      one.answer = Unexpected<Fault>(answers.error());
    } else if (Io<Reply>& answer = answers->at(i); answer) {
      if (have >= static_cast<std::int64_t>(one.replicas)) one.answer = std::move(answer);
    } else if (const Fault& fault = answer.error(); fault.cause == Cause::moved) {
      const std::string_view key = one.call.keys.front();
      if (client_for(server_of_slot_[slot_of(key)] = fault.server, key).turn_to(fault))
        queued_.push_back(calls[i]);
    }
  }
}

}  // namespace klock::redis
