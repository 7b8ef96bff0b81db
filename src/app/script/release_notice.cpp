// SPDX-License-Identifier: MIT
#include "app/script/release_notice.hpp"

#include "util/files/abstract_socket.hpp"
#include "util/files/descriptors.hpp"
#include "util/text/digest.hpp"

#include <sys/socket.h>

#include <array>

namespace klock {
namespace {

// Anybody can send to the socket, and must not be able to keep the keeper reading.
constexpr int k_most_datagrams = 1000;

std::string notice_address(const LockStore& store, const LockName& lock, const Token& token) {
  return "klock-release/" + sha1_hex(store.url() + " " + lock.key) + "/" + token.id();
}

// The token itself is not sent, because anybody may listen at the address of a hold without a keeper.
std::string notice_text(const Token& token) {
  return sha256_hex("release " + token.value);
}

}  // namespace

ReleaseNotices::ReleaseNotices(const LockStore& store, const LockName& lock, const Token& token) {
  if (!store.capabilities().leases) return;
  socket_ = above_stdio(bind_abstract(notice_address(store, lock, token), SOCK_DGRAM));
  expected_ = notice_text(token);
}

// The notice stays in the socket, where the keeper's guard finds it too.
bool ReleaseNotices::has_arrived() {
  std::array<char, 128> text{};
  for (int count = 0; socket_ && count < k_most_datagrams; ++count) {
    const ssize_t size = recv(socket_.get(), text.data(), text.size(), MSG_PEEK);
    if (size < 0) break;
    if (std::string_view(text.data(), static_cast<std::size_t>(size)) == expected_) return true;
    recv(socket_.get(), text.data(), text.size(), 0);
  }
  return false;
}

void send_release_notice(const LockStore& store, const LockName& lock, const Token& token) {
  if (!store.capabilities().leases) return;
  const Fd keeper = connect_abstract(notice_address(store, lock, token), SOCK_DGRAM);
  if (!keeper) return;
  const std::string text = notice_text(token);
  send(keeper.get(), text.data(), text.size(), MSG_NOSIGNAL);
}

}  // namespace klock
