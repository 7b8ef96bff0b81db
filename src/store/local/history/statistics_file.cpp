// SPDX-License-Identifier: MIT
#include "store/local/history/statistics_file.hpp"

#include "store/local/directory/lock_directory.hpp"
#include "util/backoff.hpp"
#include "util/fd.hpp"
#include "util/files/file_limit.hpp"
#include "util/interrupt.hpp"
#include "util/text/unicode.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <functional>
#include <optional>

namespace klock {
namespace {

constexpr std::uint64_t k_version = 0x6b6c6f636b000002;  // the letters "klock", and format version 2
constexpr std::size_t k_slot_size = 8192;
constexpr std::size_t k_longest_name = 200;
constexpr std::size_t k_first_kinds = 13;  // event kinds in Slot::counts; SlotExtension has the rest
constexpr std::size_t k_most_kinds = 32;
constexpr std::size_t k_reminders = 1531;
constexpr std::int64_t k_forget_after_ms = std::int64_t{30} * 86'400'000;
constexpr int k_searches = 5;
// On a busy host, the process that has a slot's lock may wait tens of milliseconds for a processor.
constexpr int k_tries = 20;
constexpr int k_tries_for_result = 120;
// The pauses grow, or hundreds of readers that end together would take the processor from the one that
// writes.
constexpr Backoff k_between_tries(std::chrono::microseconds(250), std::chrono::milliseconds(8));

struct StoredHistogram {
  std::array<std::uint64_t, Histogram::k_buckets> counts;
  std::uint64_t sum_ms;
  std::uint64_t max_ms;
};

// A stored slot may lack this part, which then reads as zeros.
struct SlotExtension {
  std::uint64_t succeeded;
  std::uint64_t failed;
  std::int64_t last_success_wall_ms;
  std::int64_t last_failure_wall_ms;
  std::int64_t used_wall_ms;
  std::uint64_t came_again;  // 1: the group was acquired before it got this slot
  std::array<std::uint64_t, k_most_kinds - k_first_kinds> counts;
  std::array<std::uint16_t, k_reminders> reminders;  // used only in slot 0; see Reminder
};

// The numbers are stored in this machine's byte order, as only this host reads the file.
struct Slot {
  std::uint64_t version;
  std::int64_t since_wall_ms;
  std::array<std::uint64_t, k_first_kinds> counts;
  std::uint64_t refused;
  std::uint64_t ttl_ms;
  std::uint64_t unrenewed_ttl_ms;
  std::array<StoredHistogram, 4> times;
  std::array<char, k_longest_name + 8> name;  // ended by a NUL
  SlotExtension more;
};
static_assert(sizeof(Slot) <= k_slot_size && GroupStatistics::k_kinds <= k_most_kinds);

template <class SomeSlot>
auto& count_in(SomeSlot& slot, std::size_t kind) {
  return kind < k_first_kinds ? slot.counts.at(kind) : slot.more.counts.at(kind - k_first_kinds);
}

std::array<Histogram*, 4> times_of(GroupStatistics& group) {
  return {&group.waited, &group.held, &group.unrenewed, &group.late};
}

GroupStatistics statistics_in(const Slot& slot) {
  GroupStatistics group;
  group.group.assign(slot.name.data(), strnlen(slot.name.data(), slot.name.size()));
  group.since_wall_ms = slot.since_wall_ms;
  for (std::size_t kind = 0; kind < group.counts.size(); ++kind) group.counts.at(kind) = count_in(slot, kind);
  group.succeeded = slot.more.succeeded;
  group.failed = slot.more.failed;
  group.last_success_wall_ms = slot.more.last_success_wall_ms;
  group.last_failure_wall_ms = slot.more.last_failure_wall_ms;
  group.read_wall_ms = wall_ms();
  group.refused = slot.refused;
  group.ttl_ms = slot.ttl_ms;
  group.unrenewed_ttl_ms = slot.unrenewed_ttl_ms;
  for (std::size_t i = 0; i < slot.times.size(); ++i)
    *times_of(group).at(i) = {slot.times.at(i).counts, slot.times.at(i).sum_ms, slot.times.at(i).max_ms};
  return group;
}

void store_in(Slot& slot, GroupStatistics& group) {
  slot.version = k_version;
  slot.since_wall_ms = group.since_wall_ms;
  for (std::size_t kind = 0; kind < group.counts.size(); ++kind) count_in(slot, kind) = group.counts.at(kind);
  slot.more.succeeded = group.succeeded;
  slot.more.failed = group.failed;
  slot.more.last_success_wall_ms = group.last_success_wall_ms;
  slot.more.last_failure_wall_ms = group.last_failure_wall_ms;
  slot.more.used_wall_ms = wall_ms();
  slot.refused = group.refused;
  slot.ttl_ms = group.ttl_ms;
  slot.unrenewed_ttl_ms = group.unrenewed_ttl_ms;
  for (std::size_t i = 0; i < slot.times.size(); ++i) {
    const Histogram& times = *times_of(group).at(i);
    slot.times.at(i) = {times.counts, times.sum_ms, times.max_ms};
  }
  std::memcpy(slot.name.data(), group.group.data(), std::min(group.group.size(), k_longest_name));
}

off_t offset_of(std::size_t number) {
  return static_cast<off_t>(number * k_slot_size);
}

// Returns nullopt if the file ends before the slot, or if the slot was never used.
std::optional<Slot> read_slot(const Fd& file, std::size_t number) {
  std::optional<Slot> slot(std::in_place);
  const ssize_t got = pread(file.get(), &*slot, sizeof *slot, offset_of(number));
  if (got < static_cast<ssize_t>(offsetof(Slot, more)) || slot->version != k_version) slot.reset();
  return slot;
}

bool has_name(const Slot& slot, const std::string& group) {
  return std::strncmp(slot.name.data(), group.c_str(), slot.name.size()) == 0;
}

bool is_one_off(const Slot& slot) {
  return slot.more.came_again == 0 && slot.counts.at(static_cast<std::size_t>(EventKind::acquired)) < 2;
}

std::int64_t last_use_of(const Slot& slot) {
  return std::max(slot.since_wall_ms, slot.more.used_wall_ms);
}

// Whether the group in `slot` must give the slot to a new group. `to_regular` says that the new group has
// been acquired before. A one-off group (acquired at most once) gives way to such a regular group at once,
// and to any group after 30 days without use. Other groups give way only after those 30 days. If the
// slot does not tell their last use, the 30 days count from their first event, and they give way only to a
// regular group.
bool gives_way(const Slot& slot, std::int64_t now_ms, bool to_regular) {
  const bool unused = last_use_of(slot) < now_ms - k_forget_after_ms;
  if (is_one_off(slot)) return unused || to_regular;
  return unused && (slot.more.used_wall_ms != 0 || to_regular);
}

// A group that finds no slot is counted in slot 0 (k_other_group). That slot also stores a part of the
// group's digest, so that the group is recognised when it comes again.
struct Reminder {
  explicit Reminder(const std::string& group)
      : digest(std::hash<std::string>()(group)),
        at(digest % k_reminders),
        digest_part(static_cast<std::uint16_t>(digest / k_reminders) | 1U) {}
  std::size_t digest;
  std::size_t at;
  std::uint16_t digest_part;
};

bool is_remembered(const Fd& file, const Reminder& reminder) {
  const auto other = read_slot(file, 0);
  return other && other->more.reminders.at(reminder.at) == reminder.digest_part;
}

struct Place {
  std::size_t number = 0;    // 0: the slot of k_other_group
  bool comes_again = false;  // the group had found no slot before
  bool replaces = false;     // another group has the slot, and must give way
};

// Finds the slot of `group`, or else a free slot, or else (only for an `acquired` event) the slot of a group
// that gives way, or else slot 0. Slots are never freed, so the search ends at the first free slot.
Place find_slot(const Fd& file, const std::string& group, const Event& event) {
  const Reminder reminder(group);
  const bool acquires = event.kind == EventKind::acquired && !event.result_only;
  Place place;
  // The rank of the best slot to replace: one-off groups come first, and then the longest unused.
  std::optional<std::pair<bool, std::int64_t>> best;
  for (std::size_t i = 0; i < k_most_groups; ++i) {
    const std::size_t number = 1 + (reminder.digest + i) % k_most_groups;
    const auto slot = read_slot(file, number);
    if (!slot || has_name(*slot, group)) return {number};
    if (!acquires) continue;
    if (i == 0) place.comes_again = is_remembered(file, reminder);
    const std::pair rank(!is_one_off(*slot), last_use_of(*slot));
    if (!gives_way(*slot, event.wall_ms(), place.comes_again) || (best && *best <= rank)) continue;
    best = rank;
    place.number = number;
  }
  place.replaces = best.has_value();
  return place;
}

// Takes a kernel lock on one slot. The lock lasts until the descriptor is closed.
bool lock_slot(const Fd& file, std::size_t number, int tries) {
  struct flock range {};
  range.l_type = F_WRLCK;
  range.l_whence = SEEK_SET;
  range.l_start = offset_of(number);
  range.l_len = k_slot_size;
  for (Backoff pauses = k_between_tries; tries > 0; --tries) {
    if (fcntl(file.get(), F_OFD_SETLK, &range) == 0) return true;
    sleep_until(BootClock::now() + pauses.next(), {});
  }
  return false;
}

// Checks the version in the file's last slot, which is always in use; earlier slots may be holes.
bool is_statistics(const Fd& file, off_t size) {
  std::uint64_t version = 0;
  const off_t last = offset_of(static_cast<std::size_t>(size - 1) / k_slot_size);
  return pread(file.get(), &version, sizeof version, last) > 0 && version == k_version;
}

}  // namespace

StatisticsFile::StatisticsFile(const StateDirectory& directory)
    : file_(directory, "statistics", "statistics", is_statistics) {}

Status StatisticsFile::add(const std::string& name, const Event& event) const {
  const std::string group(first_bytes(name, k_longest_name));
  KLOCK_TRY(opened, file_.open(0));
  const Fd& file = opened.file;
  const NoFileLimitSignal quiet;
  // A slot that was free when it was found may be another group's once it is locked; we then search again.
  for (int pass = 0; pass < k_searches; ++pass) {
    const auto [number, comes_again, replaces] = find_slot(file, group, event);
    if (!lock_slot(file, number, event.result == RunResult::none ? k_tries : k_tries_for_result))
      return failure(ErrorKind::system, file_.path() + " is locked by another process");
    auto slot = read_slot(file, number);
    const bool is_anothers = slot && number != 0 && !has_name(*slot, group);
    if (is_anothers && !(replaces && gives_way(*slot, event.wall_ms(), comes_again))) continue;
    if (!slot && !has_room(file))
      return failure(ErrorKind::system, file_.path() + " would take the space that locks need");
    Slot& changed = slot && !is_anothers ? *slot : slot.emplace();
    GroupStatistics counted = statistics_in(changed);
    counted.group = number == 0 ? std::string(k_other_group) : group;
    counted.add(event);
    store_in(changed, counted);
    if (is_anothers) changed.more.came_again = comes_again ? 1 : 0;
    if (const Reminder reminder(group); number == 0 && event.kind == EventKind::acquired)
      changed.more.reminders.at(reminder.at) = reminder.digest_part;
    const ssize_t put = pwrite(file.get(), &changed, sizeof changed, offset_of(number));
    if (put != static_cast<ssize_t>(sizeof changed))
      return path_failure("cannot write the statistics", file_.path(), put < 0 ? errno : ENOSPC);
    return {};
  }
  return failure(ErrorKind::system, file_.path() + " is constantly being changed by other processes");
}

Result<std::vector<GroupStatistics>> StatisticsFile::read() const {
  std::vector<GroupStatistics> groups;
  const Fd file(open(file_.path().c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  if (!file && errno == ENOENT) return groups;
  if (!file) return path_failure("cannot read the statistics", file_.path(), errno);
  for (std::size_t number = 0; number <= k_most_groups; ++number)
    if (const auto slot = read_slot(file, number)) groups.push_back(statistics_in(*slot));
  return merged(std::move(groups));  // a real group may have the name of k_other_group
}

}  // namespace klock
