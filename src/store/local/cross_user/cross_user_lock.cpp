// SPDX-License-Identifier: MIT
#include "store/local/cross_user/cross_user_lock.hpp"

#include "store/local/cross_user/holder_tags.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "util/backoff.hpp"
#include "util/environment.hpp"
#include "util/interrupt.hpp"
#include "util/random.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>

namespace klock {
namespace {

// How long to retry an unsettled attempt. A process that takes the lock or tidies up needs only microseconds,
// unless the machine is busy.
constexpr Duration k_settling = std::chrono::milliseconds(80);

// The number of reservations that the first try for a slot reads.
constexpr std::size_t k_few_links = 8;

// Whether the errno means that the path is missing or forbidden to us, so that we go on without it. Other
// failures may be temporary, and must not let us run without excluding the other users.
bool is_closed_to_us(int code) {
  return code == ENOENT || code == EACCES || code == EPERM || code == EROFS || code == ENOTDIR;
}

Unexpected<Error> cross_user_failure(const std::string& path, int code) {
  if (code != EEXIST) return path_failure("cannot open", path, code);
  return failure(ErrorKind::refused, path + " is not an empty file that everybody may read",
                 "ask its owner or root to remove it");
}

// A stop request is stored in the file's times, which its owner and root may set. The access time is 0, and
// the modification time in microseconds is the fence of the hold to stop. k_evicted in place of that fence
// says that the file was removed on purpose and must not be restored.
constexpr std::uint64_t k_evicted = 0;

timespec time_of(std::uint64_t fence) {
  return {static_cast<time_t>(fence / 1'000'000), static_cast<long>(fence % 1'000'000 * 1000)};
}

[[nodiscard]] bool put_stop_time(const Fd& file, std::uint64_t fence) {
  const std::array<timespec, 2> times{timespec{}, time_of(fence)};
  return futimens(file.get(), times.data()) == 0;
}

bool has_stop_time(const Fd& file, std::uint64_t fence) {
  struct stat info {};
  return fstat(file.get(), &info) == 0 && info.st_atime == 0 &&
         info.st_mtim.tv_sec == time_of(fence).tv_sec && info.st_mtim.tv_nsec == time_of(fence).tv_nsec;
}

}  // namespace

PublicHold as_temporary_joiner(PublicHold hold) {
  hold.id = Token{random_hex128().value_or("0")}.id();
  hold.joined = true;
  return hold;
}

CrossUserLock::CrossUserLock(std::string directory, const std::string& file_name)
    : directory_path_(std::move(directory)),
      name_(file_name),
      stem_(file_name.substr(0, file_name.rfind('.'))),
      path_(directory_path_.empty() ? "" : directory_path_ + "/" + file_name) {}

// It is no error if the directory or the file is missing or closed to us; its descriptor then stays closed.
Status CrossUserLock::open(Want want) {
  if (path_.empty() || me_) return {};
  if (want == Want::existing && file_ && leads_to(AT_FDCWD, path_, file_)) return {};
  file_.reset();
  directory_ = open_cross_user_directory(AT_FDCWD, directory_path_, want);
  // A container is read-only as a rule and has no other users, but a service shares its host with some.
  if (!directory_ && want == Want::make && errno == EROFS && !variable_text("INVOCATION_ID").empty())
    denial_ = EROFS;
  if (!directory_) return is_closed_to_us(errno) ? Status() : cross_user_failure(directory_path_, errno);
  file_ = open_cross_user_file(directory_.get(), name_, want);
  if (want == Want::make) denial_ = !file_ && (errno == EROFS || errno == EACCES) ? errno : 0;
  if (file_ || is_closed_to_us(errno) || (errno == EEXIST && want == Want::existing)) return {};
  return cross_user_failure(path_, errno);
}

// Read the holder tags before the links. A process that leaves a reservation makes the link before it removes
// its tag, so we see at least one of the two.
std::vector<PublicHold> CrossUserLock::read_holds() const {
  std::vector<PublicHold> all;
  if (file_) all = all_holder_tags(file_.get());
  if (directory_)
    for (PublicHold& reservation : links().read()) all.push_back(std::move(reservation));
  return all;
}

Result<std::vector<PublicHold>> CrossUserLock::public_holds() {
  KLOCK_CHECK(open(Want::existing));
  return read_holds();
}

Result<std::vector<std::string>> CrossUserLock::public_hold_ids() {
  KLOCK_CHECK(open(Want::existing));
  std::vector<std::string> ids;
  if (file_) ids = holder_tag_ids(file_.get());
  if (directory_)
    for (PublicHold& reservation : links().read()) ids.push_back(std::move(reservation.id));
  return ids;
}

Result<std::optional<PublicHold>> CrossUserLock::reservation_of(const std::string& id) {
  KLOCK_CHECK(open(Want::existing));
  return directory_ ? links().find(id) : std::nullopt;
}

// Whether a reservation or a holder tag keeps `me` out, or has another number of slots. Any reservation
// blocks an exclusive claim; a reader is blocked only by an exclusive reservation, and then there is no
// other.
bool CrossUserLock::has_rival(const PublicHold& me) const {
  if (me.mode != Mode::slots) return is_excluded(me, links().read(1));
  const std::vector<PublicHold> others = links().read_rivals_of(me);
  return is_excluded(me, others) || std::ranges::any_of(others, [&](const PublicHold& other) {
           return other.mode == Mode::slots && other.slots != me.slots;
         });
}

bool CrossUserLock::is_excluded(const PublicHold& me, const std::vector<PublicHold>& reservations) const {
  const auto excludes = [&](const PublicHold& other) { return exclude_each_other(me, other); };
  return std::any_of(reservations.begin(), reservations.end(), excludes) ||
         (file_ && has_conflicting_tag(file_.get(), me));
}

// Whether there is room for `me`. With Mode::slots, also changes `me.slot` to a free slot if it is taken, and
// with `lock_slot` takes flock(2) on that slot's file. With `may_guess` only a few of many reservations are
// read, so the slot may turn out to be reserved.
Result<bool> CrossUserLock::find_room(PublicHold& me, bool lock_slot, bool may_guess) {
  if (me.mode != Mode::slots) return !has_rival(me);
  std::vector<PublicHold> others = links().read(may_guess ? k_few_links : SIZE_MAX);
  if (auto one = any_holder_tag(file_.get(), Mode::slots)) others.push_back(*std::move(one));
  for (const PublicHold& other : others)
    if (other.mode == Mode::slots && other.slots != me.slots) return other_slots(other.slots, me.slots);
  SlotOrder order(me.slots);
  for (std::size_t count = 0; count <= me.slots; ++count) {
    if (count > 0) me.slot = order.at(count - 1);
    if (me.slot >= me.slots || is_excluded(me, others)) continue;
    if (!lock_slot) return true;
    // If the slot's file cannot be opened, the holder tag alone keeps others out of the slot.
    slot_ = open_cross_user_file(directory_.get(), slot_name(me.slot), Want::make);
    if (!slot_ || flock(slot_.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) return true;
    slot_.reset();
  }
  return false;
}

bool CrossUserLock::lock_file(Mode mode) {
  return flock(file_.get(), (mode == Mode::exclusive ? LOCK_EX : LOCK_SH) | LOCK_NB) == 0;
}

Status CrossUserLock::put_tag(const PublicHold& me) {
  const int code = put_holder_tag(file_.get(), me);
  return code == 0 ? Status() : path_failure("cannot lock", path_, code);
}

// The holder tag is removed last, so that others can see whom they wait for as long as the file is locked.
void CrossUserLock::unlock(std::size_t slot) {
  if (slot_) {
    unlinkat(directory_.get(), slot_name(slot).c_str(), 0);
    flock(slot_.get(), LOCK_UN);
    slot_.reset();
  }
  flock(file_.get(), LOCK_UN);
  remove_holder_tag(file_.get());
}

Result<bool> CrossUserLock::has_room(PublicHold me) {
  KLOCK_CHECK(open(Want::existing));
  if (!directory_) return true;
  KLOCK_TRY(room, find_room(me, false));
  if (!room || !file_) return room;
  // Another program that has locked the file has no holder tag, so test flock(2) as well.
  if (!lock_file(me.mode)) return errno != EWOULDBLOCK;  // take() will report any other error
  flock(file_.get(), LOCK_UN);
  return true;
}

Result<CrossUserLock::Try> CrossUserLock::try_take(PublicHold& me) {
  KLOCK_TRY(room, find_room(me, true, std::exchange(may_guess_, false)));
  if (!room) return Try::busy;
  if (!lock_file(me.mode)) {
    if (errno == EWOULDBLOCK) return Try::unsettled;
    auto refusal = path_failure("cannot call flock(2) on", path_, errno);
    refusal.error.hint = "the default store needs it; allow it, or " + std::string(k_choose_another);
    return unusable_default_store(std::move(refusal.error));
  }
  KLOCK_CHECK(put_tag(me));
  return has_rival(me) ? Try::unsettled : Try::in;
}

Result<CrossUserLock::Try> CrossUserLock::try_enter(PublicHold& me) {
  // If a new reader would be admitted, there is no need to search for our hold among all the others.
  if (me.mode == Mode::shared && try_take(me) == Try::in) return Try::in;
  // Nor is there if another run has searched already. The second look counts: once our tag is up, no rival
  // can come in when that run leaves.
  if (me.mode == Mode::exclusive && is_confirmed(file_.get(), me.fence)) {
    lock_file(me.mode);  // succeeds only if the holder has left
    KLOCK_CHECK(put_tag(me));
    return is_confirmed(file_.get(), me.fence) ? Try::in : Try::unsettled;
  }
  const auto is_same_hold = [&](const PublicHold& other) { return other.fence == me.fence; };
  const std::vector<PublicHold> before = read_holds();
  const auto has_our_place = [&](const PublicHold& other) {
    return is_same_hold(other) && other.mode == me.mode;
  };
  if (const auto same_hold = std::find_if(before.begin(), before.end(), has_our_place);
      same_hold != before.end()) {
    me.slot = same_hold->slot;
  } else {
    KLOCK_TRY(room, find_room(me, false));
    if (!room) return Try::unsettled;  // another run of the same hold may just have entered
  }
  // The file cannot be removed while we have flock(2) on it, or while the same hold has another holder tag.
  bool file_stays = lock_file(me.mode);
  KLOCK_CHECK(put_tag(me));
  for (const PublicHold& other : read_holds()) {
    if (is_same_hold(other))
      file_stays |= !other.until;
    else if (exclude_each_other(me, other))
      return Try::unsettled;
  }
  return file_stays ? Try::in : Try::unsettled;
}

Result<bool> CrossUserLock::retry_until_settled(PublicHold me,
                                                Result<Try> (CrossUserLock::*try_once)(PublicHold&)) {
  const Instant limit = BootClock::now() + k_settling;
  for (Backoff pauses(std::chrono::microseconds(100), std::chrono::milliseconds(10));;) {
    const bool last = BootClock::now() >= limit;
    KLOCK_CHECK(open(Want::make));
    if (!file_) return directory_ ? find_room(me, false) : true;
    const auto tried = (this->*try_once)(me);
    if (tried == Try::in && leads_to(AT_FDCWD, path_, file_)) {
      me_ = std::move(me);
      return true;
    }
    unlock(me.slot);
    if (!tried) return Unexpected(tried.error());
    if (tried == Try::busy || last) return false;
    sleep_until(BootClock::now() + pauses.next(), {});
  }
}

Result<bool> CrossUserLock::take(PublicHold me) {
  may_guess_ = true;
  return retry_until_settled(std::move(me), &CrossUserLock::try_take);
}

Result<bool> CrossUserLock::enter(PublicHold me) {
  auto in = retry_until_settled(std::move(me), &CrossUserLock::try_enter);
  if (me_ && me_->mode == Mode::exclusive) confirm_hold(file_.get(), me_->fence);
  return in;
}

bool CrossUserLock::has_vanished() const {
  return me_ && !leads_to(AT_FDCWD, path_, file_);
}

Result<bool> CrossUserLock::restore() {
  if (!has_vanished()) return true;
  if (has_stop_time(file_, k_evicted)) return false;
  CrossUserLock anew(directory_path_, name_);
  KLOCK_TRY(in, anew.enter(*me_));
  if (!in) return false;
  if (!anew.me_) return failure(ErrorKind::refused, path_ + " was removed, and we may not create it again");
  if (dup3(anew.file_.get(), file_.get(), O_CLOEXEC) < 0) return path_failure("cannot keep", path_, errno);
  directory_ = std::move(anew.directory_);
  me_ = std::move(anew.me_);
  slot_.reset();
  if (const auto made = reservation_) KLOCK_CHECK(reserve(made->id, *made->until, made->cooldown));
  return true;
}

Status CrossUserLock::reserve(const std::string& id, Instant until, bool cooldown) {
  if (!me_) return {};
  if (until <= BootClock::now()) {
    reservation_.reset();
    links().remove(id);
    return {};
  }
  reservation_ = me_;
  reservation_->id = id;
  reservation_->until = until;
  reservation_->cooldown = cooldown;
  const int code = links().put(*reservation_);
  return code == 0 ? Status() : path_failure("cannot leave a reservation beside", path_, code);
}

void CrossUserLock::leave(const std::function<bool()>& is_wanted) {
  // The file has to stay for our reservation, and among many links each look at them counts.
  const bool stays =
      reservation_ && reservation_->mode != Mode::exclusive && *reservation_->until > BootClock::now();
  if (me_) unlock(me_->slot);
  me_.reset();
  reservation_.reset();
  if (stays || (is_wanted && is_wanted())) file_.reset();
  remove_unused(0);
}

// A hold with a reservation is joined without reading those of the others. As long as its link lasts, nobody
// else can have its place, and our holder tag keeps the place from then on.
Result<bool> CrossUserLock::enter_briefly(const PublicHold& hold) {
  PublicHold me = as_temporary_joiner(hold);
  KLOCK_TRY(link, reservation_of(hold.id));
  if (!file_ || !link || link->fence != hold.fence) return enter(std::move(me));
  me.slot = link->slot;
  if (lock_file(me.mode) && put_tag(me) && links().find(hold.id) && leads_to(AT_FDCWD, path_, file_)) {
    me_ = std::move(me);
    return true;
  }
  unlock(me.slot);
  return enter(std::move(me));
}

// Removes the reservation of `hold`. We join the hold first, so that we do not remove the next holder's link
// or file; the caller must leave() afterwards. Another program's lock (empty id) cannot be joined.
Status CrossUserLock::enter_to_end(const PublicHold& hold) {
  KLOCK_CHECK(open(Want::existing));
  if (!hold.id.empty()) KLOCK_CHECK(enter_briefly(hold));
  const auto own = links().find(hold.id);
  for (const PublicHold& reservation : own ? std::vector{*own} : links().read())
    if (reservation.fence == hold.fence) links().remove(reservation.id);
  return {};
}

Result<bool> CrossUserLock::ask_stop(const PublicHold& hold) {
  KLOCK_CHECK(enter_to_end(hold));
  const bool is_put = !file_ || put_stop_time(file_, hold.fence);
  leave();
  return is_put;
}

Result<std::set<std::uint64_t>> CrossUserLock::holds_with_guests() {
  KLOCK_CHECK(open(Want::existing));
  std::set<std::uint64_t> fences;
  if (!file_ || !has_joined_tag(file_.get())) return fences;
  const std::vector<PublicHold> all = read_holds();
  std::set<std::pair<std::uint64_t, uid_t>> owners;
  for (const PublicHold& one : all)
    if (!one.joined) owners.emplace(one.fence, one.uid);
  for (const PublicHold& one : all)
    if (!owners.contains({one.fence, one.uid})) fences.insert(one.fence);
  return fences;
}

bool CrossUserLock::is_asked_to_stop() const {
  return me_ && has_stop_time(file_, me_->fence);
}

Result<bool> CrossUserLock::evict(const PublicHold& hold) {
  const auto is_same_hold = [&](const PublicHold& one) { return one.fence == hold.fence; };
  KLOCK_CHECK(enter_to_end(hold));
  const std::vector<PublicHold> processes = all_holder_tags(file_.get());
  bool gone = hold.id.empty() ? !file_ || !processes.empty()
                              : std::none_of(processes.begin(), processes.end(), is_same_hold);
  // Without k_evicted the hold's processes would restore the file, and go on.
  if (!gone && std::all_of(processes.begin(), processes.end(), is_same_hold) &&
      leads_to(AT_FDCWD, path_, file_) && put_stop_time(file_, k_evicted)) {
    if (hold.mode == Mode::slots) unlinkat(directory_.get(), slot_name(hold.slot).c_str(), 0);
    gone = unlinkat(directory_.get(), name_.c_str(), 0) == 0 || errno == ENOENT;
  }
  leave();
  return gone;
}

void CrossUserLock::tidy(std::size_t slots) {
  if (open(Want::existing)) remove_unused(slots);
}

// The file stays as long as there is a reservation, because removing an expired link needs a file to lock.
void CrossUserLock::remove_unused(std::size_t slots) {
  const auto has_tag = [&] { return has_conflicting_tag(file_.get(), PublicHold{}); };
  if (file_ && !has_tag() && lock_file(Mode::exclusive)) {
    if (!has_tag() && leads_to(directory_.get(), name_, file_)) {
      for (std::size_t slot = 0; slot < slots; ++slot) unlinkat(directory_.get(), slot_name(slot).c_str(), 0);
      links().tidy();
      if (links().read(1).empty()) unlinkat(directory_.get(), name_.c_str(), 0);
    }
    flock(file_.get(), LOCK_UN);
  }
  file_.reset();
  directory_.reset();
}

}  // namespace klock
