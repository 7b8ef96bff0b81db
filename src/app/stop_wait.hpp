// SPDX-License-Identifier: MIT
// The second half of `klock force-release`: waiting for holders that were asked to stop.
#pragma once

#include "app/context.hpp"

#include <functional>
#include <string>
#include <vector>

namespace klock {

struct StopContext {
  const Context& context;
  const LockName& lock;
  const StopRequest& request;
  // Tells something about one of the holders: what, and a hint.
  std::function<void(const Holder&, const std::string&, const std::string&)> tell;
};

// Blocks until the holds of `asked`, which were read after `seen_at`, are over, or until --wait runs out
// (false). Tells of each hold whether its holder has stopped the work. If a holder does not answer, the
// request is logged. Errors: the store's.
Result<bool> await_stop(const StopContext& stop_request, std::vector<Holder> asked, Instant seen_at);

}  // namespace klock
