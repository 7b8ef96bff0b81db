// SPDX-License-Identifier: MIT
// The interface of a store, the place where locks live. Code outside store/ knows a store only by this
// interface and by its Capabilities. Taking a lock is in acquisition.hpp, holding it in hold.hpp.
#pragma once

#include "lease/acquisition.hpp"
#include "lease/facets.hpp"
#include "lease/hold.hpp"
#include "lease/lease_times.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace klock {

// After this time without use, a store may forget the statistics of a group.
inline constexpr std::chrono::days k_least_group_life{30};

// What a kind of store can do. It is known without contacting the store.
struct Capabilities {
  const char* name = "this store";  // for messages, such as "a Redlock"
  bool leases = true;               // false: a hold ends with its processes, and needs no renewal
  bool host_only = false;           // the store does not exclude other hosts
  bool logs_events = true;          // false: journal/ has to pass each event to History::record()
  bool may_hide_locks = false;      // a user may have the right to take a lock, but not to inspect it
  bool may_lose_data = false;       // another client or a restart may erase all that klock has stored
  // How long the statistics of a group last without use; nullopt: until their room is needed.
  std::optional<std::chrono::days> group_life = {};

  // Each text says why the store lacks a feature, and is nullptr if the store has it. In this order, the
  // features are needed by --shared, --slots, --max-waiters, --once and Claim::wait_replicas.
  const char* no_shared = nullptr;
  const char* no_slots = nullptr;
  const char* no_queue = nullptr;
  const char* no_marks = nullptr;
  const char* no_replicas = nullptr;
};

// A forced release.
struct EvictionRequest {
  enum class How {
    ask,    // the holder stops its work and releases; a hold that no process keeps is removed
    remove  // the hold ends at once, and the holder is told afterwards
  };

  LockName lock;
  StopRequest stop;
  How how = How::ask;
  Duration timeout{};  // the time limit for each holder
};

enum class Eviction {
  done,     // the holder was asked to stop, or the hold was removed
  changed,  // somebody else holds the lock by now, so nothing was done
  gone,     // nobody holds the lock
  foreign   // nothing was done: another program's lock cannot be asked to stop, only removed
};

struct EvictionResult {
  Eviction outcome = Eviction::done;
  // An error here means that another client's lock was removed, but that client's waiters could not be woken.
  // They also poll, so they will notice later.
  Status woken = {};
};

// How much of a queue a store reads. With `brief`, only Waiter::mode is sure to be set, and the list may end
// at the first exclusive waiter, or after k_brief_queue places.
// The local store then also leaves out joined runs of other users, and programs that lock its files.
enum class QueueDetail { full, brief };
inline constexpr std::size_t k_brief_queue = 16;

// One thread at a time may use a store. Its acquisitions and holds are independent of each other, and may
// outlive it. A call leaves no connection open; see KeptConnection.
class LockStore {
 public:
  explicit LockStore(const Capabilities& capabilities) : capabilities_(capabilities) {}
  virtual ~LockStore() = default;

  const Capabilities& capabilities() const { return capabilities_; }

  // Checks the claim's mode, `max_waiters` and `once` against the capabilities. Call it before acquire().
  // Errors: usage, with the reason.
  Status accepts(const Claim& claim) const;

  // For messages: the URL without any secret, or "this host" for the default store.
  virtual std::string describe() const = 0;
  // For programs, and to tell stores apart. That of the default store names only its lock directory, and so
  // is another store if it is passed to --url.
  virtual std::string url() const { return describe(); }

  // Whether the store would refuse `claim` because it evicts keys. A user who may not ask passes. Errors:
  // evicting; the store's, except refused.
  Status check_eviction(const Claim& claim, Instant deadline, Interrupt interrupt);

  // Neither acquire() nor attach() contacts the store. attach() gives the hold that has the claim's token,
  // whatever its mode, to a process that has not acquired it: a script, or the guard once klock is dead.
  virtual std::unique_ptr<Acquisition> acquire(Claim claim) = 0;
  virtual std::unique_ptr<Hold> attach(Claim claim) = 0;

