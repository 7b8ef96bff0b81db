// SPDX-License-Identifier: MIT
// The local store's marks of completed work (Claim::once), one file each.
#pragma once

#include "lease/claim.hpp"
#include "lease/facets.hpp"
#include "store/local/history/mark_directory.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Marks use the wall clock. Holding a lock gives exclusive access to its marks. In the state directory,
// only those count that belong to us or to root.
class Marks {
 public:
  // Touches no file.
  explicit Marks(const StateDirectory& directory) : directory_(directory) {}

  const MarkDirectory& directory() const { return directory_; }

  // Returns nullopt if there is no mark or it has expired. Errors: refused, system.
  Result<std::optional<Mark>> find(const std::string& lock_key, const std::string& once_key) const;
  // Like find() for each of `marks`, but faster.
  Result<BriefMarks> read(const std::vector<MarkName>& marks) const;

  // A pause that cannot be read counts as none, because locks work without any place for marks.
  std::optional<Pause> pause_of(const std::string& lock_key) const;

  // Copies the marks that this directory lacks. Best effort.
  void copy_from(const Marks& source) const;

  // The mark is on disk when the call returns. Also removes some expired marks, but less often for
  // Claim::is_item. Errors: as for find().
  Status put(const std::string& lock_key, const Once& once, const ProcessInfo& who, const MarkNote& note = {},
             bool is_item = false) const;

  // See MarkStore::extend_marks(). Leaves another user's mark as it is. Errors: as for find().
  Status extend(const std::vector<MarkName>& marks, Duration keep) const;

  // See MarkStore::scan_marks() and merge_marks(). Errors: as for find().
  Status scan(const MarkScan& scan) const;
  Result<std::size_t> merge(const std::vector<MarkOfLock>& marks) const;

  // Removes the mark. Returns false if there was none, or only an expired one.
  Result<bool> clear(const std::string& lock_key, const std::string& once_key) const;
  Status clear(const std::vector<MarkName>& marks) const;  // see MarkStore::clear_marks()

 private:
  Result<std::optional<Mark>> find_at(const std::string& path, const std::string& once_key) const;
  Status extend_at(const std::string& path, Duration keep) const;
  Status write(const std::string& lock_key, const Once& once, const std::string& text, bool is_item,
               bool is_new = false) const;
  Result<std::optional<MarkOfLock>> scan_file(const std::string& name, const MarkScan& scan) const;
  void collect_garbage(bool is_item) const;

  MarkDirectory directory_;
};

}  // namespace klock
