// SPDX-License-Identifier: MIT
// The directory that has the files of marks, and their names.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/local/directory/state_directory.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Unlike locks, marks must survive a reboot. For the default lock directory they are in the folder `once`
// of the state directory (state_directory.hpp); a chosen lock directory holds its own marks. Errors:
// refused, system.
class MarkDirectory {
 public:
  // Touches no file.
  explicit MarkDirectory(const StateDirectory& directory);

  const std::string& path() const { return path_; }  // empty: there is no directory for marks
  const std::string& state_directory() const { return state_directory_; }
  bool is_lock_directory() const { return is_lock_directory_; }

  // The paths that a mark may have: one, or several in a sticky directory. `number` counts from 0.
  Result<int> count_places() const;
  std::string place(const std::string& lock_key, const std::string& once_key, int number) const;
  Result<std::vector<std::string>> places(const std::string& lock_key, const std::string& once_key) const;

  // The lock's key and the mark's key that the name of a file gives. nullopt: the name is cut, or not a
  // mark's.
  static std::optional<std::pair<std::string, std::string>> keys_in_name(std::string_view name);
  // Whether a file of this name has a mark, of a lock whose key may begin with `start`.
  static bool may_be_mark_of(std::string_view name, const std::string& start);

  std::string temporary_path() const;  // a template for mkostemp(3)
  // Whether a file of this name may be a mark, or the temporary file of one.
  static bool is_mark(std::string_view name);

  // For a reader that has found no directory. Errors: refused, if it has been in use, and so is only away.
  Status check_absence() const;
  // Creates the directory, unless it is a chosen lock directory.
  Status prepare() const;
  // Likewise, and writes a temporary file there.
  Status try_writing() const;

  // Makes the renames and removals so far survive a power cut.
  void flush() const;

  // For the doctor: a warning if another user owns, or can write to, the state directory or its folder of
  // marks. Returns nullopt for a chosen lock directory.
  std::optional<Finding> examine() const;

 private:
  std::string state_directory_;
  std::string path_;
  bool is_lock_directory_;
  bool is_announced_;
};

}  // namespace klock
