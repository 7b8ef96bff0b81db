// SPDX-License-Identifier: MIT
// Writes klock's messages to stderr, and words the parts that many messages share.
#pragma once

#include "lease/lock_state.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// All of klock's messages go to stderr through a Messenger. Each message is one line and one write(2), so
// that the lines of several klock processes never mix. A failed write is ignored: a closed stderr must not
// end a job.
class Messenger {
 public:
  // With a `verbosity` of -1 (-q), only usage() prints. With 0, tell() also prints what the user must know.
  // With 1 (-v), explain() also prints what happens and why.
  explicit Messenger(int verbosity) : verbosity_(verbosity) {}

  void usage(const std::string& text) const;    // always printed
  void tell(const std::string& text) const;     // printed unless -q is given
  void explain(const std::string& text) const;  // printed only with -v
  bool verbose() const { return verbosity_ > 0; }
  bool quiet() const { return verbosity_ < 0; }

 private:
  int verbosity_;
};

// Builds the escaped message "NAME: what (store); hint". Empty parts are left out with their punctuation.
// Messenger puts "klock: " in front.
std::string about(const std::string& name, const std::string& what, const std::string& store,
                  const std::string& hint);
std::string about(const std::string& name, const Error& error, const std::string& store);

// Returns "root@host pid 123 (import.sh) since 2026-11-29 17:53:00 (12s): message", without the parts that
// are unknown. A holder that is not klock gives "another client, probably redsync (string "abc")".
std::string describe_holder(const Holder& holder);
// Returns "not renewed for 48s: the holder may be frozen, cut off or dead". Precondition:
// holder.unrenewed_for() has a value.
std::string describe_unrenewed(const Holder& holder);
// Names the program of a holder that is not klock: "another client, probably redsync".
std::string describe_client(const Holder& holder);
// Says who has asked for a hold to end, and why, escaped: "by ann@db1, reason: ...". For a release by token
// it gives "released by its token, by ann@db1".
std::string describe_stop_request(const StopRequest& request);
// Like describe_stop_request(), but as a whole sentence: "ann@db1 forced the release, reason: ...", or "the
// lock was released by its token".
std::string describe_release(const StopRequest& request);
std::string describe_process(const ProcessInfo& who);
// Describes a mark of --once: "completed by root@host pid 123 (import.sh) at 2026-11-29 17:53:00, kept for
// 29d23h more".
std::string describe_mark(const Mark& mark);
// "paused by ann@db1 until 2026-11-29 17:53:00: wrong prices"
std::string describe_pause(const Pause& pause);

// Returns a text such as "1h52m left" for a detached hold that has an expiry. A detached hold is recognised
// as a hold of klock that has no pid. Returns "" for other holds: they may be renewed, so their expiry does
// not tell when they will really end.
std::string unrenewed_time_left(const Holder& holder);

}  // namespace klock
