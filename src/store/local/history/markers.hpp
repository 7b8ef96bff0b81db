// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"
#include "lease/diagnosis.hpp"
#include "lease/lock_state.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// The markers of completed work (Claim::once), one file each. Unlike locks they must survive a reboot. For
// the default lock directory they are in `once` in the state directory (state_directory.hpp); a chosen
// directory holds its own. They use the wall clock. Holding a lock gives exclusive access to its markers.
class Markers {
 public:
  // `chosen`: as for LockDirectory. Touches nothing.
  explicit Markers(const std::string& chosen);

  // nullopt: none, or it has expired. Errors: refused, system; also if there is no place for markers.
  Result<std::optional<Marker>> find(const std::string& lock_key, const std::string& once_key) const;

  // On disk when it returns. Removes markers that have expired. Errors as above.
  Status put(const std::string& lock_key, const Once& once, const ProcessInfo& who) const;

  // False: there was none.
  Result<bool> clear(const std::string& lock_key, const std::string& once_key) const;

  // For the doctor: whether other users own or can write to the state directory. Their marks do not count
  // there.
  std::optional<Finding> examine() const;

 private:
  Result<std::vector<std::string>> places(const std::string& lock_key, const std::string& once_key) const;
  Result<std::optional<Marker>> find_at(const std::string& path, const std::string& once_key) const;
  Status prepare() const;
  void collect_garbage() const;

  std::string directory_;  // empty: there is none
  bool in_lock_directory_;
};

}  // namespace klock
