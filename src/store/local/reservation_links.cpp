// SPDX-License-Identifier: MIT
#include "store/local/reservation_links.hpp"

#include "lease/stored_json.hpp"
#include "store/local/access.hpp"
#include "store/local/common_directory.hpp"
#include "store/local/records.hpp"
#include "util/json_text.hpp"
#include "util/procfs.hpp"
#include "util/random.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstdio>

namespace klock {
namespace {

constexpr std::size_t k_longest_link = 1024;  // on XFS
// After that nobody is about to renew it any more.
constexpr Duration k_long_over = std::chrono::seconds(10);

std::string link_text(const Occupant& reservation) {
  JsonText text;
  text.add("id", reservation.id);
  text.add("mode", mode_name(reservation.mode));
  text.add_unsigned("slot", reservation.slot);
  text.add_unsigned("slots", reservation.slots);
  text.add_unsigned("fence", reservation.fence);
  text.add("since_ns", reservation.since.time_since_epoch().count());
  text.add("until_ns", reservation.until->time_since_epoch().count());
  text.add("boot_id", boot_id());
  text.add_flag("cooldown", reservation.cooldown);
  text.add("directory", reservation.directory, k_longest_link / 2);
  return text.take();
}

// nullopt: not klock's link. A link from another boot counts as long expired.
std::optional<Occupant> read_reservation(const Fd& directory, const std::string& name) {
  std::array<char, k_longest_link> text;
  const ssize_t length = readlinkat(directory.get(), name.c_str(), text.data(), text.size());
  struct stat info {};
  if (length < 0 || fstatat(directory.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0)
    return std::nullopt;
  const StoredJson object({text.data(), static_cast<std::size_t>(length)});
  Occupant reservation{object.text("id"), object.mode("mode")};
  reservation.slot = static_cast<std::size_t>(object.number("slot"));
  if (reservation.id.size() != Token::k_id_size || reservation.slot >= k_most_slots ||
      reservation.id.find_first_not_of("0123456789abcdef") != std::string::npos)
    return std::nullopt;
  reservation.slots = static_cast<std::size_t>(object.number("slots"));
  reservation.fence = static_cast<std::uint64_t>(object.number("fence"));
  reservation.since = Instant(Duration(object.number("since_ns")));
  reservation.uid = info.st_uid;
  reservation.cooldown = object.flag("cooldown");
  reservation.directory = object.text("directory");
  const Instant until{Duration(object.number("until_ns"))};
  const bool this_boot = may_be_this_boot(object.text("boot_id"), reservation.since);
  reservation.until = this_boot && until - BootClock::now() <= k_longest_reservation ? until : Instant{};
  return reservation;
}

// Dated to its end, so that no cleaner removes it before. 0 or an errno.
int make_link(const Fd& directory, const std::string& name, const Occupant& reservation) {
  if (symlinkat(link_text(reservation).c_str(), directory.get(), name.c_str()) != 0) return errno;
  const auto times = times_ahead(date_after(*reservation.until - BootClock::now()));
  utimensat(directory.get(), name.c_str(), times.data(), AT_SYMLINK_NOFOLLOW);
  return 0;
}

// In one step: there is no moment without a link.
int replace_link(const Fd& directory, const std::string& name, const Occupant& reservation) {
  const std::string fresh = ".new-" + std::to_string(random_below(UINT64_MAX));
  if (const int code = make_link(directory, fresh, reservation); code != 0) return code;
  if (renameat(directory.get(), fresh.c_str(), directory.get(), name.c_str()) == 0) return 0;
  const int code = errno;
  unlinkat(directory.get(), fresh.c_str(), 0);
  return code;
}

void remove_if_over(const Fd& directory, const std::string& name, Instant by) {
  const auto reservation = read_reservation(directory, name);
  if (reservation && *reservation->until <= by) unlinkat(directory.get(), name.c_str(), 0);
}

}  // namespace

ReservationLinks::ReservationLinks(const Fd& directory, const std::string& stem)
    : directory_(directory), first_(stem + ".held"), more_(stem + ".more") {}

std::vector<Occupant> ReservationLinks::read() const {
  std::vector<Occupant> found;
  const auto add = [&](const Fd& directory, const std::string& name) {
    auto reservation = read_reservation(directory, name);
    if (reservation && *reservation->until > BootClock::now()) found.push_back(*std::move(reservation));
  };
  add(directory_, first_);
  const Fd more = open_common_directory(directory_.get(), more_, Want::existing);
  for (const std::string& name : names_in(more)) add(more, name);
  return found;
}

bool ReservationLinks::is_first(const std::string& id) const {
  const auto first = read_reservation(directory_, first_);
  return first && first->id == id;
}

int ReservationLinks::put(const Occupant& reservation) const {
  if (is_first(reservation.id)) return replace_link(directory_, first_, reservation);
  if (!read_reservation(directory_, more_ + "/" + reservation.id)) {
    if (const int code = make_link(directory_, first_, reservation); code != EEXIST) return code;
  }
  const Fd more = open_common_directory(directory_.get(), more_, Want::make);
  if (!more) return errno;
  // A lock that always has a reader is never tidied up.
  for (const std::string& name : names_in(more)) remove_if_over(more, name, BootClock::now() - k_long_over);
  return replace_link(more, reservation.id, reservation);
}

void ReservationLinks::remove(const std::string& id) const {
  if (is_first(id)) unlinkat(directory_.get(), first_.c_str(), 0);
  const Fd more = open_common_directory(directory_.get(), more_, Want::existing);
  for (const std::string& name : names_in(more))
    if (const auto one = read_reservation(more, name); one && one->id == id)
      unlinkat(more.get(), name.c_str(), 0);
}

void ReservationLinks::tidy() const {
  remove_if_over(directory_, first_, BootClock::now());
  const Fd more = open_common_directory(directory_.get(), more_, Want::existing);
  if (!more) return;
  for (const std::string& name : names_in(more)) remove_if_over(more, name, BootClock::now());
  unlinkat(directory_.get(), more_.c_str(), AT_REMOVEDIR);
}

}  // namespace klock
