// SPDX-License-Identifier: MIT
// Finds the workers that a successful job has not waited for, as in `ls | while read f; do load "$f" & done;
// wait`. The result is good for a warning, but not for a signal.
#pragma once

#include "proc/process_facts.hpp"

#include <sys/stat.h>

#include <functional>
#include <string>
#include <vector>

namespace klock {

// A job may also start a service. Unlike a service, a worker stays in the job's session, does not ignore
// SIGHUP, and still writes to the job's standard output or error, or to a pipe that nobody reads any more.
class BackgroundWorkers {
 public:
  // `starter` is the job's shell, or a process from which the job has inherited its session and streams.
  // `script` is the job's text, if that is known.
  BackgroundWorkers(const ProcessFacts& starter, const std::string& script);

  // Notes the starter's current output, as after `exec >>log`.
  void follow_starter();
  // Does not block.
  bool has(const ProcessFacts& process) const;
  // Returns the workers that `search` finds and that outlast k_time_to_end. Waits up to `longest` for those
  // that are not asleep, as they may be on their way to nohup(1), setsid(1) or their end.
  std::vector<ProcessFacts> lasting(const std::function<std::vector<ProcessFacts>()>& search,
                                    Duration longest) const;

 private:
  bool writes_to_output(const ProcessFacts& process) const;

  const ProcessFacts starter_;
  const pid_t session_;
  const std::string input_;    // as /proc names it
  const bool counts_any_log_;  // see starts_workers_with_logs()
  std::vector<struct statx> first_output_;
  std::vector<struct statx> output_;
};

}  // namespace klock
