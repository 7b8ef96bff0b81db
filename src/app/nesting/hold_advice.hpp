// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

#include <optional>
#include <string>

namespace klock {

// "klock SUBCOMMAND NAME" for a message, with those of the options that choose the lock, and without secrets.
std::string suggest_command(const char* subcommand, const Context& context, const RawValues& flags,
                            const std::string& name, const std::optional<std::string>& key);

struct HoldAdvice {
  std::string holder;  // described; "": none was seen
  std::string hint;    // how to end the hold without its token
};

// For a request that has no token, or the wrong one. Asks the store, and blocks for 2 s at most.
HoldAdvice advise_without_token(const Context& context, const HoldingRequest& request, const LockName& lock);

}  // namespace klock
