// SPDX-License-Identifier: MIT
// The local store's markers of completed work (Claim::once), one file each.
#pragma once

#include "lease/claim.hpp"
#include "lease/facets.hpp"
#include "store/local/history/marker_directory.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Markers use the wall clock. Holding a lock gives exclusive access to its markers. In the state directory,
// only those count that belong to us or to root.
class Markers {
 public:
  // Touches no file.
  explicit Markers(const StateDirectory& directory) : directory_(directory) {}

  const MarkerDirectory& directory() const { return directory_; }

  // Returns nullopt if there is no marker or it has expired. Errors: refused, system.
  Result<std::optional<Marker>> find(const std::string& lock_key, const std::string& once_key) const;
  // Like find() for each of `markers`, but faster.
  Result<BriefMarkers> read(const std::vector<MarkerName>& markers) const;

  // A pause that cannot be read counts as none, because locks work without any place for markers.
  std::optional<Pause> pause_of(const std::string& lock_key) const;

  // Copies the markers that this directory lacks. Best effort.
  void copy_from(const Markers& source) const;

  // The marker is on disk when the call returns. Also removes some expired markers, but less often for
  // Claim::in_series. Errors: as for find().
  Status put(const std::string& lock_key, const Once& once, const ProcessInfo& who,
             const std::string& note = {}, bool in_series = false) const;

  // See MarkerStore::extend_markers(). Leaves another user's marker as it is. Errors: as for find().
  Status extend(const std::vector<MarkerName>& markers, Duration keep) const;

  // Removes the marker. Returns false if there was none, or only an expired one.
  Result<bool> clear(const std::string& lock_key, const std::string& once_key) const;

 private:
  Result<std::optional<Marker>> find_at(const std::string& path, const std::string& once_key) const;
  Status extend_at(const std::string& path, Duration keep) const;
  void collect_garbage(bool in_series) const;

  MarkerDirectory directory_;
};

}  // namespace klock
