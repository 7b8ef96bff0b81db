// SPDX-License-Identifier: MIT
// The checks of `klock doctor` for PostgreSQL. klock-checks(7) describes them.
#pragma once

#include "lease/facets.hpp"
#include "store/postgres/wire/target.hpp"

#include <memory>

namespace klock::postgres {

// It only reads the server's catalogue and settings, over a connection of its own, and needs no rights.
class Doctor final : public Diagnostics {
 public:
  // `target` is what make_target() has returned. If that is an error, examine() fails with it.
  explicit Doctor(Result<std::shared_ptr<const Target>> target) : target_(std::move(target)) {}

  Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) override;
  Status check_access(const Claim& claim, Instant deadline) override;

 private:
  const Result<std::shared_ptr<const Target>> target_;
};

}  // namespace klock::postgres
