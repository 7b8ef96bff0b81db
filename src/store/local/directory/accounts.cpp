// SPDX-License-Identifier: MIT
#include "store/local/directory/accounts.hpp"

#include "store/local/directory/access.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "util/account.hpp"
#include "util/random.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <set>

namespace klock {
namespace {

constexpr mode_t k_accounts_mode = 01777;
constexpr std::size_t k_most_account_entries = 100'000;
constexpr std::size_t k_most_expected_jobs = 5000;
constexpr char k_expected[] = ".expected";
constexpr char k_moved[] = ".moved-";

Fd open_accounts() {
  return Fd(open(k_accounts_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

std::optional<uid_t> user_of_entry(const std::string& name) {
  const auto uid = to_number<uid_t>(name);
  return uid && std::to_string(*uid) == name ? uid : std::nullopt;
}

// Its owner can replace a directory by a link at any time, so root uses only the descriptor.
Fd open_directory_of(uid_t owner, int parent, const std::string& name) {
  Fd directory(openat(parent, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  struct stat info {};
  if (directory && (fstat(directory.get(), &info) != 0 || info.st_uid != owner)) {
    directory.reset();
    errno = EPERM;
  }
  return directory;
}

Fd open_account(uid_t uid) {
  return open_directory_of(uid, AT_FDCWD, account_directory(uid));
}

Fd open_expected_jobs(const Announcement& directory) {
  return open_directory_of(directory.uid, open_account(directory.uid).get(), directory.name + k_expected);
}

// Only its owner could have moved such a directory to its place.
bool is_closed_directory(const struct stat& info) {
  return S_ISDIR(info.st_mode) && (info.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

// A directory that root has put there, as from a backup, may have its user's marks.
bool is_planted(const struct stat& entry, uid_t user) {
  if (entry.st_uid == user) return !S_ISDIR(entry.st_mode);
  return entry.st_uid != 0 || !is_closed_directory(entry);
}

bool has_marks(const Fd& accounts, const std::string& name, uid_t owner) {
  const Fd state = open_directory_of(owner, open_directory_of(owner, accounts.get(), name).get(), "klock");
  return !names_in(open_directory_of(owner, state.get(), "once"), 1).empty();
}

// Frees the name of the entry of `user`, which belongs to somebody else. Marks are never hidden from their
// owner.
bool free_entry(const Fd& accounts, uid_t user, const struct stat& info) {
  const std::string name = std::to_string(user);
  if (!has_marks(accounts, name, info.st_uid))
    return unlinkat(accounts.get(), name.c_str(), AT_REMOVEDIR) == 0 ||
           clear_away(accounts.get(), name, info) || errno == ENOENT;
  const std::string aside = name + k_moved + std::to_string(random_below(UINT64_MAX));
  return (user != 0 && account_of(user).name.empty()) ||
         renameat(accounts.get(), name.c_str(), accounts.get(), aside.c_str()) == 0;
}

// "" if `name` is no link.
std::string text_of_link(const Fd& parent, const std::string& name) {
  std::array<char, PATH_MAX> text;
  const ssize_t size = readlinkat(parent.get(), name.c_str(), text.data(), text.size());
  return {text.data(), static_cast<std::size_t>(std::max<ssize_t>(size, 0))};
}

}  // namespace

bool has_accounts() {
  struct stat info {};
  return stat(k_accounts_directory, &info) == 0 && info.st_uid == 0 &&
         (info.st_mode & (S_IFMT | k_accounts_mode)) == (S_IFDIR | k_accounts_mode);
}

std::string account_directory(uid_t uid) {
  return std::string(k_accounts_directory) + '/' + std::to_string(uid);
}

Status check_own_account() {
  const std::string path = account_directory(geteuid());
  struct stat info {};
  if (lstat(path.c_str(), &info) != 0) return check_earlier_accounts();
  if (info.st_uid == geteuid() && is_closed_directory(info)) return {};
  // In a user namespace, the numbers of the entries are not ours.
  if (!has_accounts()) return {};
  return failure(ErrorKind::refused, path + " is not a private directory of this user",
                 is_planted(info, geteuid()) ? "ask root to run any job with klock, or else to rename it"
                                             : "give it to this user, with mode 0700");
}

// Root owns the entries that it has restored from a backup.
Status check_earlier_accounts() {
  const Fd accounts = geteuid() == 0 ? Fd() : open_accounts();
  for (const std::string& name : names_in(accounts))
    if (name != std::to_string(geteuid()) && user_of_entry(name.substr(0, name.find(k_moved))) &&
        has_marks(accounts, name, geteuid()) && has_accounts()) {
      const std::string path = std::string(k_accounts_directory) + '/' + name;
      return failure(ErrorKind::refused, path + " has marks that this user has set under another number",
                     "as root: mv -T " + path + ' ' + account_directory(geteuid()) +
                         "; if they are of no use, remove it");
    }
  return {};
}

bool make_own_account() {
  return has_accounts() && check_own_account() &&
         make_directory(account_directory(geteuid()), geteuid() == 0 ? 0711 : 0700) && check_own_account();
}

std::optional<time_t> maintain_accounts(std::optional<time_t> checked) {
  struct stat info {};
  const time_t begun = wall_ms() / 1000 - 1;  // the clock of file systems lags a little
  if (checked && checked <= begun && stat(k_accounts_directory, &info) == 0 && info.st_ctime < *checked)
    return std::nullopt;
  const Instant limit = BootClock::now() + std::chrono::seconds(1);
  make_directory(k_accounts_directory, 0755);
  const Fd accounts = open_accounts();
  if (!accounts || fstat(accounts.get(), &info) != 0 || info.st_uid != 0) return std::nullopt;
  bool is_clean = true;
  for (const std::string& name : names_in(accounts)) {
    if (BootClock::now() >= limit) return std::nullopt;
    const auto uid = user_of_entry(name);
    if (uid && fstatat(accounts.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
        is_planted(info, *uid) && !free_entry(accounts, *uid, info))
      is_clean = false;
  }
  // Root has its entry before anybody else may create one.
  make_directory(account_directory(0), 0711);
  if (!has_accounts()) fchmod(accounts.get(), k_accounts_mode);
  return is_clean ? std::optional(begun) : std::nullopt;
}

std::string announcement_of(const std::string& path) {
  return account_directory(geteuid()) + '/' + fnv_pair_hex(path);
}

// We put links only into our own entry, so a link of ours vouches for that entry too.
std::optional<time_t> date_of_announcement(const std::string& path) {
  struct stat info {};
  if (path.empty() || lstat(announcement_of(path).c_str(), &info) != 0 || info.st_uid != geteuid())
    return std::nullopt;
  return info.st_mtime;
}

Announcements read_announcements(std::optional<uid_t> user) {
  std::set<uid_t> users;
  if (user) users.insert(*user);
  for (const std::string& name : names_in(user ? Fd() : open_accounts()))
    if (const auto uid = user_of_entry(name)) users.insert(*uid);
  Announcements found;
  for (const uid_t uid : users) {
    const Fd account = open_account(uid);
    struct stat info {};
    // A user namespace shows the entries of all other users as those of nobody.
    if (!account && errno == EACCES && lstat(account_directory(uid).c_str(), &info) == 0 &&
        (info.st_uid == uid || info.st_uid == k_nobody))
      found.unread[uid] = "may not be opened by this process";
    if (!account || fstat(account.get(), &info) != 0) continue;
    std::vector<std::string> names = names_in(account, k_most_account_entries);
    if (names.size() == k_most_account_entries) found.unread[uid] = k_too_many_entries;
    std::ranges::sort(names);
    for (std::string& name : names)
      if (std::string path = text_of_link(account, name); path.starts_with('/'))
        found.listed[uid].push_back({uid, info.st_gid, std::move(path), std::move(name)});
  }
  return found;
}

void note_expected_job(const std::string& state_directory, const std::string& job, bool is_expected) {
  const std::string folder = announcement_of(state_directory) + k_expected;
  const std::string link = folder + '/' + fnv_pair_hex(job);
  if (!is_expected)
    unlink(link.c_str());
  else if (symlink(job.c_str(), link.c_str()) != 0 && errno == ENOENT && make_directory(folder, 0700))
    std::ignore = symlink(job.c_str(), link.c_str());
}

std::vector<std::string> expected_jobs(const Announcement& directory) {
  const Fd folder = open_expected_jobs(directory);
  std::vector<std::string> jobs = names_in(folder, k_most_expected_jobs);
  for (std::string& job : jobs) job = text_of_link(folder, job);
  return jobs;
}

bool forget_expected_job(const Announcement& directory, const std::string& job) {
  return unlinkat(open_expected_jobs(directory).get(), fnv_pair_hex(job).c_str(), 0) == 0;
}

}  // namespace klock
