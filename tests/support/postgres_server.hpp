// SPDX-License-Identifier: MIT
// A real PostgreSQL for the C++ tests.
#pragma once

#include "store/postgres/wire/target.hpp"

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace klock::test {

// A server of the test's own, on a free port of 127.0.0.1 and a Unix socket, with the roles and databases of
// support/postgres_data. It dies with the thread that started it. Everything throws std::runtime_error on
// failure.
class PostgresServer {
 public:
  // Each of `settings` is "name=value".
  explicit PostgresServer(std::vector<std::string> settings = {});
  ~PostgresServer();
  PostgresServer(const PostgresServer&) = delete;
  PostgresServer& operator=(const PostgresServer&) = delete;

  void start();    // on the same port, with the same data; returns when it accepts connections
  void stop();     // a clean shutdown, which ends all sessions
  void crash();    // all its processes exit at once, and lose what is only in their memory
  void restart();  // stop() if it runs, and start()
  void freeze();   // SIGSTOP for all its processes
  void thaw();

  std::uint16_t port() const { return port_; }
  const std::string& directory() const { return directory_; }  // has the socket, "log" and "data"
  std::string url(const std::string& user = "app", const std::string& database = "app") const;
  std::shared_ptr<const postgres::Target> target() const { return target_of(url()); }
  static std::shared_ptr<const postgres::Target> target_of(const std::string& url);

  // Runs `text` as the superuser in a new session. Returns the last command's rows, with '\n' between rows
  // and
  // '|' between columns.
  std::string sql(const std::string& text, const std::string& database = "app") const;
  std::string log() const;

 private:
  void signal_all(int number) const;
  void await_end();

  const std::vector<std::string> settings_;
  std::string directory_;
  std::string programs_;
  const std::uint16_t port_;
  pid_t pid_ = -1;
};

}  // namespace klock::test
