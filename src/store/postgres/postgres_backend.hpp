// SPDX-License-Identifier: MIT
// PostgreSQL as the backend of the rules.
//
// The backend also decides who keeps a connection, so that the application has enough of them however many
// jobs run. The limit is the lowest of max_connections and the limits of the role and the database.
// - Holders stay connected up to a third of the limit for one lock, and two thirds for all locks. The others
//   log in for each renewal.
// - The first eight waiters of each queue stay connected while klock uses at most a third of the limit. The
//   others log in at least every 10 seconds, or a third as often on an overloaded server. Such a waiter keeps
//   its place, but later ones may pass it. After 30 seconds of silence it is logged as gave_up, and can still
//   return to its place.
// - Observers stay connected while klock has at most eight connections, and then only the three oldest do,
//   within that third. The others log in every 1 to 10 seconds.
// - A call of `each` stays connected within that third, and otherwise logs in for each request.
// - A joined run counts as a holder. If the role's klocks use more than a third of the connection limit, a
//   holder of several locks keeps at most about a sixth of the limit.
// - The observers are `wait`, `pause -w`, `watch`, `log -f`, a script that waits out a pause, and
//   `force-release` after two seconds.
// - Any other wait, as for the file of `klock flock` or for a late mark, keeps no connection.
#pragma once

#include "store/postgres/shared_connection.hpp"
#include "store/postgres/sql/records.hpp"

#include <list>

namespace klock::postgres {

class PostgresBackend final : public rules::Backend {
 public:
  PostgresBackend(std::shared_ptr<SharedConnection> connection, std::string prefix)
      : connection_(std::move(connection)), prefix_(std::move(prefix)) {}
  ~PostgresBackend() override { connection_->leave(this); }

  Result<rules::Record> read(const rules::Query& query, Limits limits) override;
  Result<rules::WriteReply> write(const std::string& key, const rules::Record& read,
                                  const rules::Change& change, Limits limits) override;
  Result<std::vector<rules::Record>> read_all(const std::vector<rules::Query>& queries,
                                              Limits limits) override;
  // Keeps the events that are only for the statistics, as a row for each would cost more than the lock does.
  Result<std::vector<rules::WriteReply>> write_all(const std::vector<rules::Write>& writes,
                                                   Limits limits) override;
  // Adds those events to the statistics, if that is due or `is_last`. Best effort.
  void count_kept_events(bool is_last, Limits limits);
  Result<std::uint64_t> claim_priority(const std::string& key, Time time, Limits limits) override {
    return write_priority(database(), key, time, limits);
  }

  void listen_for(const std::string& id) override { database().listen_for(id); }
  bool can_listen() const override { return !database().is_pooled(); }
  bool is_listening() const override { return database().is_listening(); }
  Result<Wake> wait(Instant until, Interrupt interrupt) override;

  void disconnect() override { connection_->leave(this); }
  void rest() override { connection_->rest(this); }
  std::size_t kept_connections() const override;
  bool is_crowded(Limits limits) override;
  bool is_crowded_by_holders(Limits limits) override;
  void finish(Limits limits) override;

  // Like is_crowded(), for a process that polls a lock without standing in its queue.
  bool is_crowded_for_observer(Limits limits);

  // See SharedConnection::join() and hand_over().
  void join_connection() { connection_->join(this); }
  void take_connection() { connection_ = connection_->hand_over(this); }
  Database& database() const { return connection_->database(); }

 private:
  Status tidy(Limits limits);

  std::shared_ptr<SharedConnection> connection_;
  const std::string prefix_;
  bool has_written_ = false;
  std::list<Event> uncounted_;
  Instant next_count_ = k_never;  // while there is nothing to count
};

}  // namespace klock::postgres
