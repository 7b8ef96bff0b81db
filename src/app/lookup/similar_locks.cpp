// SPDX-License-Identifier: MIT
#include "app/lookup/similar_locks.hpp"

#include "app/slip_warnings.hpp"
#include "config/values/item_list.hpp"
#include "flock/deployment_link.hpp"
#include "flock/file_name.hpp"
#include "flock/own_lock.hpp"
#include "output/message.hpp"
#include "store/open.hpp"
#include "util/environment.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// A store that is slow or away must not delay the run for the sake of a warning.
constexpr Duration k_time_for_warning = std::chrono::milliseconds(250);

// Whether a process other than our callers has a flock(2) lock on the file.
bool is_locked_by_stranger(const std::string& path) {
  // Reading the kernel's list takes milliseconds, which a script that locks its own name should not pay.
  if (access(path.c_str(), X_OK) == 0) return false;
  const std::vector<FileLock> locks = locks_on(file_identity(path)).value_or(std::vector<FileLock>());
  return !locks.empty() && std::ranges::none_of(locks_of_callers(), [&](const FileLock& ours) {
    return ours.is_on_file_of(locks.front());
  });
}

bool is_known_to_be_held(const LockName& lock, LockStore& store) {
  const auto state = store.inspect(lock, BootClock::now() + k_time_for_warning, {});
  return state && !state->holders.empty();
}

bool is_known_to_be_held(const std::string& name, const Context& context) {
  return is_known_to_be_held(LockName{name, context.settings.prefix.value + name}, *context.store);
}

// The names that begin with `start` and that a job in the log has taken, oldest first.
std::vector<std::string> names_of_jobs(const std::string& start, const Context& context) {
  const auto log =
      context.store->history().events({.name_start = start}, BootClock::now() + k_time_for_warning, {});
  std::vector<std::string> names;
  if (!log) return names;
  for (const Event& event : log->events)
    if (event.kind == EventKind::acquired && event.who.program != k_maintenance_program &&
        event.lock.name.starts_with(start))
      names.push_back(event.lock.name);
  return names;
}

bool was_taken_by_job(const std::string& name, const Context& context) {
  return std::ranges::count(names_of_jobs(name, context), name) > 0;
}

// Returns a lock NAME:ITEM from the log, if no job in the log has used NAME itself; otherwise "".
std::string item_used_instead_of(const std::string& name, const Context& context) {
  const std::vector<std::string> items = names_of_jobs(name + ':', context);
  if (items.empty()) return {};
  const std::vector<std::string> all = names_of_jobs(name, context);
  return !all.empty() && std::ranges::count(all, name) == 0 ? items.back() : "";
}

void warn_of_lock_file(const std::string& name, bool is_maintenance, const Context& context) {
  const auto named = flock_path(name);
  if (!named && !name.starts_with('/') && !(is_maintenance && name.ends_with(".lock"))) return;
  const bool is_file = access(name.c_str(), F_OK) == 0;
  const std::string files = flock_name(real_path(named.value_or(name)));
  const bool is_host_only = context.store->capabilities().host_only;
  if (files == name && !is_host_only) return;
  const bool means_file = named || (is_maintenance && (is_file || was_taken_by_job(files, context))) ||
                          is_known_to_be_held(files, context);
  if (means_file && is_host_only)
    context.say.tell(about(
        name,
        "warning: this does not keep 'klock flock' out, as only the file's own lock counts in this store",
        context.store->describe(), "to lock the file, use klock flock, as in: klock flock FILE sleep 2h"));
  else if (means_file)
    context.say.tell(about(name, "warning: this is not the lock that 'klock flock' takes for the file", {},
                           "the name of that lock is " + files));
  else if (is_file && is_locked_by_stranger(name) && !is_known_to_be_held(name, context))
    context.say.tell(
        about(name, "warning: this is only a name, and does not exclude the process that has locked the file",
              {}, "to lock the file, use klock flock"));
}

// The locks that a name such as `a,b`, `gpu:0,1` or `gpu:0-3` may stand for.
std::vector<std::string> names_in_list(const std::string& name) {
  std::vector<std::string> names = split_at(name, ',');
  if (const std::size_t colon = name.rfind(':'); colon != name.npos)
    for (const std::string& item : parse_items(name.substr(colon + 1)).value_or(std::vector<std::string>()))
      names.push_back(name.substr(0, colon + 1) + item);
  std::erase(names, name);
  return names;
}

// One of those locks that is held now, or "".
std::string held_name_in_list(const std::string& name, const Context& context) {
  const Instant deadline = BootClock::now() + k_time_for_warning;
  for (std::string& item : is_list_or_range(name) ? names_in_list(name) : std::vector<std::string>())
    if (BootClock::now() < deadline && is_known_to_be_held(item, context)) return std::move(item);
  return {};
}

// Whether another host has taken the lock of a file in /var/lock or /var/run under its usual real path in
// /run.
bool is_used_below_run(const std::string& path, const Context& context) {
  if (!path.starts_with("/var/lock/") && !path.starts_with("/var/run/")) return false;
  const std::string usual = flock_name((path.starts_with("/var/run/") ? "" : "/run") + path.substr(4));
  return is_known_to_be_held(usual, context) || was_taken_by_job(usual, context);
}

// Whether a host on which `typed` is the real path has that path's lock now. The links /var/lock and /var/run
// are too common to cost each line a request, so there the host without the link warns.
bool is_held_as_typed(const std::string& path, const std::string& typed, const Context& context) {
  return typed != path && typed.find("/../") == typed.npos && !typed.starts_with("/var/lock/") &&
         !typed.starts_with("/var/run/") && is_known_to_be_held(flock_name(typed), context);
}

