// SPDX-License-Identifier: MIT
// The local store's markers of completed work (Claim::once), one file each.
#pragma once

#include "lease/claim.hpp"
#include "lease/diagnosis.hpp"
#include "lease/facets.hpp"
#include "store/local/directory/state_directory.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Unlike locks, markers must survive a reboot. For the default lock directory they are in the folder `once`
// of the state directory (state_directory.hpp); a chosen lock directory holds its own markers. They use the
// wall clock. Holding a lock gives exclusive access to its markers.
class Markers {
 public:
  // Touches no file.
  explicit Markers(const StateDirectory& directory);

  // Returns nullopt if there is no marker or it has expired. Errors: refused, system.
  Result<std::optional<Marker>> find(const std::string& lock_key, const std::string& once_key) const;
  // Like find() for each of `markers`, but faster.
  Result<BriefMarkers> read(const std::vector<MarkerName>& markers) const;

  // A pause that cannot be read counts as none, because locks work without any place for markers.
  std::optional<Pause> pause_of(const std::string& lock_key) const;

  // The pause that keeps this user from `lock`: the one in here or, in the default store, root's.
  std::optional<Pause> binding_pause(const LockName& lock, const std::string& prefix) const;

  // Copies the markers that this directory lacks. Best effort.
  void copy_from(const Markers& source) const;

  // The marker is on disk when the call returns. Also removes some expired markers, but less often for
  // Claim::in_series. Errors: as for find().
  Status put(const std::string& lock_key, const Once& once, const ProcessInfo& who,
             const std::string& note = {}, bool in_series = false) const;

  // See MarkerStore::extend_markers(). Leaves another user's marker as it is. Errors: as for find().
  Status extend(const std::vector<MarkerName>& markers, Duration keep) const;

  // Creates the directory as put() does, and writes a temporary file there. Errors: as for find().
  Status try_writing() const;

  // Removes the marker. Returns false if there was none, or only an expired one.
  Result<bool> clear(const std::string& lock_key, const std::string& once_key) const;

  // Makes the removals so far survive a power cut.
  void flush_directory() const;

  // For the doctor: a warning if another user owns, or can write to, the state directory or its folder of
  // markers. Returns nullopt for a chosen lock directory. In the state directory, find() accepts only markers
  // that belong to us or to root.
  std::optional<Finding> examine() const;

 private:
  std::string place(const std::string& lock_key, const std::string& once_key, int number) const;
  Result<int> count_places() const;
  Result<std::vector<std::string>> places(const std::string& lock_key, const std::string& once_key) const;
  Result<std::optional<Marker>> find_at(const std::string& path, const std::string& once_key) const;
  Status extend_at(const std::string& path, Duration keep) const;
  Status prepare() const;
  std::string temporary_path() const;
  void collect_garbage(bool in_series) const;

  std::string state_directory_;
  std::string directory_;  // empty: there is no directory for markers
  bool in_lock_directory_;
};

// The pause by which root binds all users of the default store (accounts.hpp). Root pauses the jobs of others
// by their names, so the lock of a run with --key is paused with its name too.
std::optional<Pause> pause_of_root(const LockName& lock, const std::string& prefix);

}  // namespace klock
