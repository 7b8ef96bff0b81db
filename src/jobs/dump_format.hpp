// SPDX-License-Identifier: MIT
// The lines of `klock dump`. This is a stored format, which "Dumps" in klock-json(5) defines. Everything here
// is pure.
#pragma once

#include "jobs/batch_report.hpp"
#include "jobs/mark_kinds.hpp"

#include <array>
#include <set>
#include <variant>

namespace klock {

inline constexpr std::size_t k_longest_dump_line = std::size_t{16} << 20;  // bytes

// Mark::key is that of the work, and "" for a pause.
struct DumpedMark {
  MarkKind kind = MarkKind::work;  // never `other`
  LockName lock;
  Mark mark;

  Witness witness() const { return {{lock, mark.key}, Witness::id_in(mark.note)}; }  // if it is one
};

// An exclusive hold that only time ends.
struct DumpedHold {
  LockName lock;
  ProcessInfo who;
  std::int64_t until_wall_ms = 0;
  bool is_cooldown = false;
};

inline constexpr std::array k_dumped_reports{k_report_with_failures, k_report_without_failures};

struct DumpedJob {
  std::string name;
  std::string record;                       // as a store has it; never empty
  std::array<std::string, 2> reports = {};  // in the places of k_dumped_reports; "": none
};

using DumpEntry = std::variant<DumpedMark, DumpedHold, DumpedJob>;

// Each returns a line of ASCII with its newline. An entry's LockName::name counts only if its key is not
// `prefix` and a name.
std::string first_line_of_dump();
std::string dump_line(const DumpEntry& entry, const std::string& prefix);
std::string last_line_of_dump(std::size_t entries);

// The readable lines of `record` for a dump. The runs in `running` end without a result, as their holds stay
// behind. The output of commands is left out, except `with_output`.
std::string record_for_dump(std::string_view record, const std::set<std::string>& running, bool with_output);

// Reads one dump, or several in a row. Errors: bad_input, with the number of the line.
class DumpReader {
 public:
  explicit DumpReader(std::string prefix) : prefix_(std::move(prefix)) {}

  // `line` lacks its newline, and may have a byte order mark and a carriage return. nullopt: it is no entry.
  Result<std::optional<DumpEntry>> read(std::string_view line);
  // Whether the lines so far are at least one dump, and all are complete.
  bool is_whole() const { return is_whole_; }
  Status finish() const;  // at the end of the input

 private:
  Unexpected<Error> fault(const std::string& what, Hint hint) const;

  const std::string prefix_;
  std::size_t line_ = 0;
  std::optional<std::size_t> entries_;  // of the dump that has begun
  bool is_whole_ = false;
};

}  // namespace klock
