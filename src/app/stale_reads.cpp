// SPDX-License-Identifier: MIT
#include "app/stale_reads.hpp"

#include <memory>
#include <utility>

namespace klock {

void allow_stale_reads(const Context& context, const std::string& subject) {
  const auto told = std::make_shared<bool>(false);  // each connection gets a copy of the function
  context.store->allow_stale_reads(
      [=, say = context.say, store = context.store->describe()](const Error& doubt) {
        if (!std::exchange(*told, true)) say.tell(about(subject, doubt, store));
      });
}

}  // namespace klock
