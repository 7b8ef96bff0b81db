// SPDX-License-Identifier: MIT
#include "proc/background_workers.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/script_source.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// Uses only cached attributes, as a dead file server must not hold up a keeper. Leaves out /dev/null.
std::vector<struct statx> output_of(const ProcessFacts& process) {
  std::vector<struct statx> files;
  for (const char* stream : {"fd/1", "fd/2"}) {
    struct statx file {};
    if (statx(AT_FDCWD, process.path(stream).c_str(), AT_STATX_DONT_SYNC, STATX_INO, &file) == 0 &&
        !(S_ISCHR(file.stx_mode) && file.stx_rdev_major == 1 && file.stx_rdev_minor == 3))
      files.push_back(file);
  }
  return files;
}

bool have_common_file(const std::vector<struct statx>& some, const std::vector<struct statx>& others) {
  return std::ranges::find_first_of(some, others, [](const struct statx& one, const struct statx& other) {
           return one.stx_ino == other.stx_ino && one.stx_dev_major == other.stx_dev_major &&
                  one.stx_dev_minor == other.stx_dev_minor;
         }) != some.end();
}

}  // namespace

BackgroundWorkers::BackgroundWorkers(const ProcessFacts& starter, const std::string& script)
    : starter_(starter),
      session_(getsid(starter.pid)),
      input_(link_target(starter.path("fd/0"))),
      counts_any_log_(starts_workers_with_logs(script)),
      first_output_(output_of(starter)) {}

void BackgroundWorkers::follow_starter() {
  if (auto now = output_of(starter_); !now.empty()) output_ = std::move(now);
}

bool BackgroundWorkers::writes_to_output(const ProcessFacts& process) const {
  const std::vector<struct statx> files = output_of(process);
  if (counts_any_log_) return !files.empty();
  return have_common_file(files, first_output_) || have_common_file(files, output_);
}

bool BackgroundWorkers::has(const ProcessFacts& process) const {
  if (is_service(process, starter_, {.is_detached = getsid(process.pid) != session_})) return false;
  // A logger passes on what a service writes.
  const std::string input = link_target(process.path("fd/0"));
  const bool is_filter =
      input.starts_with("pipe:") && input != input_ && !is_background_job(process, starter_);
  // A subshell or timeout(1) may only be waiting for a klock, which sees to its own lock.
  return !is_filter && (writes_to_output(process) || has_lost_its_reader(process)) &&
         std::ranges::none_of(all_descendants(process.pid), is_klock);
}

std::vector<ProcessFacts> BackgroundWorkers::lasting(const std::function<std::vector<ProcessFacts>()>& search,
                                                     Duration longest) const {
  const Instant limit = BootClock::now() + longest;
  const auto is_other = [this](const ProcessFacts& one) { return !has(one); };
  const auto is_asleep = [](const ProcessFacts& one) { return !activity_of(one).empty(); };
  for (;;) {
    std::vector<ProcessFacts> left = lasting_workers(search, is_other, std::min(k_time_to_end, longest));
    if (std::ranges::all_of(left, is_asleep) || BootClock::now() + k_time_to_end > limit) return left;
  }
}

}  // namespace klock
