// SPDX-License-Identifier: MIT
#include "support/postgres_server.hpp"

#include "store/postgres/wire/connection.hpp"
#include "support/redis_server.hpp"
#include "util/small_file.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <stdexcept>

namespace klock::test {
namespace {

// Returns the directory of the server's programs.
std::string make_postgres_data(const std::string& directory) {
  FILE* const output = popen(("'" KLOCK_POSTGRES_DATA "' '" + directory + "'").c_str(), "re");
  std::array<char, 4096> line{};
  const bool has_line = output != nullptr && fgets(line.data(), line.size(), output) != nullptr;
  if (output == nullptr || pclose(output) != 0 || !has_line) throw std::runtime_error("postgres_data failed");
  const std::string text = line.data();
  return text.substr(0, text.find('\n'));
}

pid_t spawn_logged(const std::vector<std::string>& words, const std::string& log) {
  std::vector<char*> argv;
  for (const std::string& word : words) argv.push_back(const_cast<char*>(word.c_str()));
  argv.push_back(nullptr);
  const pid_t pid = fork();
  if (pid < 0) throw std::runtime_error("fork failed");
  if (pid > 0) return pid;
  const int file = open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  if (chdir("/") == 0) execvp(argv[0], argv.data());
  _exit(127);
}

}  // namespace

PostgresServer::PostgresServer(std::vector<std::string> settings)
    : settings_(std::move(settings)), directory_("/tmp/klock-postgres-XXXXXX"), port_(free_port()) {
  if (mkdtemp(directory_.data()) == nullptr) throw std::runtime_error("mkdtemp failed");
  programs_ = make_postgres_data(directory_);
  start();
}

PostgresServer::~PostgresServer() {
  crash();
  std::error_code ignored;
  std::filesystem::remove_all(directory_, ignored);
}

void PostgresServer::start() {
  std::vector<std::string> words{"setpriv", "--pdeathsig", "QUIT"};
  if (geteuid() == 0) words.insert(words.end(), {"--reuid", "65534", "--regid", "65534", "--clear-groups"});
  words.insert(words.end(), {programs_ + "/postgres", "-D", directory_ + "/data", "-k", directory_, "-p",
                             std::to_string(port_)});
  for (const std::string& setting : settings_) words.insert(words.end(), {"-c", setting});
  pid_ = spawn_logged(words, directory_ + "/log");
  const auto is_ready = [this] {
    if (waitpid(pid_, nullptr, WNOHANG) == pid_) {
      pid_ = -1;
      throw std::runtime_error("postgres ended at once: " + log());
    }
    const std::string state = read_small_file(directory_ + "/data/postmaster.pid", 4096);
    return leading_number<pid_t>(state) == pid_ && state.find("\nready") != std::string::npos;
  };
  if (!eventually(is_ready, 30'000)) throw std::runtime_error("postgres does not start: " + log());
}

// The server's children leave its process group, so they are found by their parent.
void PostgresServer::signal_all(int number) const {
  if (pid_ <= 0) return;
  kill(pid_, number);
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const auto pid = to_number<pid_t>(entry.path().filename().string());
    const std::string status = pid ? read_small_file(entry.path() / "status", 4096) : "";
    if (pid && number_after<pid_t>(status, "\nPPid:\t") == pid_) kill(*pid, number);
  }
}

void PostgresServer::await_end() {
  thaw();
  if (pid_ > 0) waitpid(pid_, nullptr, 0);
  pid_ = -1;
}

void PostgresServer::stop() {
  if (pid_ > 0) kill(pid_, SIGINT);
  await_end();
}

void PostgresServer::crash() {
  signal_all(SIGQUIT);
  await_end();
}

void PostgresServer::restart() {
  stop();
  start();
}

void PostgresServer::freeze() {
  signal_all(SIGSTOP);
}

void PostgresServer::thaw() {
  signal_all(SIGCONT);
}

std::string PostgresServer::url(const std::string& user, const std::string& database) const {
  return "postgres://" + user + "@127.0.0.1:" + std::to_string(port_) + "/" + database;
}

std::shared_ptr<const postgres::Target> PostgresServer::target_of(const std::string& url) {
  const auto target = parse_store_url(url).and_then(
      [](const StoreUrl& parsed) { return postgres::make_target(std::get<PostgresUrl>(parsed)); });
  if (!target) throw std::runtime_error(target.error().what);
  return *target;
}

std::string PostgresServer::sql(const std::string& text, const std::string& database) const {
  const postgres::Statement statement{text};
  const auto results =
      postgres::Connection(target_of(url("postgres", database))).run({&statement, 1}, soon(), {});
  if (!results) throw std::runtime_error(results.error().what);
  std::vector<std::string> lines;
  for (const postgres::Row& row : results->value().back()) lines.push_back(join(row, "|"));
  return join(lines, "\n");
}

std::string PostgresServer::log() const {
  return read_small_file(directory_ + "/log", std::size_t{1} << 20);
}

}  // namespace klock::test
