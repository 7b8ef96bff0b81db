// SPDX-License-Identifier: MIT
// The content of the file of one mark: a JSON object on one line.
#pragma once

#include "lease/claim.hpp"
#include "lease/lock_state.hpp"
#include "store/local/directory/access.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>

namespace klock {

inline constexpr std::size_t k_largest_mark = 8192;  // bytes

// Whether a reader needs MarkFile::mark and MarkFile::lock_key of a mark that has not expired.
enum class MarkDetail { none, full };

struct MarkFile {
  std::int64_t until_ms = 0;  // 0: the file is damaged, or is not a mark
  bool is_json = false;
  bool trusted = false;  // anybody is trusted, or the file belongs to this user or to root
  BriefMark brief = {};
  std::optional<Mark> mark = {};
  std::string lock_key = {};

  // A damaged mark still shows that the work was done.
  bool counts_at(std::int64_t now_ms) const { return trusted && (!is_json || until_ms > now_ms); }
};

// nullopt: there is no such file. Errors: refused, system.
Result<std::optional<MarkFile>> read_mark_file(const std::string& path, MarkDetail detail,
                                               bool trusts_anybody);

// The text of a mark that lasts for Once::keep from now.
std::string mark_text(const std::string& lock_key, const Once& once, const ProcessInfo& who,
                      const MarkNote& note, std::int64_t since_ms);

// Writes and syncs a mark file. If `keep` is not zero, the file's date is set that far into the future, so
// that no cleaner of temporary files removes it. Returns 0 or an errno.
int fill_mark(const Fd& file, const std::string& text, const Access& access, Duration keep,
              bool is_item = false);

}  // namespace klock
