// SPDX-License-Identifier: MIT
#include "app/nesting/deferred_release.hpp"

#include "app/nesting/tokens.hpp"
#include "holder/hold_label.hpp"
#include "util/files/abstract_socket.hpp"

#include <sys/socket.h>

namespace klock {
namespace {

// The keeper waits for the shell, looks for survivors, and releases.
constexpr Duration k_longest_deferral = std::chrono::seconds(5);

std::string deferral_address(std::string_view id) {
  return "klock-deferred/" + std::string(id);
}

}  // namespace

Fd announce_deferred_release(std::string_view id) {
  return bind_abstract(deferral_address(id), SOCK_DGRAM);
}

// The address spares each nested run a search of /proc. But anybody can bind it, so the label decides.
bool is_release_deferred(std::string_view id) {
  return connect_abstract(deferral_address(id), SOCK_DGRAM) &&
         kept_holds().contains(id_for_deferred_release(id));
}

void await_deferred_release(const Context& context, const LockName& lock) {
  for (const Token& token : ancestor_tokens()) {
    if (!is_release_deferred(token.id()) ||
        !is_held_with(*context.store, lock, token, context.deadline(), {}).value_or(false))
      continue;
    for (const Instant limit = BootClock::now() + k_longest_deferral;
         is_release_deferred(token.id()) && BootClock::now() < limit;)
      sleep_until(BootClock::now() + Milliseconds(50), {});
  }
}

}  // namespace klock
