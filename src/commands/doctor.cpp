// SPDX-License-Identifier: MIT
// `klock doctor`: checks whether locks are safe with this store, these settings and this system.
#include "app/context.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/marks/disk_flush.hpp"
#include "app/moves/move_check.hpp"
#include "commands/commands.hpp"
#include "config/exposed_passwords.hpp"
#include "config/values/duration.hpp"
#include "holder/hold_label.hpp"
#include "lease/lease_times.hpp"
#include "output/display_width.hpp"
#include "output/findings.hpp"
#include "output/stdout.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/shell_word.hpp"
#include "util/threads/parked_thread.hpp"

#include <algorithm>
#include <cstring>

namespace klock {
namespace {

int status_of(const std::vector<Finding>& findings) {
  switch (worst_of(findings)) {
    case Severity::danger:
      return k_exit_danger;
    case Severity::warning:
      return k_exit_warning;
    case Severity::ok:
    case Severity::unknown:
      return k_exit_ok;
  }
  return k_exit_internal;
}

// Returns the advice to set a ttl that survives `outage`. It says where to write the setting, because a
// setting that a stronger source overrides would change nothing.
std::string ttl_remedy(const Settings& settings, Duration outage) {
  const Duration kill_after = wanted_kill_after(settings);
  // check_kill_after() demands a ttl of at least three times kill-after.
  const Duration ttl = std::max(ttl_to_survive(outage, kill_after), 3 * kill_after);
  const std::string write = "write ttl = \"" + format_duration(ttl) + "\" into ";
  if (settings.ttl.from_file()) return write + settings.ttl.where;
  return write + "klock.toml" + (settings.ttl.given() ? ", and leave out " + settings.ttl.where : "");
}

// Adds a finding with the longest outage that a job survives, and warns if a failover takes longer.
void judge_outages(const Settings& settings, std::vector<Finding>& findings) {
  const Duration kill_after = kill_after_within_lease(settings);
  const Duration survived = survived_outage(settings);
  for (Finding& finding : findings) {
    if (!finding.failover || *finding.failover <= survived) continue;
    finding.severity = Severity::warning;
    finding.what +=
        ", but a job survives only " + format_duration(survived) + ": a failover stops running jobs";
    finding.remedy = ttl_remedy(settings, *finding.failover);
  }
  findings.push_back({Severity::ok, "outage",
                      "a running job survives " + format_duration(survived) + " without the store (ttl " +
                          format_duration(settings.ttl.value) + ", kill-after " +
                          format_duration(kill_after) + ")"});
}

void add_password_warnings(const RawValues& flags, std::vector<Finding>& findings) {
  const auto warn = [&](const std::string& path, const char* other_remedy) {
    const std::string file = shell_word(path);
    findings.push_back({Severity::warning, "password", "others can read the password in " + path,
                        "if only its owner runs klock: chmod 600 " + file +
                            "; else, with a group of all who do: chgrp GROUP " + file + " && chmod 640 " +
                            file + other_remedy});
  };
  const ExposedPasswords exposed = exposed_passwords(flags);
  for (const std::string& path : exposed.config_files) warn(path, "; or use the key password-file");
  for (const std::string& path : exposed.password_files) warn(path, "");
}

// Adds findings for what a container or an old kernel may deny klock, whichever store is used.
void add_system_findings(const Context& context, std::vector<Finding>& findings) {
  const auto lacks = [&](Severity severity, const std::string& what, const char* remedy) {
    findings.push_back({severity, "kernel", what, remedy});
  };
  if (const auto token = random_hex128(); !token)
    lacks(Severity::danger, token.error().what + ": no lock can be taken", "allow getrandom(2)");
  if (const int code = context.store->capabilities().leases ? ParkedThread().reserve() : 0; code != 0)
    lacks(Severity::danger,
          std::string("cannot start a thread: ") + std::strerror(code) + ": no lease can be renewed",
          k_thread_hint);
  if (!label_hold("doctor"))
    lacks(Severity::warning, "no memfd_create(2): klock acquire cannot start a keeper", "allow it");
  if (context.settings.sync.value && !check_flush_allowed())
    lacks(Severity::warning, "no syncfs(2): --once and klock each cannot flush the disks, and do not start",
          "allow it, or write sync = false into klock.toml");
  if (!is_our_proc())
    findings.push_back({Severity::warning, "processes",
                        "/proc does not show them: a stop misses what a command runs in other process groups",
                        "mount /proc for this PID namespace"});
}

}  // namespace

int doctor(const DoctorRequest& request) {
  const auto context = open_context(request.flags, "doctor");
  if (!context) return report_failure(request.flags, "doctor", context.error());
  const Settings& settings = context->settings;
  // Whoever has silenced these warnings for cron still wants to hear of them here.
  if (settings.verbosity.value < 0)
    for (const std::string& warning : settings.warnings) Messenger(0).tell(about({}, warning, {}, {}));
  if (request.sql) {
    const Status written = setup_sql(*context).and_then(write_stdout);
    return written ? k_exit_ok : report_failure(context->say, "doctor", {}, written.error());
  }
  auto findings = context->store->diagnostics().examine(settings.ttl.value, context->deadline(), {});
  if (!findings) {
    const int status = context->fail("doctor", findings.error());
    // A doubt may well be the cause of the error.
    if (settings.doubts.empty()) return status;
    findings = std::vector<Finding>();
  }
  if (context->store->capabilities().host_only)
    findings->insert(findings->begin(),
                     {Severity::ok, "store", context->url_to_paste() + ", this host only"});
  if (context->store->capabilities().leases) judge_outages(settings, *findings);
  if (auto move = context->store->capabilities().host_only ? std::nullopt : examine_move(*context))
    findings->push_back(*std::move(move));
  for (const StoreDoubt& doubt : settings.doubts)
    findings->push_back({Severity::danger, "settings", doubt.what + "; klock refuses to run", doubt.hint});
  add_password_warnings(request.flags, *findings);
  add_system_findings(*context, *findings);
  for (Finding& finding : *findings) finding.remedy = context->completed_hint(finding.remedy);
  const std::string text =
      request.json ? findings_json(*findings) : findings_text(*findings, width_if_terminal(STDOUT_FILENO));
  if (const auto written = write_stdout(text); !written)
    return report_failure(context->say, "doctor", {}, written.error());
  return status_of(*findings);
}

}  // namespace klock
