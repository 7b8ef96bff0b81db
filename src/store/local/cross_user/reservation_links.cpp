// SPDX-License-Identifier: MIT
#include "store/local/cross_user/reservation_links.hpp"

#include "lease/stored_json.hpp"
#include "proc/procfs.hpp"
#include "store/local/directory/access.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "store/local/lockfile/records.hpp"
#include "util/random.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstdio>

namespace klock {
namespace {

constexpr std::size_t k_longest_link = 1024;  // the limit of XFS
// Once a reservation has been expired for this long, nobody is still in the middle of renewing it.
constexpr Duration k_long_over = std::chrono::seconds(10);
// Tidying stops after this many links that are still needed, so that its cost does not grow with the number
// of readers.
constexpr int k_most_needed_links = 8;

std::string link_text(const PublicHold& reservation) {
  JsonWriter json;
  json.add("id", reservation.id);
  json.add("mode", mode_name(reservation.mode));
  json.add_unsigned("slot", reservation.slot);
  json.add_unsigned("slots", reservation.slots);
  json.add_unsigned("fence", reservation.fence);
  json.add("since_ns", reservation.since.time_since_epoch().count());
  json.add("until_ns", reservation.until->time_since_epoch().count());
  json.add("boot_id", boot_id());
  json.add("made_ms", wall_ms());
  json.add_flag("cooldown", reservation.cooldown);
  json.add("directory", reservation.directory, k_longest_link / 2);
  return json.text();
}

bool is_id(const std::string& text) {
  return text.size() == Token::k_id_size && text.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// A link whose text cannot be read counts as an exclusive reservation until its modification time, which
// make_link() has set to the end of the reservation.
PublicHold unreadable_reservation(const std::string& name, const struct stat& link) {
  const Instant until = BootClock::now() + Milliseconds(link.st_mtime * 1000 - wall_ms());
  return {.id = is_id(name) ? name : std::string(Token::k_id_size, '0'), .uid = link.st_uid, .until = until};
}

// Returns nullopt if there is no link of klock's with this name. A link from another boot counts as long
// expired.
std::optional<PublicHold> read_reservation(const Fd& directory, const std::string& name) {
  std::array<char, k_longest_link> text;
  const ssize_t length = readlinkat(directory.get(), name.c_str(), text.data(), text.size());
  struct stat info {};
  if ((length < 0 && (errno == ENOENT || errno == EINVAL)) ||
      fstatat(directory.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISLNK(info.st_mode))
    return std::nullopt;
  if (length < 0) return unreadable_reservation(name, info);
  const StoredJson object({text.data(), static_cast<std::size_t>(length)});
  PublicHold reservation{object.text("id"), object.mode("mode")};
  reservation.slot = static_cast<std::size_t>(object.number("slot"));
  if (!is_id(reservation.id) || reservation.slot >= k_most_slots) return std::nullopt;
  reservation.slots = static_cast<std::size_t>(object.number("slots"));
  reservation.fence = static_cast<std::uint64_t>(object.number("fence"));
  reservation.since = Instant(Duration(object.number("since_ns")));
  reservation.uid = info.st_uid;
  reservation.cooldown = object.flag("cooldown");
  reservation.directory = object.text("directory");
  const Instant until{Duration(object.number("until_ns"))};
  const bool this_boot =
      may_be_this_boot(object.text("boot_id"), reservation.since, object.number("made_ms"));
  reservation.until = this_boot && until - BootClock::now() <= k_longest_reservation ? until : Instant{};
  return reservation;
}

// The link's date is set to the end of the reservation, so that no cleaner of temporary files removes it
// earlier. Returns 0 or an errno.
int make_link(const Fd& directory, const std::string& name, const PublicHold& reservation) {
  if (symlinkat(link_text(reservation).c_str(), directory.get(), name.c_str()) != 0) return errno;
  const auto times = times_ahead(date_after(*reservation.until - BootClock::now()));
  utimensat(directory.get(), name.c_str(), times.data(), AT_SYMLINK_NOFOLLOW);
  return 0;
}

// Replaces the link atomically, so that there is no moment without a link. Returns 0 or an errno.
int replace_link(const Fd& directory, const std::string& name, const PublicHold& reservation) {
  const std::string fresh = ".new-" + std::to_string(random_below(UINT64_MAX));
  if (const int code = make_link(directory, fresh, reservation); code != 0) return code;
  if (renameat(directory.get(), fresh.c_str(), directory.get(), name.c_str()) == 0) return 0;
  const int code = errno;
  unlinkat(directory.get(), fresh.c_str(), 0);
  return code;
}

// Removes the link if its reservation has ended by the time `by`. Returns false if the link is still needed.
bool remove_if_over(const Fd& directory, const std::string& name, Instant by) {
  const auto reservation = read_reservation(directory, name);
  if (reservation && *reservation->until > by) return false;
  if (reservation) unlinkat(directory.get(), name.c_str(), 0);
  return true;
}

// Starts at a random link, so that repeated calls reach every link.
void remove_some_that_are_over(const Fd& directory, Instant by) {
  const std::vector<std::string> names = names_in(directory);
  const std::size_t start = names.empty() ? 0 : random_below(names.size());
  int needed = 0;
  for (std::size_t i = 0; i < names.size() && needed < k_most_needed_links; ++i)
    if (!remove_if_over(directory, names[(start + i) % names.size()], by)) ++needed;
}

// Whether the link's text shows at a glance that it leaves the slot of `me` alone.
bool is_beside(const Fd& directory, const std::string& name, const PublicHold& me) {
  std::array<char, k_longest_link> buffer;
  const ssize_t length = readlinkat(directory.get(), name.c_str(), buffer.data(), buffer.size());
  const std::string_view text(buffer.data(), length > 0 ? static_cast<std::size_t>(length) : 0);
  const auto has = [&](const std::string& part) { return text.find(part) != text.npos; };
  return has(R"("mode":"shared")") ||
         (has(R"("mode":"slots","slot":)") && has(R"(,"slots":)" + std::to_string(me.slots) + ",") &&
          !has(R"("slot":)" + std::to_string(me.slot) + ","));
}

bool lasts(const std::optional<PublicHold>& reservation) {
  return reservation && *reservation->until > BootClock::now();
}

}  // namespace

ReservationLinks::ReservationLinks(const Fd& directory, const std::string& stem)
    : directory_(directory), first_(stem + ".held"), more_(stem + ".more") {}

std::vector<PublicHold> ReservationLinks::read(std::size_t most) const {
  return read(most, nullptr);
}

std::vector<PublicHold> ReservationLinks::read_rivals_of(const PublicHold& me) const {
  return read(SIZE_MAX, &me);
}

std::vector<PublicHold> ReservationLinks::read(std::size_t most, const PublicHold* rival_of) const {
  std::vector<PublicHold> found;
  if (auto first = read_reservation(directory_, first_); lasts(first)) found.push_back(*std::move(first));
  if (found.size() >= most) return found;
  const Fd more = open_cross_user_directory(directory_.get(), more_, Want::existing);
  for (const std::string& name : names_in(more)) {
    if (rival_of != nullptr && is_beside(more, name, *rival_of)) continue;
    if (auto one = read_reservation(more, name); lasts(one) && one->id == name)
      found.push_back(*std::move(one));
    if (found.size() >= most) break;
  }
  return found;
}

std::optional<PublicHold> ReservationLinks::find(const std::string& id) const {
  if (auto first = read_reservation(directory_, first_); lasts(first) && first->id == id) return first;
  if (!is_id(id)) return std::nullopt;
  auto one = read_reservation(open_cross_user_directory(directory_.get(), more_, Want::existing), id);
  return lasts(one) && one->id == id ? std::move(one) : std::nullopt;
}

bool ReservationLinks::is_first(const std::string& id) const {
  const auto first = read_reservation(directory_, first_);
  return first && first->id == id;
}

int ReservationLinks::put(const PublicHold& reservation) const {
  if (is_first(reservation.id)) return replace_link(directory_, first_, reservation);
  if (!read_reservation(directory_, more_ + "/" + reservation.id)) {
    if (const int code = make_link(directory_, first_, reservation); code != EEXIST) return code;
  }
  const Fd more = open_cross_user_directory(directory_.get(), more_, Want::make);
  if (!more) return errno;
  // tidy() never runs for a lock that always has a reader, so remove some expired links here.
  remove_some_that_are_over(more, BootClock::now() - k_long_over);
  return replace_link(more, reservation.id, reservation);
}

void ReservationLinks::remove(const std::string& id) const {
  if (is_first(id)) unlinkat(directory_.get(), first_.c_str(), 0);
  const Fd more = open_cross_user_directory(directory_.get(), more_, Want::existing);
  if (is_id(id) && read_reservation(more, id)) unlinkat(more.get(), id.c_str(), 0);
}

void ReservationLinks::tidy() const {
  remove_if_over(directory_, first_, BootClock::now());
  const Fd more = open_cross_user_directory(directory_.get(), more_, Want::existing);
  if (!more) return;
  remove_some_that_are_over(more, BootClock::now());
  unlinkat(directory_.get(), more_.c_str(), AT_REMOVEDIR);
}

}  // namespace klock
