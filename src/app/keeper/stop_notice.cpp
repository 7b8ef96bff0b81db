// SPDX-License-Identifier: MIT
#include "app/keeper/stop_notice.hpp"

#include "proc/process_facts.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/files/descriptors.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace klock {

StopNotice::StopNotice(pid_t shell) {
  if (const auto facts = shell != 0 ? facts_of(shell) : std::nullopt)
    address_ = "klock-stop/" + std::to_string(shell) + '/' +
               std::to_string(facts->started.time_since_epoch().count());
}

void StopNotice::post() {
  if (!address_.empty()) socket_ = above_stdio(bind_abstract(address_, SOCK_STREAM));
  if (socket_) listen(socket_.get(), SOMAXCONN);
}

// Nobody accepts the connection, so the kernel resets it when the notice ends. A peer without a pid is in
// another container, where the shell's pid means another process.
void StopNotice::await_others() {
  const Fd notice = address_.empty() ? Fd() : connect_abstract(address_, SOCK_STREAM);
  const auto keeper = peer_of(notice);
  if (keeper && keeper->pid != 0 && (keeper->uid == 0 || keeper->uid == geteuid()))
    wait_ready(notice.get(), POLLIN, k_never, {});
}

}  // namespace klock
