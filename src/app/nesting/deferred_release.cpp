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

// The address spares each nested run a search of /proc. But anybody can bind it, so the label decides.
std::optional<pid_t> deferring_keeper(std::string_view id) {
  if (!connect_abstract(deferral_address(id), SOCK_DGRAM)) return std::nullopt;
  for (const pid_t keeper : all_keepers())
    if (has_hold_label(keeper, id_for_deferred_release(id))) return keeper;
  return std::nullopt;
}

}  // namespace

Fd announce_deferred_release(std::string_view id) {
  return bind_abstract(deferral_address(id), SOCK_DGRAM);
}

bool is_release_deferred(std::string_view id) {
  return deferring_keeper(id).has_value();
}

// Asking for all items of a large pool may take longer than the deferral, so its end also ends the search.
void await_deferred_release(const Context& context, std::span<const LockName> locks) {
  for (const Token& token : ancestor_tokens())
    for (const LockName& lock : locks) {
      const auto keeper = deferring_keeper(token.id());
      if (!keeper) break;
      if (is_held_with(*context.store, lock, token, context.deadline(), {}).value_or(false))
        await_end_of_label(*keeper, id_for_deferred_release(token.id()),
                           BootClock::now() + k_longest_deferral);
    }
}

}  // namespace klock
