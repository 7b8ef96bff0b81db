// SPDX-License-Identifier: MIT
#include "app/users/user_contexts.hpp"

#include "holder/identity.hpp"
#include "util/account.hpp"
#include "util/text/shell_word.hpp"

#include <unistd.h>

namespace klock {

UserContexts::UserContexts(const Context& context, const JobFilter& is_wanted, std::optional<uid_t> user)
    : context_(context), has_own_(user.value_or(geteuid()) == geteuid()) {
  HostStore* const host = context.store->facets().host;
  if (host == nullptr) return;
  for (auto& [uid, store] : host->user_stores(is_wanted, user)) {
    Context& added = uid == geteuid() ? own_.emplace() : others_.emplace_back();
    added = {context.settings, context.say, std::move(store), context.store_options};
    if (uid != geteuid()) added.other_user = uid;
  }
}

std::vector<const Context*> UserContexts::all() const {
  std::vector<const Context*> contexts;
  if (has_own_) contexts.push_back(&own());
  for (const Context& other : others_) contexts.push_back(&other);
  return contexts;
}

std::string user_of(const Context& context) {
  return context.other_user ? user_name(*context.other_user) : "";
}

std::string user_option(std::optional<uid_t> user) {
  if (user.value_or(geteuid()) == geteuid()) return {};
  const std::string name = account_of(*user).name;
  return "--user " + (name.empty() ? std::to_string(*user) : shell_word(name)) + ' ';
}

std::string describe_missing(const MissingDirectory& directory) {
  const bool is_entry = directory.cause == MissingDirectory::Cause::unread_entry;
  return (is_entry ? "the list of state directories " : "the state directory ") + directory.path + " of " +
         user_name(directory.uid) + ' ' + directory.what;
}

Status check_view_of_users(const Context& context) {
  const HostStore* const host = context.store->facets().host;
  return host != nullptr ? host->check_view_of_users() : Status();
}

void tell_of_hidden_users(const Context& context, const std::string& subject, const Status& view) {
  if (!view) context.tell(subject, "warning: " + view.error().what, view.error().hint.text);
}

std::vector<MissingDirectory> tell_of_missing(const Context& context, const std::string& subject,
                                              bool with_gone) {
  HostStore* const host = context.store->facets().host;
  std::vector<MissingDirectory> missing =
      host != nullptr ? host->take_missing() : std::vector<MissingDirectory>();
  for (const MissingDirectory& directory : missing)
    if (const bool is_gone = directory.cause == MissingDirectory::Cause::gone; with_gone || !is_gone)
      context.tell(subject, "warning: " + describe_missing(directory) + ", so it is left out",
                   is_gone ? "if it will not come back, remove its jobs with '" +
                                 context.command("jobs", "--forget") + "'"
                           : "check that directory");
  return missing;
}

}  // namespace klock
