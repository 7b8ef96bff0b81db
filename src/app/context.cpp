// SPDX-License-Identifier: MIT
#include "app/context.hpp"

#include "app/settings/sandbox_doubt.hpp"
#include "app/settings/sudo_doubt.hpp"
#include "config/setting_table.hpp"
#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "journal/recording_store.hpp"
#include "store/ignored_pauses.hpp"
#include "store/open.hpp"
#include "store/unlocked_store.hpp"
#include "supervise/signals.hpp"
#include "util/exit_status.hpp"
#include "util/text/shell_word.hpp"

#include <unistd.h>

#include <atomic>
#include <memory>
#include <utility>

namespace klock {

namespace {

// Prints only the first logging error: if one event cannot be written, the others fail in the same way.
void tell_once(const Messenger& say, const std::string& text) {
  static std::atomic<bool> told{false};
  if (!told.exchange(true)) say.tell(text);
}

// A full disk costs both the details of a hold and its result, and one message says enough.
void tell_once_of_full_disk(const Messenger& say, const std::string& name, const std::string& what,
                            const std::string& store) {
  static std::atomic<bool> told{false};
  if (!told.exchange(true)) say.tell(about(name, what, store, "free some disk space there"));
}

// Opens the store, and wraps it so that its events are logged. To keep start-up fast, a store that logs
// events itself is wrapped only if there is an audit file.
std::unique_ptr<LockStore> open_recorded_store(const StoreUrl& url, const Settings& settings,
                                               const Messenger& say, bool warns = true) {
  auto store = open_store(url, settings.prefix.value);
  if (const auto gap = warns && say.verbose() ? exclusion_gap(url) : std::nullopt)
    say.explain(about({}, gap->what, store->describe(), gap->remedy.text));
  const std::string& file = settings.audit_file.value;
  if (store->capabilities().logs_events && file.empty()) return store;
  store->facets().jobs->on_lost_result(
      [say, where = store->describe()](const std::string& job, const Error& error) {
        tell_once_of_full_disk(say, flock_path(job).value_or(job),
                               "the run's result is not recorded: " + error.what, where);
      });
  return record_events(std::move(store),
                       {file, [say](const Error& error) { tell_once(say, about({}, error, {})); },
                        [say](const Error& error) { say.explain(about({}, error, {})); }});
}

// The options of an outer hold count too. Of these, an empty value only undoes a setting of this process.
RawValues store_options_of(const RawValues& flags, const Settings& settings) {
  RawValues options;
  for (const auto& [name, flag] : flags) {
    if (!finds_locks(name)) continue;
    if (flag.value.empty() && name != "prefix") continue;
    options[name].value = name == "url"      ? settings.plain_url
                          : name == "config" ? absolute_path(flag.value)
                                             : flag.value;
  }
  return options;
}

// Leaves only the doubts that are refusals, and makes warnings of the others.
void keep_refusals(const RawValues& flags, Settings& settings) {
  if (flags.contains(k_inherits_store)) settings.doubts.clear();
  const Refusal least = settings.url_text.origin == Origin::flag ? Refusal::always : Refusal::unless_stated;
  std::erase_if(settings.doubts, [&](const StoreDoubt& doubt) {
    if (doubt.refusal < least) settings.warnings.push_back("warning: " + doubt.what + "; " + doubt.hint);
    return doubt.refusal < least;
  });
}

std::string option_words(const RawValues& options) {
  std::string words;
  for (const auto& [name, option] : options) words += " --" + name + " " + shell_word(option.value);
  return words;
}

}  // namespace

void Context::tell(const std::string& name, const std::string& what, const std::string& hint) const {
  say.tell(about(name, what, store->describe(), hint));
}

void Context::explain(const std::string& name, const std::string& what, const std::string& hint) const {
  if (say.verbose()) say.explain(about(name, what, store->describe(), hint));
}

int Context::fail(const std::string& name, const Error& error) const {
  return report_failure(say, name, store->describe(), {error.kind, error.what, completed_hint(error.hint)});
}

std::string Context::command(const std::string& subcommand, const std::string& arguments) const {
  return "klock " + subcommand + option_words(store_options) + (arguments.empty() ? "" : " " + arguments);
}

std::string Context::url_to_paste() const {
  return store->facets().host != nullptr ? "local:" : store->url();
}

std::string Context::completed_hint(Hint hint) const {
  if (hint.options_at) hint.text.insert(*hint.options_at, option_words(store_options));
  return std::move(hint.text);
}

std::string lock_arguments(const std::string& name, const std::optional<std::string>& key,
                           const std::string& options) {
  const std::string before = key ? "--key " + shell_word(*key) + " " : "";
  if (name.starts_with('-'))
    return before + (options.empty() ? "" : options + " ") + "-- " + shell_word(name);
  return before + shell_word(name) + (options.empty() ? "" : " " + options);
}

Result<Context> open_context(const RawValues& flags, std::string_view subcommand, bool has_key) {
  KLOCK_TRY(settings, load_settings(flags, subcommand));
  // Another program that has held the key meanwhile leaves no trace.
  if (has_key && !settings.on_gone.given()) settings.on_gone.value = OnGone::lost;
  Context context;
  context.say = Messenger(settings.verbosity.value);
  if (context.say.verbose())
    for (const std::string& line : describe_settings(settings, subcommand)) context.say.explain(line);
  if (auto doubt = doubt_of_sudo(flags, settings, has_key)) settings.doubts.push_back(*std::move(doubt));
  // With klock flock the file excludes, wherever the store is.
  if (auto doubt = subcommand == "flock" ? std::nullopt : doubt_of_sandbox(settings))
    settings.doubts.push_back(*std::move(doubt));
  keep_refusals(flags, settings);
  if (!settings.doubts.empty() && subcommand != "doctor")
    return failure(ErrorKind::config, settings.doubts.front().what, settings.doubts.front().hint);
  for (const std::string& warning : settings.warnings) context.say.tell(about({}, warning, {}, {}));
  context.store = open_recorded_store(settings.url, settings, context.say);
  context.store_options = store_options_of(flags, settings);
  context.settings = std::move(settings);
  return context;
}

Context reopen_context(const Context& context) {
  return {context.settings, context.say,
          open_recorded_store(context.settings.url, context.settings, context.say, false),
          context.store_options};
}

std::unique_ptr<LockStore> open_host_store(const Context& context) {
  auto store = open_recorded_store(LocalUrl{}, context.settings, context.say);
  if (context.ignored_pauses.empty()) return store;
  return ignore_present_pauses(std::move(store), context.ignored_pauses);
}

Context host_context(const Context& context) {
  Context host{context.settings, context.say,
               open_recorded_store(LocalUrl{}, context.settings, context.say, false), context.store_options};
  host.settings.url = LocalUrl{};
  host.store_options["url"].value = "local:";
  return host;
}

std::unique_ptr<LockStore> open_fallback_store(const Context& context, Fallback fallback) {
  return fallback == Fallback::local ? open_host_store(context) : open_unlocked_store();
}

int report_failure(const Messenger& say, const std::string& name, const std::string& store,
                   const Error& error) {
  const std::string text = about(name, error, store);
  if (error.kind == ErrorKind::usage || exit_status(error.kind) == k_exit_config)
    say.usage(text);
  else
    say.tell(text);
  return exit_status(error.kind);
}

int report_failure(const RawValues& flags, const std::string& name, const Error& error) {
  return report_failure(Messenger(asks_for_quiet(flags) ? -1 : 0), name, {}, error);
}

void tell_unwritten(const Context& context, const std::string& name, const std::string& why) {
  if (!why.empty())
    tell_once_of_full_disk(context.say, name,
                           "the lock is held, but its details could not be written: " + why,
                           context.store->describe());
}

void tell_flaws(const Context& context, const std::string& name, const Lease& lease) {
  tell_unwritten(context, name, lease.unwritten);
  if (lease.gap) context.tell(name, lease.gap->what, context.completed_hint(lease.gap->hint));
  if (lease.fence_restarted)
    context.tell(name, "the stored fence was too large; fences continue from " + std::to_string(lease.fence),
                 "reset every resource that has seen a higher fence");
}

void tell_nothing_found(const Context& context, const std::string& name, const std::string& what) {
  if (context.say.verbose() || isatty(STDOUT_FILENO) == 1) context.tell(name, what);
}

Result<std::string> setup_sql(const Context& context) {
  return setup_sql(context.settings.url);
}

Result<int> stop_signal(const Settings& settings) {
  const Setting<std::string>& signal = settings.signal;
  if (const auto number = parse_signal(signal.value)) return *number;
  return failure(signal.origin == Origin::flag ? ErrorKind::usage : ErrorKind::config,
                 signal.where + ": no such signal: " + signal.value, "use a name such as TERM or a number");
}

std::string who_am_i() {
  const ProcessInfo self = describe_administrator({});
  return self.user + "@" + self.host;
}

void allow_stale_reads(const Context& context, const std::string& subject) {
  const auto told = std::make_shared<bool>(false);  // each connection gets a copy of the function
  context.store->allow_stale_reads(
      [=, say = context.say, store = context.store->describe()](const Error& stale_read) {
        if (!std::exchange(*told, true)) say.tell(about(subject, stale_read, store));
      });
}

}  // namespace klock
