// SPDX-License-Identifier: MIT
// Reads the state of many locks at once: their holders, waiters, marks and reports.
#pragma once

#include "jobs/batch_report.hpp"
#include "lease/lock_store.hpp"
#include "store/redis/client/client.hpp"

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace klock::redis {

// Uses plain read commands and no script, so that it works for a user who may only read. If TIME is
// forbidden, this host's wall clock is used instead. If PUBSUB is forbidden, every waiter counts as
// connected.
class LockReader {
 public:
  LockReader(const Topology& topology, std::string_view prefix, const RoleCheck& check,
             const IdleConnections& idle)
      : topology_(topology),
        prefix_(prefix),
        role_check_{check.on_stale_read, std::holds_alternative<ClusterUrl>(topology)},
        idle_(idle) {}

  // Returns one result for each of `locks`, in the same order. A fault in a result concerns that lock's keys
  // alone. A lock's name is empty if neither `locks` nor the store has it. Blocks until the deadline at most.
  Io<std::vector<Io<LockState>>> read(const std::vector<LockName>& locks, Instant deadline,
                                      Interrupt interrupt, QueueDetail detail = QueueDetail::full);

  using Arguments = std::function<std::vector<std::string>(std::size_t position)>;

  // Sends `command` with the key of each mark and any `arguments`, and returns the replies in the same
  // order. An error reply becomes a fault. The command must be safe to repeat.
  Io<std::vector<Reply>> send_for_marks(std::string_view command, const std::vector<MarkName>& marks,
                                        Instant deadline, Interrupt interrupt,
                                        const Arguments& arguments = {});

  // See ReportStore::read_reports().
  Io<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names, Instant deadline,
                                             Interrupt interrupt);

 private:
  struct Reading;

  // Positions among the locks that were asked for.
  using Positions = std::vector<std::size_t>;
  using ReadBatch = std::function<Io<void>(Client&, const Positions&)>;
  struct Batches {
    std::map<Client*, Positions> served;
    Positions unserved;  // no server of the Cluster has their slots
  };
  Io<Batches> group_by_server(const std::vector<std::string_view>& lock_keys, Instant deadline,
                              Interrupt interrupt);
  // Calls `read_batch` for each server that has some of the locks. Returns Batches::unserved.
  Io<Positions> read_all(const std::vector<std::string_view>& lock_keys, const ReadBatch& read_batch,
                         Instant deadline, Interrupt interrupt);
  Io<void> read_until_settled(Client& client, std::vector<Reading*> readings, Instant deadline,
                              Interrupt interrupt);
  Io<void> ask_elsewhere(const Reading& reading, Reply* answers, Instant deadline, Interrupt interrupt);
  Io<void> read_keys(Client& client, const std::vector<Reading*>& readings, Instant deadline,
                     Interrupt interrupt);
  static Io<void> read_details(Client& client, const std::vector<Reading*>& readings, Instant deadline,
                               Interrupt interrupt);

  const Topology topology_;
  const std::string prefix_;
  const RoleCheck role_check_;
  const IdleConnections idle_;
  // One client for each server, by its endpoint. If the user may not run CLUSTER SLOTS, there is one for each
  // slot instead. Outside a Cluster there is only one client.
  std::map<std::string, Client> clients_;
};

}  // namespace klock::redis
