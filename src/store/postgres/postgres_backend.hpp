// SPDX-License-Identifier: MIT
// PostgreSQL as the backend of the rules.
#pragma once

#include "store/postgres/sql/records.hpp"

namespace klock::postgres {

class PostgresBackend final : public rules::Backend {
 public:
  PostgresBackend(const MadeTarget& target, std::string prefix)
      : database_(target), prefix_(std::move(prefix)) {}

  Result<rules::Record> read(const rules::Query& query, Limits limits) override;
  Result<rules::WriteReply> write(const std::string& key, const rules::Record& read,
                                  const rules::Change& change, Limits limits) override;
  Result<std::uint64_t> claim_priority(const std::string& key, Time time, Limits limits) override {
    return write_priority(database_, key, time, limits);
  }

  void listen_for(const std::string& id) override { database_.listen_for(id); }
  bool can_listen() const override { return !database_.is_pooled(); }
  bool is_listening() const override { return database_.is_listening(); }
  Result<Wake> wait(Instant until, Interrupt interrupt) override;

  void disconnect() override { database_.disconnect(); }
  std::size_t kept_connections() const override;
  bool is_crowded(Limits limits) override;
  bool is_crowded_by_holders(Limits limits) override;
  void finish(Limits limits) override;

  Database& database() { return database_; }

 private:
  Status tidy(Limits limits);

  Database database_;
  const std::string prefix_;
  bool has_written_ = false;
};

}  // namespace klock::postgres
