// SPDX-License-Identifier: MIT
#include "store/local/host/host_directories.hpp"

#include "jobs/job_record.hpp"
#include "store/local/directory/access.hpp"
#include "store/local/directory/file_system.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/marks.hpp"
#include "store/local/history/pauses.hpp"
#include "store/local/host/user_store.hpp"
#include "util/files/same_inode.hpp"
#include "util/text/digest.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>

namespace klock {
namespace {

constexpr std::size_t k_most_directories = 256;  // of one user

// Root's pauses have the mode of marks in a shared directory, so that every user can read them.
Marks pauses_of_account() {
  const std::string account = account_directory(geteuid());
  return Marks(geteuid() == 0 ? StateDirectory(account + "/once") : StateDirectory::of_one_user(account));
}

}  // namespace

bool HostDirectories::has_view() const {
  return !is_temporary_directory(state_.path) && has_accounts();
}

// The link has the resolved path, as a service with DynamicUser= reaches its directory through a link that
// only root could follow outside of the service.
void HostDirectories::announce() {
  if (std::exchange(has_tried_, true) || is_temporary_directory(state_.path)) return;
  const auto checked = geteuid() == 0 ? maintain_accounts(state_.announced) : std::nullopt;
  std::array<char, PATH_MAX> resolved;
  struct stat info {};
  if (!is_announced_ && !state_.path.empty() && make_own_account() && make_private_directories(state_.path) &&
      stat(state_.path.c_str(), &info) == 0 && info.st_uid == geteuid() &&
      realpath(state_.path.c_str(), resolved.data()) != nullptr && !is_temporary_directory(resolved.data())) {
    is_announced_ = symlink(resolved.data(), announcement_of(state_.path).c_str()) == 0 || errno == EEXIST;
    // A pause reaches the account first, and then the announced directories. So it cannot miss this one.
    if (is_announced_) Marks(state_).copy_from(pauses_of_account());
  }
  if (checked && is_announced_)
    utimensat(AT_FDCWD, announcement_of(state_.path).c_str(), times_ahead(*checked).data(),
              AT_SYMLINK_NOFOLLOW);
}

Status HostDirectories::check_account() {
  announce();
  return is_announced_ || is_temporary_directory(state_.path) ? Status() : check_own_account();
}

Status HostDirectories::check_place() {
  KLOCK_CHECK(check_account());
  return check_state_directory(state_.path);
}

Status HostDirectories::foresee_place() const {
  KLOCK_CHECK(foresee_state_directory());
  return check_state_directory(MarkDirectory(state_).path());
}

Status HostDirectories::foresee_state_directory() const {
  if (!is_temporary_directory(state_.path)) KLOCK_CHECK(check_own_account());
  return check_state_directory(state_.path);
}

Status HostDirectories::check_view_of_users() const {
  if (geteuid() != 0 || has_accounts() || !has_directory_of_other_user()) return {};
  return failure(ErrorKind::refused,
                 std::string("root cannot see the jobs of other users, since ") + k_accounts_directory +
                     " is missing, or has the wrong owner or mode",
                 std::string(k_make_accounts) + "; each job shows after its next run");
}

std::string HostDirectories::text_of_job(const std::string& name) const {
  return job_field(prefix_) + '\t' + job_field(name);
}

void HostDirectories::note_expectation(const std::string& name, bool is_expected) const {
  if (is_announced_) note_expected_job(state_.path, text_of_job(name), is_expected);
}

void HostDirectories::note_expectations(const std::string& name, std::string_view lines) const {
  if (!is_announced_) return;
  for (const JobLine& line : parse_job_lines(lines))
    if (line.expect && line.kind != JobLine::Kind::end) note_expectation(name, line.expect != Milliseconds());
}

std::vector<std::string> HostDirectories::expected_names(const Announcement& directory) const {
  std::vector<std::string> names;
  const std::string start = text_of_job({});
  for (const std::string& job : expected_jobs(directory))
    if (job.starts_with(start)) names.push_back(job_text(job.substr(start.size())));
  return names;
}

void HostDirectories::note_missing(const Announcement& directory, const Error& error) {
  using Cause = MissingDirectory::Cause;
  if (missing_.emplace(std::pair(directory.uid, directory.name), error).second)
    news_.push_back({directory.uid, directory.path, error.what,
                     error.kind == ErrorKind::no_file ? Cause::gone : Cause::unreadable,
                     expected_names(directory)});
}

void HostDirectories::note_unread_entry(uid_t uid, const std::string& why) {
  if (missing_.emplace(std::pair(uid, ""), Error{ErrorKind::system, why}).second)
    news_.push_back({uid, account_directory(uid), why, MissingDirectory::Cause::unread_entry, {}});
}

// The jobs with an expectation in the user's directories that are not missing.
std::set<std::string> HostDirectories::expected_elsewhere(uid_t uid) const {
  std::set<std::string> names;
  Announcements found = read_announcements(uid);
  for (const Announcement& directory : found.listed[uid])
    if (!missing_.contains({uid, directory.name}))
      for (std::string& name : expected_names(directory)) names.insert(std::move(name));
  return names;
}

std::vector<MissingDirectory> HostDirectories::take_missing() {
  std::vector<MissingDirectory> news;
  std::map<uid_t, std::set<std::string>> elsewhere;
  for (MissingDirectory& directory : std::exchange(news_, {})) {
    const bool is_gone = directory.cause == MissingDirectory::Cause::gone;
    if (is_gone && !directory.expected.empty()) {
      if (!elsewhere.contains(directory.uid)) elsewhere[directory.uid] = expected_elsewhere(directory.uid);
      std::erase_if(directory.expected,
                    [&](const auto& name) { return elsewhere[directory.uid].contains(name); });
    }
    if (!is_gone || !directory.expected.empty()) news.push_back(std::move(directory));
  }
  return news;
}

// For an account that has used and removed many homes, as one that runs tests does.
void HostDirectories::drop_gone(uid_t uid, std::vector<Announcement>& directories) {
  const auto [entry, is_first] = dropped_.try_emplace(uid);
  auto& dropped = entry->second;
  if (is_first) {
    const auto look = [](const StateDirectory&) { return true; };
    const auto results = read_in_turn(directories, look, k_time_to_answer);
    for (std::size_t i = 0; i < results.size(); ++i)
      if (!results[i] && results[i].error().kind == ErrorKind::no_file) {
        note_missing(directories[i], results[i].error());
        dropped.emplace(directories[i].name, directories[i]);
      }
  }
  std::erase_if(directories, [&](const Announcement& directory) { return dropped.contains(directory.name); });
}

// A directory that has failed once is not asked again, unless it was only gone.
std::vector<Announcement> HostDirectories::directories_of(std::optional<uid_t> user) {
  if (!has_view()) return {};
  Announcements found = read_announcements(geteuid() == 0 ? user : geteuid());
  for (const auto& [uid, why] : found.unread) note_unread_entry(uid, why);
  std::vector<Announcement> all;
  for (auto& [uid, directories] : found.listed) {
    if (directories.size() > k_most_directories) drop_gone(uid, directories);
    if (directories.size() > k_most_directories) note_unread_entry(uid, k_too_many_entries);
    for (Announcement& directory :
         std::span(directories).first(std::min(directories.size(), k_most_directories)))
      if (const auto known = missing_.find({uid, directory.name});
          known == missing_.end() || known->second.kind == ErrorKind::no_file)
        all.push_back(std::move(directory));
  }
  return all;
}

std::vector<Announcement> HostDirectories::other_directories_of(std::optional<uid_t> user) {
  std::vector<Announcement> directories = directories_of(user);
  std::erase_if(directories, [name = fnv_pair_hex(state_.path)](const Announcement& directory) {
    return directory.uid == geteuid() && directory.name == name;
  });
  return directories;
}

std::vector<UserStore> HostDirectories::user_stores(const JobFilter& is_wanted, std::optional<uid_t> user) {
  // After an upgrade, a look at the jobs is enough to announce their directory.
  const bool has_directory = access(state_.path.c_str(), F_OK) == 0;
  if (has_directory) announce();
  const std::vector<Announcement> others = has_directory ? other_directories_of(user) : directories_of(user);
  const auto has_wanted_job = [&](const StateDirectory& directory) -> Result<bool> {
    KLOCK_TRY(jobs, read_bounded_jobs(directory, prefix_, {}));
    return std::ranges::any_of(jobs.records, [&](const auto& job) { return is_wanted(job.first); });
  };
  const VisitResults<bool> found = read_each<bool>(others, has_wanted_job);
  // systemd hands the directory of a service with DynamicUser= on to the service's next user.
  std::set<std::string> answered;
  for (std::size_t i = 0; i < others.size(); ++i)
    if (found[i]) answered.insert(others[i].path);
  std::map<uid_t, UserDirectories> wanted;
  for (std::size_t i = 0; i < others.size(); ++i) {
    if (found[i]) {
      if (*found[i]) wanted[others[i].uid].present.push_back(others[i]);
    } else if (found[i].error().kind != ErrorKind::no_file || !answered.contains(others[i].path)) {
      note_missing(others[i], found[i].error());
      if (std::ranges::any_of(expected_names(others[i]), is_wanted))
        wanted[others[i].uid].missing.push_back(others[i]);
    }
  }
  for (const auto& [uid, dropped] : dropped_)
    for (const auto& [name, directory] : dropped)
      if (user.value_or(uid) == uid && std::ranges::any_of(expected_names(directory), is_wanted))
        wanted[uid].missing.push_back(directory);
  if (has_directory && wanted.contains(geteuid()))
    wanted[geteuid()].present.push_back({geteuid(), getegid(), state_.path, fnv_pair_hex(state_.path)});
  std::vector<UserStore> stores;
  for (auto& [uid, directories] : wanted)
    stores.push_back({uid, open_user_store(*this, std::move(directories))});
  return stores;
}

std::vector<OtherMarks> HostDirectories::other_marks(const std::vector<MarkName>& names, bool of_all_users) {
  const auto directories = other_directories_of(of_all_users ? std::nullopt : std::optional(geteuid()));
  struct stat own {};
  if (!directories.empty()) stat(state_.path.c_str(), &own);
  const auto look = [&](const StateDirectory& directory) {
    // Our own directory may be announced under another path too.
    return is_same_inode(own, directory.path) ? FoundMarks() : find_marks(directory, names);
  };
  const auto results = noted(directories, read_each<FoundMarks>(directories, look));
  std::vector<OtherMarks> marks;
  for (std::size_t i = 0; i < results.size(); ++i)
    if (results[i] && !results[i]->empty())
      marks.push_back({directories[i].uid, directories[i].path, by_position(*results[i], names.size())});
  return marks;
}

std::optional<Pause> HostDirectories::binding_pause_of_root(const LockName& lock) const {
  return geteuid() == 0 ? std::nullopt : pause_of_root(lock, prefix_);
}

Status HostDirectories::spread_pause(const LockName& lock, const ProcessInfo& who, Duration time) {
  if (!has_view()) return {};
  const Once pause{k_pause_key, time};
  if (geteuid() == 0) {
    KLOCK_CHECK(check_own_account());
    make_directory(account_directory(0) + "/once", 0711);
    KLOCK_CHECK(pauses_of_account().put(lock.key, pause, who));
  } else if (is_announced_) {
    // A sandbox may be unable to write there, and then pauses only the directories that it can reach.
    static_cast<void>(pauses_of_account().put(lock.key, pause, who));
  }
  const std::vector<Announcement> others = other_directories_of(geteuid());
  noted(others, visit_each(others, [&](const StateDirectory& directory) -> Result<bool> {
          KLOCK_CHECK(Marks(directory).put(lock.key, pause, who));
          return true;
        }));
  return {};
}

Result<bool> HostDirectories::end_spread_pause(const LockName& lock) {
  if (!has_view() || !check_own_account()) return false;
  KLOCK_TRY(was_paused, pauses_of_account().clear(lock.key, k_pause_key));
  const std::vector<Announcement> others = other_directories_of(geteuid());
  const auto clear = [&](const StateDirectory& directory) {
    return Marks(directory).clear(lock.key, k_pause_key);
  };
  const auto results = noted(others, visit_each(others, clear));
  return was_paused || std::ranges::any_of(results, is_yes);
}

Finding HostDirectories::examine() const {
  const bool is_temporary = is_temporary_directory(state_.path);
  if (const Status place = foresee_state_directory(); !place)
    return {Severity::danger, "state", place.error().what + "; --once, each and pause are refused",
            place.error().hint};
  const std::string hidden = state_.path + "; klock cannot announce it, as ";
  if (is_temporary) return {Severity::ok, "state", hidden + "it is temporary"};
  if (!has_accounts())
    return {Severity::ok, "state",
            hidden + k_accounts_directory + " is missing, or has the wrong owner or mode", k_make_accounts};
  if (!is_announced_ && is_read_only(k_accounts_directory))
    return {Severity::ok, "state", hidden + k_accounts_directory + " is read-only here", k_open_accounts};
  return {Severity::ok, "state", state_.path};
}

}  // namespace klock
