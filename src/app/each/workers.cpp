// SPDX-License-Identifier: MIT
#include "app/each/workers.hpp"

#include "supervise/guarded_command.hpp"
#include "util/command_line.hpp"
#include "util/files/descriptors.hpp"
#include "util/system_calls.hpp"
#include "util/text/text_field.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <array>
#include <cerrno>

namespace klock {
namespace {

// The dispatcher sends the position of each item as one datagram. The worker answers with this one: perhaps
// without `end`, when it has the lock, and then with an ItemResult.
struct WorkerReport {
  using Text = std::array<char, 1024>;

  std::optional<ItemEnd> end = {};
  std::optional<ErrorKind> error = {};
  Text cause{}, output{}, what{}, hint{};
};

WorkerReport report_of(const Context& context, const ItemResult& result) {
  WorkerReport report{result.end};
  put_text(report.cause, result.cause);
  put_text(report.output, result.output);
  if (!result.error) return report;
  report.error = result.error->kind;
  put_text(report.what, result.error->what);
  put_text(report.hint, context.completed_hint(result.error->hint));
  return report;
}

ItemResult result_in(const WorkerReport& report) {
  ItemResult result{.end = *report.end, .cause = report.cause.data(), .output = report.output.data()};
  if (report.error) result.error = Error{*report.error, report.what.data(), report.hint.data()};
  return result;
}

// Runs items until the dispatcher closes the socket.
void serve_items(const Batch& batch, Context context, const SignalReader& signals, int socket) {
  context.settings.message = {};  // it is about the call, and would be stored with every mark
  const auto answer = [&](const WorkerReport& report) { send(socket, &report, sizeof report, MSG_NOSIGNAL); };
  std::optional<KeptConnection> connection;
  WorkerState worker{socket, [&] { answer({}); }};
  for (std::size_t position = 0;;) {
    if (wait_ready(socket, POLLIN, BootClock::now() + k_batch_idle_time, {}) == Ready::timeout) {
      connection.reset();
      worker.idle_command.reset();
    }
    if (TEMP_FAILURE_RETRY(recv(socket, &position, sizeof position, 0)) <= 0) return;
    if (!connection) connection.emplace(*context.store);
    const ItemResult result = run_item(batch, context, signals, batch.items.at(position), worker);
    // After a failover, the server's name may lead elsewhere.
    if (result.error)
      connection.reset();
    else
      connection->keep_to_budget(BootClock::now() + k_batch_idle_time, {});
    answer(report_of(context, result));
    // The background processes of earlier items have become our children. Only its GuardedCommand may reap a
    // guard.
    while (!worker.idle_command && waitpid(-1, nullptr, WNOHANG) > 0) {
    }
  }
}

}  // namespace

Workers::~Workers() {
  for (Worker& worker : workers_) worker.socket.reset();
  for (const Worker& worker : workers_) waitpid(worker.pid, nullptr, 0);
}

bool Workers::has_idle() const {
  return std::ranges::count(workers_, std::string_view(), &Worker::item) > 0;
}

Status Workers::add() {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return system_failure("cannot create a socket to a worker", errno);
  Fd ours(ends[0]);
  const Fd theirs(ends[1]);
  const pid_t dispatcher = getpid();
  const pid_t pid = fork();
  if (pid < 0) return system_failure("cannot start a worker", errno);
  if (pid == 0) {
    set_command_line("klock-worker");
    prctl(PR_SET_PDEATHSIG, k_stop_runs_signal);
    close_descriptors_of_klock({theirs.get(), batch_.output_fd});
    if (getppid() == dispatcher) serve_items(batch_, reopen_context(context_), signals_, theirs.get());
    _exit(0);
  }
  workers_.push_back({pid, std::move(ours)});
  return {};
}

void Workers::start(std::string_view item) {
  Worker& worker = *std::ranges::find(workers_, std::string_view(), &Worker::item);
  worker.item = item;
  worker.is_attempting = true;
  const std::size_t position = batch_.position_of(item);
  // A failure shows in wait(), as the end of the worker.
  if (send(worker.socket.get(), &position, sizeof position, MSG_NOSIGNAL) < 0)
    shutdown(worker.socket.get(), SHUT_WR);
}

void Workers::stop() const {
  for (const Worker& worker : workers_) kill(worker.pid, k_stop_runs_signal);
}

void Workers::wait(Instant until, const Listener& listener) {
  std::vector<pollfd> fds;
  for (const Worker& worker : workers_) fds.push_back({worker.socket.get(), POLLIN, 0});
  fds.push_back({signals_.fd(), POLLIN, 0});
  poll_or_exit(fds, poll_timeout(until));
  for (std::size_t i = 0; i < workers_.size(); ++i)
    if (fds[i].revents != 0) receive(workers_[i], listener);
  std::erase_if(workers_, [](const Worker& worker) { return !worker.socket; });
}

void Workers::receive(Worker& worker, const Listener& listener) {
  WorkerReport report;
  if (recv(worker.socket.get(), &report, sizeof report, 0) != sizeof report) {
    worker.socket.reset();
    waitpid(worker.pid, nullptr, 0);
    if (worker.item.empty()) return;
    report = report_of(context_,
                       report_failed_item(batch_, context_, worker.item, "its worker process has died",
                                          with_output_path("find out what killed it", batch_, worker.item)));
  }
  if (std::exchange(worker.is_attempting, false)) listener.on_attempted();
  if (report.end) listener.on_end(std::exchange(worker.item, {}), result_in(report));
}

}  // namespace klock
