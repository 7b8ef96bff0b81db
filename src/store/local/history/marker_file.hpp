// SPDX-License-Identifier: MIT
// The content of the file of one marker: a JSON object on one line.
#pragma once

#include "lease/claim.hpp"
#include "lease/lock_state.hpp"
#include "store/local/directory/access.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>

namespace klock {

inline constexpr std::size_t k_largest_marker = 8192;  // bytes

// Whether a reader needs MarkerFile::marker and MarkerFile::lock_key of a marker that has not expired.
enum class MarkerDetail { none, full };

struct MarkerFile {
  std::int64_t until_ms = 0;  // 0: the file is damaged, or is not a marker
  bool is_json = false;
  bool trusted = false;  // anybody is trusted, or the file belongs to this user or to root
  BriefMarker brief = {};
  std::optional<Marker> marker = {};
  std::string lock_key = {};

  // A damaged marker still shows that the work was done.
  bool counts_at(std::int64_t now_ms) const { return trusted && (!is_json || until_ms > now_ms); }
};

// nullopt: there is no such file. Errors: refused, system.
Result<std::optional<MarkerFile>> read_marker_file(const std::string& path, MarkerDetail detail,
                                                   bool trusts_anybody);

// The text of a marker that lasts for Once::keep from now.
std::string marker_text(const std::string& lock_key, const Once& once, const ProcessInfo& who,
                        const std::string& note, std::int64_t since_ms);

// Writes and syncs a marker file. If `keep` is not zero, the file's date is set that far into the future, so
// that no cleaner of temporary files removes it. Returns 0 or an errno.
int fill_marker(const Fd& file, const std::string& text, const Access& access, Duration keep,
                bool in_series = false);

}  // namespace klock
