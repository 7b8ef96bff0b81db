// SPDX-License-Identifier: MIT
#include "holder/identity.hpp"

#include "holder/hold_label.hpp"
#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/fd.hpp"
#include "util/small_file.hpp"
#include "util/text/unicode.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>

namespace klock {
namespace {

constexpr std::size_t k_longest_message = 1000;

std::string host_name() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

std::string origin() {
  std::array<char, 64> space{};
  const ssize_t length = readlink("/proc/self/ns/pid", space.data(), space.size());
  const std::string& boot = boot_id();
  if (length <= 0 || boot.size() < 8) return {};
  return boot.substr(0, 8) + "/" + std::string(space.data(), static_cast<std::size_t>(length));
}

// Whether `pid` is the guard of the hold, which is still stopping the work.
bool is_guard_of(pid_t pid, std::string_view token_id) {
  if (read_small_file(in_proc(pid, "comm"), 64) != std::string(k_guard_name) + "\n") return false;
  if (has_hold_label(pid, id_for_guard(token_id))) return true;
  // The guard of a dead keeper polls, and so needs a moment to notice that the work has ended.
  return !await_end_of_label(pid, id_for_keeper_guard(token_id), BootClock::now() + std::chrono::seconds(1));
}

}  // namespace

std::string user_name(uid_t uid) {
  if (uid == 0) return "root";
  if (std::string name = account_of(uid).name; !name.empty()) return name;
  const char* login = uid == geteuid() ? std::getenv("LOGNAME") : nullptr;
  return login != nullptr && *login != '\0' ? login : "uid " + std::to_string(uid);
}

ProcessInfo describe_self(std::string program, std::string message) {
  message = shortened(message, k_longest_message);
  return ProcessInfo{user_name(geteuid()), host_name(),        getpid(),
                     std::move(program),   std::move(message), origin()};
}

ProcessInfo describe_administrator(std::string message) {
  constexpr std::size_t k_longest_user = 32;
  ProcessInfo who = describe_self("klock", std::move(message));
  if (const std::string caller = variable_text("SUDO_USER");
      geteuid() == 0 && !caller.empty() && caller != who.user)
    who.user += " (sudo by " + shortened(caller, k_longest_user) + ')';
  return who;
}

bool is_from_here(const ProcessInfo& who) {
  return who.pid > 0 && !who.origin.empty() && who.origin == origin();
}

bool has_exited_here(const ProcessInfo& who) {
  if (!is_from_here(who)) return false;
  if (kill(who.pid, 0) != 0 && errno == ESRCH) return true;
  return is_our_proc() && facts_of(who.pid).value_or(ProcessFacts{}).state == 'Z';
}

bool provably_dead(const ProcessInfo& who, std::string_view token_id) {
  if (!has_exited_here(who)) return false;
  const std::vector<pid_t> processes = all_processes();
  // If pid 1 is missing from the list, /proc hides other users' processes (hidepid) or could not be read.
  if (std::find(processes.begin(), processes.end(), 1) == processes.end()) return false;
  for (const pid_t pid : processes) {
    if (pid == 1) continue;  // init is never a job, and often cannot be inspected
    if (is_guard_of(pid, token_id) || has_hold_label(pid, token_id)) return false;
    const Fd environment(open(in_proc(pid, "environ").c_str(), O_RDONLY | O_CLOEXEC));
    if (!environment && errno != ENOENT && errno != ESRCH) return false;
    if (is_under_hold(read_all(environment.get(), std::size_t{4} << 20), token_id)) return false;
  }
  return true;
}

}  // namespace klock
