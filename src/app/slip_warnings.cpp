// SPDX-License-Identifier: MIT
#include "app/slip_warnings.hpp"

#include "app/command_warnings.hpp"
#include "app/once_warnings.hpp"
#include "config/values/item_list.hpp"
#include "config/values/option.hpp"
#include "config/values/stray_character.hpp"
#include "flock/deployment_link.hpp"
#include "output/message.hpp"
#include "util/files/base_name.hpp"

#include <fnmatch.h>

#include <cctype>

namespace klock {
namespace {

constexpr std::size_t k_longest_listed_key = 1000;

// A script may take any text for a name, such as that of a file. So `acquire` without --for warns only of
// these forms of variables.
bool has_braced_variable(const std::string& name) {
  return name.find("${") != std::string::npos || name.find("{{") != std::string::npos;
}

// `docker --env-file` and jq leave the quotes on a value, which is mostly one part of a name such as
// `order:$ID`.
bool has_part_in_quotes(std::string_view name) {
  constexpr std::string_view k_separators = ":-_/.";
  const std::size_t open = name.find_first_of("\"'");
  const std::size_t close = open == name.npos ? open : name.find(name[open], open + 1);
  // The position before the start wraps round, and so counts as an end too.
  const auto is_border = [&](std::size_t at) {
    return at >= name.size() || k_separators.find(name[at]) != name.npos;
  };
  return is_in_quotes(name) || (close != name.npos && is_border(open - 1) && is_border(close + 1));
}

// Unlike `cn=ann,dc=org` or the name of a file, `db,files` is surely a list.
bool is_list_of_words(const std::string& name) {
  return fnmatch("?*,?*", name.c_str(), 0) == 0 && fnmatch("*[!A-Za-z0-9_,-]*", name.c_str(), 0) != 0;
}

// Whether `name` is like "backup-$HOST" with an empty variable, or with a program's word for a missing value.
bool lacks_last_part(const std::string& name) {
  const std::size_t at = name.find_last_of("-:_");
  return at != name.npos && at > 1 && std::isalnum(static_cast<unsigned char>(name[at - 1])) != 0 &&
         (at + 1 == name.size() || is_word_for_nothing(name.substr(at + 1)));
}

void warn_of_pattern_or_list(const RunRequest& request, const Context& context) {
  const bool is_pattern = request.name.ends_with(":*");
  if (is_pattern || (!request.key && is_list_of_words(request.name)))
    context.say.tell(about(
        request.name,
        std::string("warning: this is taken as one name, and not as a ") + (is_pattern ? "pattern" : "list"),
        {}, "add each further lock with --also"));
}

}  // namespace

bool is_list_or_range(const std::string& name) {
  return name.find(',') != name.npos || fnmatch("*:[0-9]-[0-9]*", name.c_str(), 0) == 0;
}

void warn_of_missing_part(const std::string& text, const std::string& name, const Context& context) {
  if (lacks_last_part(text) || text.starts_with(':') ||
      fnmatch("*[[:alnum:]][-_][.:][[:alnum:]]*", text.c_str(), 0) == 0)
    context.say.tell(about(
        name,
        "warning: '" + text + "' seems to lack a part, so the lock may differ from that of other starts", {},
        "is a variable empty?"));
}

void warn_of_variable_in_name(const std::string& name, const Context& context) {
  if (!has_braced_variable(name) && has_unexpanded_variable(name))
    context.say.tell(about(name, "warning: the name '" + name + "' contains a variable that was not expanded",
                           {}, "it is taken as it stands"));
}

void warn_of_slips_in_name(const std::string& name, const std::optional<std::string>& key,
                           const Context& context) {
  const auto warn = [&](const std::string& what, const char* hint) {
    Messenger(context.settings.verbosity.value).tell(about(name, "warning: " + what, {}, hint));
  };
  if (has_part_in_quotes(key.value_or(name)))
    warn("the quotes are part of the lock's name, so it differs from the lock without them",
         "remove them on all hosts at once");
  else if (const std::string stray = key ? stray_character(*key) : ""; !stray.empty())
    warn("the value of --key " + stray + ", which is part of it", "remove it on all hosts at once");
  if (key && key->size() > k_longest_listed_key && context.store->capabilities().host_only)
    warn("this store may not list a key of more than 1,000 bytes", "give --key to status and wait too");
  // A dash at the start is that of an option, and a name with spaces is a text.
  if (!key && has_typographic_dash(name) && !begins_with_typographic_dash(name) &&
      name.find(' ') == name.npos)
    warn("the name has a typographic dash, so its lock differs from that with a hyphen",
         "retype it on all hosts at once");
  if (has_braced_variable(name))
    warn("the name contains a variable that was not expanded", "it is taken as it stands");
}

void warn_of_slips_in_path(const std::string& path, const Context& context, const std::string& with_links) {
  const std::string accident = path.find(" #") != path.npos ? "contains a comment" : stray_character(path);
  if (has_braced_variable(path))
    context.say.tell(about(path, "warning: the path contains a variable that was not expanded", {},
                           "it is taken as it stands"));
  if (context.store->capabilities().host_only) return;
  // Kubernetes keeps the files of a ConfigMap or a Secret in a directory that is named after its creation.
  if (fnmatch("*/..2???_??_??_*", path.c_str(), 0) == 0)
    context.say.tell(about(path, "warning: this real path differs in each pod, and so does the lock", {},
                           "lock a file outside of the volume, or use klock run"));
  if (is_below_deployment_link(path, with_links))
    context.say.tell(about(path, "warning: this real path changes with each deployment, and so does the lock",
                           {}, "lock a file outside of the releases, or use klock run"));
  if (accident.empty()) return;
  context.say.tell(
      about(path, "warning: the path " + accident + ", so its lock differs from that of the plain path", {},
            "remove it on all hosts at once"));
}

void warn_of_slips_in_options(const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  const auto check = [&](const std::string& subject, const std::string& value) {
    if (has_unexpanded_variable(value))
      warn(subject + " '" + value + "' contains a variable that was not expanded",
           "it is taken as it stands");
    else if (has_part_in_quotes(value) && value != request.key)
      warn("the quotes are part of " + subject, "remove them on all hosts at once");
  };
  warn_of_variable_in_name(request.name, context);
  warn_of_pattern_or_list(request, context);
  for (const std::string& name : request.also) warn_of_missing_part(name, request.name, context);
  warn_of_slips_in_commands(request, context);
  if (request.once) check("the key of --once", *request.once);
  if (request.once) warn_of_slips_in_once(*request.once, request, context);
  if (request.key) check("the value of --key", *request.key);
  const Settings& settings = context.settings;
  for (const auto* file : {&settings.outcome_file, &settings.audit_file})
    if (base_name(file->value) == "-")
      warn(file->source() + " writes to a file named '-'", "for the standard output, write /dev/stdout");
    else if (file->value.ends_with('\r'))
      warn(file->source() + " ends with a carriage return", "save the script with Unix line ends");
  for (const std::string& name : request.also) {
    check("the name of --also", name);
    if (is_list_or_range(name) || name.ends_with(":*"))
      warn("--also takes '" + name + "' as one name", "repeat --also for each lock");
  }
  if (!request.items.empty() &&
      (request.name.ends_with(':') || request.items.front().starts_with(request.name + ':')))
    warn("--one-of takes the lock '" + request.name + ':' + request.items.front() + "'",
         "klock itself puts the name and a colon before each item");
  if (const std::string item = item_like_a_range(request.items); !item.empty())
    warn("--one-of takes '" + item + "' as one item", "a range has only numbers, as in 0-3");
}

}  // namespace klock
