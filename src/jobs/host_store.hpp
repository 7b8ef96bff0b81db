// SPDX-License-Identifier: MIT
// The facet of the default store that reaches beyond its own state directory: to the user's other ones, and
// for root to those of all users. See klock-stores(7).
#pragma once

#include "jobs/job_record.hpp"
#include "lease/lock_store.hpp"

#include <sys/types.h>

#include <set>

namespace klock {

// Shows the jobs, pauses, marks and reports of all directories of one user, and the locks of the host. Of
// the requests that write, it has only those that forget a job, dismiss its failures, or drain an invocation.
// A scan finds at most one mark in each directory, and only its name; it fails if a directory does.
struct UserStore {
  uid_t uid;
  std::unique_ptr<LockStore> store;  // must not outlive the HostStore
};

struct OtherMarks {
  uid_t uid;
  std::string directory;
  BriefMarks marks;  // one for each name that was asked for
};

// A state directory that an answer has left out.
struct MissingDirectory {
  uid_t uid;
  std::string path;
  std::string what;  // continues the words "the state directory PATH"
  // `unreadable` includes a lack of answer. With `unread_entry`, `path` lists the user's directories, and any
  // of those may be missing.
  enum class Cause { gone, unreadable, unread_entry } cause;
  // Its jobs with an expectation. If it is gone, only those that the user expects in no other directory.
  std::vector<std::string> expected;
};

// A memo that is not written again ends after this long, even if its marks last.
inline constexpr Milliseconds k_longest_unused_memo = std::chrono::days(100);

// The last key that this host has marked or found on a server, for one job of a lock.
struct Memo {
  std::string job;  // of --job; "" for the lock's own job
  std::string key;
  std::string store;                    // LockStore::url() of the server
  std::string witness;                  // its id; see app/moves/witness.hpp
  std::int64_t until_wall_ms = 0;       // the end of the marks
  std::int64_t kept_until_wall_ms = 0;  // the end of the memo; only memo() sets it, and the next
  bool is_of_other_job = false;         // of the lock; `job` is the one that has asked
};
using MemoFilter = std::function<bool(const Memo&)>;  // it gets no Memo::job

// A request waits about two seconds at most for other directories, and leaves out those that fail. What they
// have is untrusted.
class HostStore {
 public:
  virtual ~HostStore() = default;

  // Creates and announces our state directory. Errors: refused, if another user has taken the place for that.
  virtual Status check_account() = 0;
  // Likewise, and checks that we may write to the directory. Errors: refused.
  virtual Status check_place() = 0;
  // Likewise, and for the folder of the marks, but creates nothing.
  virtual Status foresee_place() const = 0;
  // Errors: refused, if the user has marks under an earlier number of the account.
  virtual Status check_earlier_number() const = 0;
  // Errors: refused, if we are root, and other users use the store but have no place to announce their jobs.
  // Call it first, as other requests may create that place.
  virtual Status check_view_of_users() const = 0;
  // False: our directory stands alone, and the requests below find nothing.
  virtual bool has_view() const = 0;

  // A store for `user`, or else for each user, who has a wanted job in another directory than ours. Only root
  // gets those of other users.
  virtual std::vector<UserStore> user_stores(const JobFilter& is_wanted, std::optional<uid_t> user) = 0;
  // The other directories that have any of `marks`: our user's, and with `of_all_users` all.
  virtual std::vector<OtherMarks> other_marks(const std::vector<MarkName>& marks, bool of_all_users) = 0;

  // The pause by which root keeps us from `lock`, even if we have one of our own. Root itself gets none.
  virtual std::optional<Pause> binding_pause_of_root(const LockName& lock) const = 0;

  // These three concern only our own directory, and do nothing without one. A memo that cannot be read is
  // none.

  // The memo for the key of `work`: that of `job`, or else the last of the lock, or that of the lock's own
  // job.
  virtual std::optional<Memo> memo(const MarkName& work, const std::string& job) const = 0;
  virtual void set_memo(const LockName& lock, const Memo& memo) const = 0;
  // Reads the names of all memos.
  virtual void remove_memos(const std::set<std::string>& lock_keys, const MemoFilter& is_wanted) const = 0;

  // The directories that requests have left out since the last call, but each only once. One that is gone
  // counts only for its expected jobs.
  virtual std::vector<MissingDirectory> take_missing() = 0;
};

}  // namespace klock
