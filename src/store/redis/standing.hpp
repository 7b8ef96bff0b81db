// SPDX-License-Identifier: MIT
#pragma once

#include "store/redis/reply.hpp"

#include <optional>
#include <string_view>

namespace klock::redis {

// A server's standing: whether it is in charge of the locks, so that what it says of them is true now. All
// of this is pure.

// A field of the answer to HELLO; "": it has none.
std::string_view hello_field(const Reply& hello, std::string_view name);

// Why the server may be out of date (not_ready), by its answer to HELLO, INFO REPLICATION or CLUSTER INFO.
// nullopt: this answer gives no reason.
std::optional<Error> doubt_about(const Reply& answer);

}  // namespace klock::redis
