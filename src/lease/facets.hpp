// SPDX-License-Identifier: MIT
// The parts of a store that locking does not need: the marks of --once, the newest request of --latest, the
// history, the jobs, the reports of batches, the other users of a host, the checks of `klock doctor`, and the
// reuse of connections. LockStore hands them out. Every call returns by its deadline.
#pragma once

#include "lease/diagnosis.hpp"
#include "lease/event.hpp"
#include "lease/lock_state.hpp"
#include "lease/statistics.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

class HostStore;
struct ReportName;
struct StoredJobs;
struct StoredReport;

struct MarkName {
  LockName lock;
  std::string key;
};

// The mark of Claim::once.
struct NewMark {
  const Claim& claim;
  MarkNote note = {};
};

using BriefMarks = std::vector<std::optional<BriefMark>>;  // nullopt: there is no such mark

// Mark::until_wall_ms is set.
struct MarkOfLock {
  std::string lock_key;
  Mark mark;
  bool replaces = false;  // see MarkStore::merge_marks()

  MarkName name() const { return {{{}, lock_key}, mark.key}; }
};

inline constexpr std::size_t k_marks_per_part = 2000;  // of a scan or a merge, at most about
// A merge takes two ends of a mark for the same if they are this close, as a request takes time.
inline constexpr Milliseconds k_same_expiry = std::chrono::seconds(2);

// What MarkStore::scan_marks() is to find, and who gets it.
struct MarkScan {
  std::string start;  // of the keys of the locks
  std::function<bool(const std::string& lock_key, const std::string& key)> is_wanted;
  std::function<Status(std::vector<MarkOfLock>&)> on_marks;  // gets one part after another
  // Gets the stored form of a mark's name that is too long to be stored whole, and so cannot be told.
  std::function<void(const std::string&)> on_cut_name;
  Duration timeout;  // for each request
};

// The marks of completed work (Claim::once), which Hold::release() writes, and the requests of a drain. With
// Capabilities::host_only, several threads may read, extend and clear marks at once.
class MarkStore {
 public:
  virtual ~MarkStore() = default;

  // nullopt: there is no such mark.
  virtual Result<std::optional<Mark>> mark(const LockName& lock, const std::string& key,
                                           Instant deadline) = 0;
  // One element for each of `marks`, in their order. A server gets one request for all.
  virtual Result<BriefMarks> read_marks(const std::vector<MarkName>& marks, Instant deadline,
                                        Interrupt interrupt) = 0;

  // Whether the last read has found no tables, which a write would then create.
  virtual bool lacks_tables() { return false; }
  // Checks that a mark can be written, where a hold does not prove that. Errors: refused, system.
  virtual Status prepare_marks() { return {}; }
  // For a store whose marks may reach further than its locks. Keeps the hosts that share only the marks from
  // running `batch` under its key, for as long as the result or a copy of it is open. It is not open if that
  // is needless or impossible. Blocks for as long as the file system does. Errors: config, if such a host
  // runs it.
  virtual Result<Fd> exclude_other_hosts(const MarkName& /*batch*/) { return Fd(); }
  // Writes those of `marks` that do not exist, without a hold. A server gets one request for all. After an
  // error, some may be written.
  virtual Status add_marks(const std::vector<NewMark>& marks, Instant deadline, Interrupt interrupt) = 0;
  // Completes the marks that releases with Claim::is_item have written: a crash may undo them until then.
  virtual void flush_marks() {}
  // Lets those of `marks` last for `keep` from now that have less than k_mark_due left, and are not
  // Mark::is_fixed. Never brings back a mark that is gone.
  virtual Status extend_marks(const std::vector<MarkName>& marks, Duration keep, Instant deadline,
                              Interrupt interrupt) = 0;

  // Finds each mark and pause that exists throughout the call, perhaps more than once, in constant memory.
  // Blocks for any number of requests. Errors also: those of `on_marks`.
  virtual Status scan_marks(const MarkScan& scan) = 0;
  // Writes those of `marks` that do not exist, and returns their number. The others last at least as long
  // as before and as those given, and keep their content unless MarkOfLock::replaces is set. After an error,
  // some may be written.
  virtual Result<std::size_t> merge_marks(const std::vector<MarkOfLock>& marks, Instant deadline,
                                          Interrupt interrupt) = 0;

  // False: there was no such mark.
  virtual Result<bool> clear_mark(const LockName& lock, const std::string& key, Instant deadline) = 0;
  // Removes those of `marks` that exist. A server gets one request for all. After an error, some may be
  // gone. Precondition: read_marks() has succeeded.
  virtual Status clear_marks(const std::vector<MarkName>& marks, Instant deadline) = 0;
};

// Remembers the newest request of --latest for each lock. The record outlives the request, because an older
// waiter that was frozen must still learn that it is superseded.
class NewestStore {
 public:
  static constexpr std::size_t k_longest_text = 500;               // bytes
  static constexpr Duration k_keep = std::chrono::hours(24 * 30);  // how long a text stays at most

  virtual ~NewestStore() = default;

  // Stores `text` if it is greater, byte for byte, than the lock's text, and returns the lock's text after
  // that; "" if there is none. So an empty `text` only reads. A text never replaces a greater one, however
  // the calls race, and a frozen caller blocks nobody. `text` is UTF-8 without control characters. Errors:
  // unreachable, not_ready, refused, system.
  virtual Result<std::string> raise_newest(const LockName& lock, const std::string& text, Instant deadline,
                                           Interrupt interrupt) = 0;
};

