// SPDX-License-Identifier: MIT
// Sends the scripts of many clients together: one write to each server, over the store's kept connection.
#pragma once

#include "store/redis/client/client.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace klock::redis {

// A script that waits in a pipeline, and then its answer.
struct QueuedCall {
  QueuedCall(const ScriptCall& original, std::size_t wanted_replicas);

  std::string words;  // what the views of `call` refer to
  ScriptCall call;
  const std::size_t replicas;  // so many must have the script's effect before the answer counts
  // nullopt: the server has refused this script, or too few replicas have it. The client then sends it alone.
  std::optional<Io<Reply>> answer;
  Instant sent_at{};
  bool sent_again = false;  // see Client::sent_again()
};

// One thread at a time may use a pipeline and its clients.
class ScriptPipeline {
 public:
  ScriptPipeline(Topology topology, std::optional<RoleCheck> check, IdleConnections idle)
      : topology_(std::move(topology)), check_(std::move(check)), idle_(std::move(idle)) {}

  void add(std::shared_ptr<QueuedCall> call) {
    const SoleUse use(user_);
    queued_.push_back(std::move(call));
  }
  // Runs the scripts that were added since the last call. Returns by the deadline; see Client.
  void run(Instant deadline, Interrupt interrupt);

 private:
  using Calls = std::vector<std::shared_ptr<QueuedCall>>;

  Client& client_for(const std::string& server, std::string_view key);
  void run_on(Client& client, const Calls& calls, Instant deadline, Interrupt interrupt);

  const Topology topology_;
  const std::optional<RoleCheck> check_;
  const IdleConnections idle_;
  SoleUse::Owner user_;
  Calls queued_;
  // On a Cluster the servers' redirections fill these in, which needs no right. "" is the first server.
  std::map<std::uint16_t, std::string> server_of_slot_;
  std::map<std::string, Client> clients_;
};

}  // namespace klock::redis
