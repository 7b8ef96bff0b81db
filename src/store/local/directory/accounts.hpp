// SPDX-License-Identifier: MIT
// /var/lib/klock.all, in which each account of the host has an entry, and announces its state directories.
// This is a stored format:
//
//   UID/                    belongs to that user; mode 0700, or 0711 for root
//     DIGEST                a symbolic link to the resolved path of a state directory
//     DIGEST.expected/JOB   a link for each job with --expect in there; its text is "PREFIX<tab>NAME"
//     DIGEST.forgotten      a link of 0.7.0, which has no meaning
//     klock/                the private state directory
//     once/                 the account's pauses, as marks; all users may read root's, and obey them
//   UID.moved-N/            an entry with marks that belonged to another user than UID, renamed by root
//
// DIGEST is fnv_pair_hex() of the path as its user finds it, and JOB that of the link's text. PREFIX and NAME
// are encoded by job_field(). Any user can create any name in the directory, so nothing counts before its
// owner is checked.
#pragma once

#include "util/result.hpp"

#include <sys/types.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace klock {

inline constexpr char k_accounts_directory[] = "/var/lib/klock.all";
inline constexpr uid_t k_nobody = 65534;
inline constexpr char k_make_accounts[] = "as root: install -d -m 1777 /var/lib/klock.all";
inline constexpr char k_open_accounts[] = "in a service, add ReadWritePaths=-/var/lib/klock.all";

// Whether the directory exists, belongs to root, and has its mode.
bool has_accounts();
std::string account_directory(uid_t uid);
// Errors: refused, if somebody else has created this user's entry; without an entry, those of
// check_earlier_accounts().
Status check_own_account();
// Errors: refused, if this user owns an entry with marks under another number, as after usermod and chown.
Status check_earlier_accounts();
// Returns false unless the entry is ours afterwards.
bool make_own_account();

// For root: creates the directory, and clears away the entries that users have created for others. One with
// marks stays where check_earlier_accounts() finds it. Takes one system call if the directory has not changed
// since `checked`, and otherwise a second at most. Returns the date for the next call, if it has checked all
// entries.
std::optional<time_t> maintain_accounts(std::optional<time_t> checked);

// The path of the link by which this user announces the state directory `path`.
std::string announcement_of(const std::string& path);
// nullopt: there is no such link. Takes one system call.
std::optional<time_t> date_of_announcement(const std::string& path);

struct Announcement {
  uid_t uid = 0;
  gid_t gid = 0;          // of the account's entry
  std::string path;       // untrusted
  std::string name = {};  // DIGEST
};

struct Announcements {
  std::map<uid_t, std::vector<Announcement>> listed;  // two links may have the same path
  std::map<uid_t, std::string> unread;  // why the entry of a user is not listed, or only in part
};
inline constexpr char k_too_many_entries[] = "has too many entries";
// Those of one user, or of all. Opens no state directory.
Announcements read_announcements(std::optional<uid_t> user);

// The jobs with an expectation are noted here, so that they are known when their directory is missing. `job`
// is the text of a link. These functions are best effort, and the first takes one system call as a rule.
void note_expected_job(const std::string& state_directory, const std::string& job, bool is_expected);
std::vector<std::string> expected_jobs(const Announcement& directory);
bool forget_expected_job(const Announcement& directory, const std::string& job);

}  // namespace klock