  // Reading from a server that may be out of date, such as a replica, is normally an error (not_ready). After
  // this call such reads succeed, for callers that only display the answer. The reading call passes the
  // reason to `on_stale_read`, perhaps several times. This does not apply to acquisitions and holds, nor to a
  // store that decides by majority, where such a server has no vote.
  virtual void allow_stale_reads(const std::function<void(const Error&)>& /*on_stale_read*/) {}

  virtual Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) = 0;

  // The state of each of `locks`, in their order, with QueueDetail::brief. By default it calls inspect() for
  // each. A store overrides it to save work, as every waiter of --one-of polls up to 256 locks.
  virtual Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                                      Interrupt interrupt);

  // LockState::pause, for a user who may take locks, and so read marks, but perhaps not inspect locks. A
  // store without marks gives nullopt.
  virtual Result<std::optional<Pause>> pause_of(const LockName& lock, Instant deadline);

  // Every lock of this store (of this prefix) that is held, cooling down or waited for and whose name matches
  // the shell pattern (fnmatch(3); empty: all), sorted by name. Cost grows with the locks, not with the
  // database.
  virtual Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                              Interrupt interrupt) = 0;

  // Ends the holds of `holders`, as inspect() has shown them, and gives the lock to the next waiter. How::ask
  // does not wait for the holders. How::remove waits only for a process that shares a kernel lock with
  // others. Returns one result for each holder, in their order; the list may end early after an error that is
  // not `system`. Errors: unreachable, refused; system if a holder was told but has not unlocked in time.
  virtual std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                                    std::span<const Holder> holders) = 0;

  // A store overrides facets(); callers use the other three functions, or the other members of Facets. If the
  // store lacks the facet, history() and diagnostics() return a stand-in that gives empty answers, and
  // marks() fails (usage).
  virtual Facets facets() { return {}; }
  Result<MarkStore*> marks();
  History& history();
  Diagnostics& diagnostics();

 private:
  const Capabilities capabilities_;
};

// Lets several calls of a store share one login. Without a KeptConnection, each call closes its connection.
// So code that asks the store and then waits for something takes no connection from the server, and never
// returns to a connection that a firewall has dropped meanwhile.
//
// While this object lives, the store keeps one connection to each server. The owner must call rest() before
// any wait that may be long. A child that is forked meanwhile may only attach(). These objects may be nested.
// They belong to the thread that uses the store.
class KeptConnection {
 public:
  explicit KeptConnection(LockStore& store)
      : connections_(store.facets().connections), is_outermost_(connections_ && !connections_->is_kept()) {
    if (is_outermost_) connections_->set_kept(true);
  }
  ~KeptConnection() {
    if (is_outermost_) connections_->set_kept(false);
  }
  KeptConnection(const KeptConnection&) = delete;
  KeptConnection& operator=(const KeptConnection&) = delete;

  // Call it between two polls. It closes the connection, unless the store's budget has room for it. Blocks
  // for one request, until `deadline` at most. Returns the time before which the next poll should not come.
  Instant rest(Instant deadline, Interrupt interrupt) const {
    return connections_ ? connections_->rest(deadline, interrupt) : Instant();
  }

  // Takes the place of rest() for the owner of pipelined holds, who calls it after each round of requests. It
  // is cheap enough for that. With `is_last`, the store also writes what it has put off.
  Instant end_round(bool is_last, Instant deadline, Interrupt interrupt) const {
    return connections_ ? connections_->end_round(is_last, deadline, interrupt) : Instant();
  }

 private:
  Connections* const connections_;
  const bool is_outermost_;
};

// LockStore::evict() for a store that ends one hold at a time. `evict_one` gets the holder and its deadline.
std::vector<Result<EvictionResult>> evict_each(
    const EvictionRequest& request, std::span<const Holder> holders,
    const std::function<Result<EvictionResult>(const Holder&, Instant)>& evict_one);

}  // namespace klock
