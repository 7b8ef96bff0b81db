// SPDX-License-Identifier: MIT
#include "store/local/lockfile/seats.hpp"

#include "lease/lock_store.hpp"
#include "util/random.hpp"
#include "util/text/number.hpp"

#include <sched.h>
#include <time.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace klock {
namespace {

constexpr int k_fence_tries = 100;

Seat seat_at(Mode mode, Seat number) {
  return mode == Mode::slots ? 2 * number : 2 * number + 1;
}

bool is_slot(Seat seat) {
  return seat % 2 == 0;
}

bool is_reserved(const LockFile& file, Seat seat) {
  const auto record = read_hold(file, seat);
  return record && reserved_until(file, *record, seat);
}

// Whether the holder itself has the byte of its seat.
Result<bool> has_holder(const LockFile& file, Seat seat) {
  if (seat != k_alone) return file.is_seated(seat, seat + 1);
  KLOCK_TRY(kind, file.hold_kind());
  return kind == ByteLock::exclusive;
}

// A reader needs any free seat, not the first: among a thousand it tries fewer than a hundred.
Seat step_after(Mode mode, Seat number) {
  if (mode == Mode::slots || number < 16) return 1;
  return 1 + static_cast<Seat>(random_below(static_cast<std::uint64_t>(number / 4)));
}

}  // namespace

std::vector<Reservation> reserved_seats(const LockFile& file) {
  std::vector<Reservation> reserved;
  for (const Seat seat : written_seats(file)) {
    auto record = read_hold(file, seat);
    if (!record) continue;
    if (const auto until = reserved_until(file, *record, seat))
      reserved.push_back({seat, *std::move(record), *until});
  }
  return reserved;
}

std::optional<Reservation> reservation(const LockFile& file, Mode mode) {
  std::optional<Reservation> longest;
  if (auto record = read_hold(file))
    if (const auto until = reserved_until(file, *record)) longest = {k_alone, *std::move(record), *until};
  if (mode != Mode::exclusive) return longest;
  for (Reservation& one : reserved_seats(file))
    if (!longest || one.until > longest->until) longest = std::move(one);
  return longest;
}

bool is_reserved_against(const LockFile& file, Mode mode, std::optional<Seat> except) {
  const auto counts = [&](Seat seat) { return seat != except && is_reserved(file, seat); };
  if (counts(k_alone)) return true;
  if (mode != Mode::exclusive) return false;
  // The last seat first, as holds tend to end from the first seat on.
  const Seat limit = seat_records(file);
  return limit > 0 && (counts(limit - 1) || std::ranges::any_of(written_seats(file), counts));
}

// The --slots number that the other holders use; `ours` if there are none. Nobody locks the cap for slots
// that are only reserved, or left to joined runs.
Result<std::size_t> other_count(const LockFile& file, std::size_t ours,
                                const std::vector<Reservation>& reserved) {
  KLOCK_TRY(cap, file.other_cap(ours));
  if (cap) return *cap;
  for (const Reservation& one : reserved)
    if (is_slot(one.seat)) return one.record.slots;
  KLOCK_TRY(joined, file.joined_seats());
  for (const Seat seat : joined)
    if (const auto record = is_slot(seat) ? read_hold(file, seat) : std::nullopt; record && record->slots > 0)
      return record->slots;
  return ours;
}

// A process with a different number locks its own cap before it looks for ours, so at least one sees the
// other.
Result<std::optional<Seat>> take_seat(LockFile& file, Mode mode, std::size_t slots) {
  Seat limit = LockFile::k_seat_limit / 2;
  std::vector<Reservation> reserved;
  if (mode == Mode::slots) {
    reserved = reserved_seats(file);
    limit = static_cast<Seat>(slots);
    KLOCK_CHECK(file.try_cap(slots));
    KLOCK_TRY(other, other_count(file, slots, reserved));
    if (other != slots) return other_slots(other, slots);
  }
  for (Seat number = 0; number < limit; number += step_after(mode, number)) {
    const Seat seat = seat_at(mode, number);
    if ((mode == Mode::shared || !reserved.empty()) && is_reserved(file, seat)) continue;
    KLOCK_TRY(taken, file.try_seat(seat));
    if (!taken) continue;
    // Only after we have the seat: a joining run registers first and then looks for the holder.
    KLOCK_TRY(joined, note_left(file, seat));
    if (!joined) return seat;
    file.drop_seat(seat);
  }
  return std::nullopt;
}

tl::unexpected<Error> other_slots(std::size_t theirs, std::size_t ours) {
  return failure(ErrorKind::config,
                 "it is held with " + std::to_string(theirs) + " slots, not " + std::to_string(ours),
                 "every user of a lock must give the same --slots");
}

Result<bool> has_free_slot(const LockFile& file, std::size_t slots) {
  std::vector<Seat> taken;
  for (const Reservation& one : reserved_seats(file))
    if (is_slot(one.seat)) taken.push_back(one.seat);
  KLOCK_TRY(seats, kept_seats(file));
  std::copy_if(seats.begin(), seats.end(), std::back_inserter(taken), is_slot);
  std::sort(taken.begin(), taken.end());
  taken.erase(std::unique(taken.begin(), taken.end()), taken.end());
  return taken.size() < slots;
}

