// SPDX-License-Identifier: MIT
// What every subcommand needs first (settings, messages and the store), and the helpers that report failures
// and warnings to the user.
#pragma once

#include "config/settings.hpp"
#include "holder/hold_environment.hpp"
#include "lease/lock_store.hpp"
#include "output/message.hpp"

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>

namespace klock {

struct Context {
  Settings settings;
  Messenger say{0};
  std::unique_ptr<LockStore> store;
  RawValues store_options = {};          // the options of the command line that lead to `store`; no secrets
  std::optional<uid_t> other_user = {};  // whose jobs `store` shows, if not the caller's; see app/users
  std::vector<LockName> ignored_pauses = {};  // the locks of --ignore-pause; see app/locking/ignore_pause.hpp

  // These print "NAME: what (store); hint" through `say`; explain() does so only with -v.
  void tell(const std::string& name, const std::string& what, const std::string& hint = {}) const;
  void explain(const std::string& name, const std::string& what, const std::string& hint = {}) const;
  // Like report_failure(), for an error that concerns the store.
  int fail(const std::string& name, const Error& error) const;

  // Every command that a message offers must come from here, so that a pasted line reaches this store.
  // Returns "klock SUBCOMMAND", `store_options` and `arguments`, which are quoted for a shell already.
  std::string command(const std::string& subcommand, const std::string& arguments = {}) const;
  // The text of `hint`, with `store_options` in the command that it offers.
  std::string completed_hint(Hint hint) const;

  // LockStore::url(), but for the default store "local:", which means the same store to --url.
  std::string url_to_paste() const;

  // For one request to the store that is sent now.
  Instant deadline() const { return BootClock::now() + settings.store_timeout.value; }
};

// The arguments for Context::command() that name a lock. `options` are further options, quoted already.
std::string lock_arguments(const std::string& name, const std::optional<std::string>& key = {},
                           const std::string& options = {});

// Resolves the settings, prints their warnings, lists them for -v, and makes the store object, which does not
// connect yet. Errors: those of load_settings(); config for a StoreDoubt, which only "doctor" finds in
// Settings::doubts. `has_key`: the line takes a lock by --key.
Result<Context> open_context(const RawValues& flags, std::string_view subcommand, bool has_key = false);

// A copy of `context` with a store object of its own, for a forked process. It repeats no warning.
Context reopen_context(const Context& context);

// Opens the local store, with the same event logging and --ignore-pause as the store of `context`.
std::unique_ptr<LockStore> open_host_store(const Context& context);

// A copy of `context` for the default store, as with --url local:.
Context host_context(const Context& context);

// Opens the store that replaces the unreachable store of `context`. Precondition: `fallback` is `local` or
// `unlocked`.
std::unique_ptr<LockStore> open_fallback_store(const Context& context, Fallback fallback);

// The SQL with which an administrator prepares the store's database. Errors: usage if there is none, config.
Result<std::string> setup_sql(const Context& context);

// Prints `error` and returns its exit status. Usage and configuration errors are printed even under -q.
int report_failure(const Messenger& say, const std::string& name, const std::string& store,
                   const Error& error);

// Prints `error` and returns its exit status, for use before the settings are loaded: -q is taken from
// `flags`.
int report_failure(const RawValues& flags, const std::string& name, const Error& error);

// For an empty result: prints the message `what` and names the store, because an empty answer may only mean
// that the wrong store was asked. Prints only if standard output is a terminal, or with -v.
void tell_nothing_found(const Context& context, const std::string& name, const std::string& what);

// Returns the signal number of --signal. Errors: usage if a bad value came from an option, else config.
Result<int> stop_signal(const Settings& settings);

// Returns user@host of this process, which names the sender of a stop request.
std::string who_am_i();

// Warns that the details of a hold could not be stored (Lease::unwritten). Does nothing if `why` is empty, or
// if this process has warned of a full disk before.
void tell_unwritten(const Context& context, const std::string& name, const std::string& why);

// Warns of every flaw of a lease that is still usable: unwritten details, a gap in the exclusion, and a
// restarted fence.
void tell_flaws(const Context& context, const std::string& name, const Lease& lease);

// For subcommands that only display the store's content: allows reading from a server that may be out of
// date, such as a replica, and warns the user of that once. The warning begins with `subject`.
void allow_stale_reads(const Context& context, const std::string& subject);

}  // namespace klock
