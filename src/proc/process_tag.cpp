// SPDX-License-Identifier: MIT
#include "proc/process_tag.hpp"

#include "util/random.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"

#include <sys/resource.h>

#include <cerrno>
#include <optional>

namespace klock {
namespace {

// A tagged limit is k_no_tags plus three fields, each of which is 0 or the number of a tag.
constexpr int k_tag_bits = 20;
constexpr int k_bits_of_all_tags = 3 * k_tag_bits;
constexpr std::uint64_t k_greatest_tag = (std::uint64_t{1} << k_tag_bits) - 1;
constexpr std::uint64_t k_no_tags = std::uint64_t{1} << k_bits_of_all_tags;

// The position of the first field that holds `number`.
std::optional<int> shift_of_tag(std::uint64_t limit, std::uint64_t number) {
  if (limit >> k_bits_of_all_tags != 1) return std::nullopt;
  for (int shift = 0; shift < k_bits_of_all_tags; shift += k_tag_bits)
    if (((limit >> shift) & k_greatest_tag) == number) return shift;
  return std::nullopt;
}

bool replace_tag(pid_t pid, std::uint64_t before, std::uint64_t after) {
  rlimit64 limit{};
  if (prlimit64(pid, RLIMIT_LOCKS, nullptr, &limit) != 0) return false;
  if (limit.rlim_cur == RLIM64_INFINITY) limit.rlim_cur = k_no_tags;
  const auto shift = shift_of_tag(limit.rlim_cur, before);
  if (!shift) return false;
  limit.rlim_cur ^= (before ^ after) << *shift;
  if (limit.rlim_cur == k_no_tags) limit.rlim_cur = RLIM64_INFINITY;
  return prlimit64(pid, RLIMIT_LOCKS, &limit, nullptr) == 0;
}

// The system call is quicker, but only /proc tells of another user's process.
std::uint64_t limit_on_locks(pid_t pid) {
  rlimit64 limit{};
  if (prlimit64(pid, RLIMIT_LOCKS, nullptr, &limit) == 0 || errno == ESRCH) return limit.rlim_cur;
  constexpr std::string_view k_row = "Max file locks";
  const std::string table = read_small_file("/proc/" + std::to_string(pid) + "/limits", 2048);
  const std::size_t row = table.find(k_row);
  const std::size_t value = row == table.npos ? row : table.find_first_not_of(' ', row + k_row.size());
  return value == table.npos ? 0 : leading_number<std::uint64_t>(table.substr(value));
}

}  // namespace

ProcessTag::ProcessTag(pid_t pid) : number_(1 + random_below(k_greatest_tag)) {
  share_with(pid);
  if (pids_.empty()) number_ = 0;
}

void ProcessTag::share_with(pid_t pid) {
  if (number_ != 0 && pid > 0 && replace_tag(pid, 0, number_)) pids_.push_back(pid);
}

void ProcessTag::remove() const {
  for (const pid_t pid : pids_) replace_tag(pid, number_, 0);
}

bool ProcessTag::is_on(pid_t pid) const {
  return number_ != 0 && shift_of_tag(limit_on_locks(pid), number_).has_value();
}

bool ProcessTag::has_other_tag(pid_t pid) const {
  const std::uint64_t limit = number_ != 0 ? limit_on_locks(pid) : 0;
  return limit >> k_bits_of_all_tags == 1 && !shift_of_tag(limit, number_);
}

std::vector<std::uint64_t> tags_of(pid_t pid) {
  const std::uint64_t limit = limit_on_locks(pid);
  std::vector<std::uint64_t> tags;
  if (limit >> k_bits_of_all_tags != 1) return tags;
  for (int shift = 0; shift < k_bits_of_all_tags; shift += k_tag_bits)
    if (const std::uint64_t number = (limit >> shift) & k_greatest_tag; number != 0) tags.push_back(number);
  return tags;
}

}  // namespace klock