// Several may count at once: each adds one to what it read under a byte lock. Whoever is frozen while it has
// that byte does not hold the others up: the clock alone then keeps the order.
Result<NextFence> next_fence(LockFile& file, Mode mode, std::uint64_t last, const FenceClock& clock) {
  const auto above = [&] {
    const std::uint64_t greatest = std::max(last, read_fence(file));
    const bool restarted = greatest >= k_fence_limit;
    return NextFence{std::max(clock.now_us(), restarted ? 0 : greatest + 1), restarted};
  };
  if (mode == Mode::exclusive) return above();
  bool locked = false;
  for (int i = 0; i < k_fence_tries && !locked; ++i) {
    if (i > 0) sched_yield();
    KLOCK_TRY(taken, file.try_fence());
    locked = taken;
  }
  const NextFence fence = above();
  (void)write_fence(file, fence.value);  // on a full disk too the clock alone keeps the order
  if (locked) file.drop_fence();
  return fence;
}

Result<std::optional<FoundHold>> find_hold(const LockFile& file, const Token& token) {
  const std::string id = token.id();
  for (const Seat seat : seats_of(file, id)) {
    auto record = read_hold(file, seat);
    if (!record || record->id != id || record->left || record->proof != proof_of(token)) continue;
    const auto until = detached_until(file, *record, seat);
    KLOCK_TRY(stands, record->detached ? until.has_value() : has_holder(file, seat));
    if (stands) return FoundHold{seat, *std::move(record), until};
  }
  return std::nullopt;
}

Result<std::optional<FoundHold>> find_joined(const LockFile& file, const Token& joiner) {
  KLOCK_TRY(seats, file.joined_seats());
  const Joiner who = joiner_of(joiner);
  for (const Seat seat : seats) {
    KLOCK_TRY(joined, file.is_joined(seat, who));
    auto record = joined ? read_hold(file, seat) : std::nullopt;
    if (!record) continue;
    const auto until = detached_until(file, *record, seat);
    return FoundHold{seat, *std::move(record), until};
  }
  return std::nullopt;
}

Result<bool> note_left(LockFile& file, Seat seat) {
  KLOCK_TRY(joined, file.is_joined(seat));
  if (!joined) return false;
  auto record = read_hold(file, seat);
  if (record && !std::exchange(record->left, true)) (void)write_hold(file, *record, seat);
  return true;
}

Result<std::vector<Seat>> kept_seats(const LockFile& file) {
  KLOCK_TRY(seats, file.seats());
  KLOCK_TRY(joined, file.joined_seats());
  std::vector<Seat> kept;
  std::set_union(seats.begin(), seats.end(), joined.begin(), joined.end(), std::back_inserter(kept));
  return kept;
}

std::vector<Reservation> unkept_reservations(const LockFile& file, const std::vector<Seat>& kept) {
  std::vector<Reservation> reserved = reserved_seats(file);
  if (auto alone = reservation(file, Mode::shared)) reserved.push_back(*std::move(alone));
  std::erase_if(reserved, [&](const Reservation& one) {
    return std::binary_search(kept.begin(), kept.end(), one.seat);
  });
  return reserved;
}

std::vector<Seat> seats_of(const LockFile& file, const std::string& id) {
  const auto is_at = [&](Seat seat) {
    const auto record = read_hold(file, seat);
    return record && record->id == id;
  };
  if (is_at(k_alone)) return {k_alone};
  std::vector<Seat> seats = written_seats(file);
  std::erase_if(seats, [&](Seat seat) { return !is_written_with(file, seat, id) || !is_at(seat); });
  if (!seats.empty()) return seats;
  // On a full disk the record is pinned, by a process that keeps the hold.
  seats = kept_seats(file).value_or(seats);
  std::erase_if(seats, [&](Seat seat) { return !is_at(seat); });
  return seats;
}

std::optional<Seat> seat_of(const LockFile& file, const std::string& id) {
  const std::vector<Seat> seats = seats_of(file, id);
  return seats.empty() ? std::nullopt : std::optional(seats.front());
}

Holder with_seat(Holder holder, Seat seat) {
  if (seat != k_alone) holder.fingerprint += "@" + std::to_string(seat);
  return holder;
}

std::optional<Seat> noted_seat(const Holder& holder) {
  const std::size_t at = holder.fingerprint.rfind('@');
  const auto seat =
      at == std::string::npos ? std::nullopt : to_number<Seat>(holder.fingerprint.substr(at + 1));
  return seat >= 0 && seat < LockFile::k_seat_limit ? seat : std::nullopt;
}

std::optional<HoldRecord> some_record(const LockFile& file) {
  for (const Seat seat : {k_alone, Seat{0}, Seat{1}})
    if (auto record = read_hold(file, seat)) return record;
  return std::nullopt;
}

}  // namespace klock