// The log of events and the statistics. Errors: unreachable, refused, system.
class History {
 public:
  virtual ~History() = default;

  // Adds an event that the store does not log by itself.
  virtual Status record(const Event& event, Instant deadline, Interrupt interrupt) = 0;

  // Reads the log. Its length is limited, so old events are gone.
  virtual Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) = 0;

  // All statistics since the store began to count, sorted by group. They include the holds that
  // EventQuery::find_expired finds.
  virtual Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) = 0;
};

// The records of jobs, and their pauses. A store appends the lines of a run by itself, whenever it logs an
// event of a claim with Claim::job. Errors: unreachable, not_ready, refused, system.
class JobStore {
 public:
  virtual ~JobStore() = default;

  // Reads the record of the job `name`, or all records of the prefix if `name` is empty.
  virtual Result<StoredJobs> read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) = 0;
  // Appends lines (job_line.hpp) that the store does not write by itself.
  virtual Status append_to_job(const std::string& name, const std::string& lines, Instant deadline) = 0;
  // Only the local store calls `tell`: when a full disk or quota has cost the result of a run of the job
  // `name`. Any thread may make that call. Precondition: no other thread uses the store yet.
  virtual void on_lost_result(const std::function<void(const std::string& name, const Error&)>& /*tell*/) {}
  // For runs with JobRef::ends_late: false if every lease of the lock `key` was due before `now_ms`, so that
  // no release can be under way. True if the store cannot tell.
  virtual bool may_be_releasing(const std::string& /*key*/, std::int64_t /*now_ms*/, Instant /*deadline*/) {
    return true;
  }
  // For a local store: the directories whose disks are so full that records no longer grow.
  virtual std::vector<std::string> full_directories() { return {}; }
  // False: there was no such record. Fails unless every copy of the record is gone.
  virtual Result<bool> forget_job(const std::string& name, Instant deadline) = 0;

  // Replaces an earlier pause. LockState::pause and Busy::pause show it.
  virtual Status pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant deadline) = 0;
  // False: there was no pause.
  virtual Result<bool> resume(const LockName& lock, Instant deadline) = 0;
};

// The reports of batches (jobs/batch_report.hpp), as texts that the store does not interpret. A report may be
// lost at any time. Precondition: each name has a report_life(). Errors: unreachable, not_ready, refused,
// no_room, system.
class ReportStore {
 public:
  // Makes the text of a report, given the time by the store's clock.
  using TextAt = std::function<std::string(std::int64_t now_ms)>;

  virtual ~ReportStore() = default;

  // One element for each of `names`, cut after k_largest_report bytes. A server gets one request for all. A
  // report that this user may not read does not hide the others.
  virtual Result<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names,
                                                         Instant deadline, Interrupt interrupt) = 0;
  // Replaces an earlier report of that name.
  virtual Status write_report(const ReportName& name, const TextAt& text_at, Instant deadline,
                              Interrupt interrupt) = 0;
  // Replaces the text `before` by `after` in one step, and durably. "" stands for no report. Returns false if
  // the report is not `before`. Precondition: read_reports() has succeeded.
  virtual Result<bool> replace_report(const ReportName& name, const std::string& before,
                                      const std::string& after, Instant deadline, Interrupt interrupt) = 0;

  // Removes those of `names` that exist. After an error, some may be gone.
  virtual Status remove_reports(const std::vector<ReportName>& names, Instant deadline) = 0;
};

// The room for further locks, in a store that keeps each in a file.
struct FreeSpace {
  std::uint64_t bytes = 0;
  std::uint64_t bytes_of_lock = 1;  // what an exclusive lock without waiters takes; never 0
};

class Diagnostics {
 public:
  virtual ~Diagnostics() = default;

  // nullopt: the store has a server, or its file system tells no size. Makes no request.
  virtual std::optional<FreeSpace> free_space() { return std::nullopt; }

  // Checks whether locks with this lease are safe here: the store's settings, our rights and its response
  // time. Changes and creates nothing. A check that may not read its facts gives Severity::unknown. Errors:
  // unreachable, refused (the login). A distant store that has answered by `deadline` may get more time.
  virtual Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) = 0;

  // Checks that the store would let this user write the hold of `claim`, if the lock were free. Changes and
  // creates nothing. Errors: those of an attempt.
  virtual Status check_access(const Claim& claim, Instant deadline, Interrupt interrupt) = 0;
};

// What a store with a server implements for KeptConnection, which has the contracts.
class Connections {
 public:
  virtual ~Connections() = default;

  virtual bool is_kept() const = 0;
  virtual void set_kept(bool is_kept) = 0;  // false closes what no waiter needs
  // By default each poll logs in anew, as the server's name may lead elsewhere after a failover.
  virtual Instant rest(Instant /*deadline*/, Interrupt /*interrupt*/) {
    set_kept(false);
    set_kept(true);
    return {};
  }
  virtual Instant end_round(bool /*is_last*/, Instant /*deadline*/, Interrupt /*interrupt*/) { return {}; }
};

// Each pointer lives as long as its store. nullptr: the store lacks that facet.
struct Facets {
  MarkStore* marks = nullptr;
  History* history = nullptr;
  Diagnostics* diagnostics = nullptr;
  NewestStore* newest = nullptr;
  JobStore* jobs = nullptr;  // every store with a URL has it
  Connections* connections = nullptr;
  ReportStore* reports = nullptr;  // every store with shared locks and a URL has it
  HostStore* host = nullptr;       // only the default store has it; see jobs/host_store.hpp
};

}  // namespace klock