// An empty prefix is valid, but `--prefix "$UNSET"` gives the same words. A nested line may take both locks
// on purpose.
void warn_of_empty_prefix(const LockRequest& request, const Context& context) {
  if (context.settings.prefix.origin != Origin::flag || !context.settings.prefix.value.empty() ||
      variable_text("KLOCK_NAME") == request.name)
    return;
  RawValues flags = request.flags;
  flags.erase("prefix");
  const auto usual = load_settings(flags);
  if (!usual || usual->prefix.value.empty()) return;
  const LockName lock{request.name, usual->prefix.value + request.name};
  if (is_known_to_be_held(lock, *open_store(usual->url, usual->prefix.value)))
    context.say.tell(
        about(request.name,
              "warning: --prefix is empty, so this is not the lock '" + lock.key + "', which is in use",
              context.store->describe(), "is a variable empty? For a key without a prefix, use --key"));
}

void warn_of_uncovered_lock(const std::string& name, const std::string& other, const Context& context) {
  context.say.tell(about(name, "warning: this lock does not cover '" + other + "', which is in use", {},
                         "name each lock on its own"));
}

}  // namespace

void warn_of_prefixed_name(const std::string& name, const Context& context) {
  const auto plain = plain_name(context.settings.prefix.value, name);
  if (plain && *plain != name && is_known_to_be_held(*plain, context))
    context.say.tell(about(name, "warning: this is taken as a name, but it is the key of a lock in use",
                           context.store->describe(), "leave out the prefix"));
}

void warn_of_similar_lock(const std::string& name, bool is_maintenance, const Context& context) {
  warn_of_prefixed_name(name, context);
  warn_of_lock_file(name, is_maintenance, context);
  // A line of cron always has the same spelling, and should not cause mail.
  if ((name.starts_with("./") || name.starts_with("../")) && isatty(STDERR_FILENO) != 0)
    context.say.tell(about(name, "warning: this is only a name, so another path to the file is another lock",
                           {}, "choose a fixed name, or use klock flock"));
}

void warn_of_other_lock_meant(const LockRequest& request, bool is_maintenance, const Context& context) {
  if (request.items.empty() && !flock_path(request.name))
    warn_of_missing_part(request.key.value_or(request.name), request.name, context);
  // For maintenance, warn_of_several_names() needs no such proof.
  if (const std::string item = request.key || is_maintenance ? "" : held_name_in_list(request.name, context);
      !item.empty())
    context.say.tell(about(request.name,
                           "warning: this is one name, and does not cover '" + item + "', which is in use",
                           {}, "use --one-of for any one of several locks, or run --also for all"));
  if (!request.key) {
    warn_of_empty_prefix(request, context);
    return warn_of_similar_lock(request.name, is_maintenance, context);
  }
  const Capabilities& store = context.store->capabilities();
  if (store.host_only && request.key->starts_with('/'))
    warn_of_lock_file(*request.key, is_maintenance, context);
  else if (!context.settings.url_text.given() && request.key->find(':') != std::string::npos)
    context.say.tell(
        about(request.name,
              "warning: --key looks like a key in Redis, but no URL is set, so the store is this host",
              context.store->describe(), "set a URL, or url = \"local:\""));
  if (store.has_advisory_locks && to_number<std::int64_t>(*request.key))
    context.say.tell(about(request.name, "warning: --key does not exclude the advisory lock of that number",
                           context.store->describe(), "let the other program use klock too"));
}

void warn_of_several_names(const AcquireRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what) {
    context.say.tell(about(request.name, "warning: " + what, {}, "acquire each lock on its own"));
  };
  warn_of_variable_in_name(request.name, context);
  if (request.name.ends_with('*') || is_list_or_range(request.name))
    return warn("this is taken as one name, and not as a pattern, a list or a range");
  // Hundreds of slots may be taken in a row, and each would read a longer log.
  if (request.mode == Mode::slots) return;
  if (const std::string item = item_used_instead_of(request.name, context); !item.empty())
    warn("this lock does not cover '" + item + "'");
}

void warn_of_slips_in_free_name(const std::string& name, const Context& context) {
  warn_of_variable_in_name(name, context);
  warn_of_missing_part(name, name, context);
  if (const std::string item = held_name_in_list(name, context); !item.empty())
    warn_of_uncovered_lock(name, item, context);
}

void warn_of_busy_items(const std::string& name, const Context& context) {
  const auto items = context.store->list(name + ":*", BootClock::now() + k_time_for_warning, {});
  if (items && !items->empty() && !item_used_instead_of(name, context).empty())
    warn_of_uncovered_lock(name, items->front().lock.name, context);
}

void warn_of_other_path_meant(const std::string& path, const Context& context, const std::string& typed) {
  const bool is_host_only = context.store->capabilities().host_only;
  const std::string with_links = is_host_only ? path : path_with_links(path, typed);
  warn_of_slips_in_path(path, context, with_links);
  if (is_host_only) return;
  if (is_used_below_run(path, context))
    context.say.tell(about(path, "warning: on other hosts this path leads into /run, which is another lock",
                           context.store->describe(), "name the file by its path in /run on all hosts"));
  if (is_held_as_typed(path, with_links, context))
    context.say.tell(about(with_links,
                           "warning: this path is locked where it is no link, but here it leads to " + path +
                               ", which is another lock",
                           context.store->describe(),
                           "give the file the same real path on all hosts, or use klock run"));
}

}  // namespace klock
