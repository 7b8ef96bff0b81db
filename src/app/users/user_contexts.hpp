// SPDX-License-Identifier: MIT
// Lets a subcommand that looks at jobs see all state directories of the default store that are its business.
#pragma once

#include "app/context.hpp"
#include "jobs/host_store.hpp"

namespace klock {

// A context for each user who has a wanted job; see UserStore for what their stores can do. With any other
// store, there is only the caller's context.
class UserContexts {
 public:
  // `user` selects one user. Blocks for about two seconds at most. `context` must outlive this object.
  UserContexts(const Context& context, const JobFilter& is_wanted, std::optional<uid_t> user = {});

  const Context& own() const { return own_ ? *own_ : context_; }
  const std::vector<Context>& others() const { return others_; }  // only root has any
  // Those of the selected users. The caller's comes first.
  std::vector<const Context*> all() const;

 private:
  const Context& context_;
  const bool has_own_;
  std::optional<Context> own_;
  std::vector<Context> others_;
};

// The name of the user whose jobs `context` shows; "" for the caller.
std::string user_of(const Context& context);
// The option that selects this user, with a space after it; "" for the caller.
std::string user_option(std::optional<uid_t> user);

// "the state directory /home/ann/.local/state/klock of ann is gone"
std::string describe_missing(const MissingDirectory& directory);

// See HostStore::check_view_of_users(). Any other store passes.
Status check_view_of_users(const Context& context);
// Prints the error of `view`, if it has one, as a warning.
void tell_of_hidden_users(const Context& context, const std::string& subject, const Status& view);

// Warns of the directories that the requests so far have left out, and returns them. A directory that is gone
// may be so for good, or only in a sandbox. So it is named only `with_gone`, to those who look after the
// jobs.
std::vector<MissingDirectory> tell_of_missing(const Context& context, const std::string& subject,
                                              bool with_gone);

}  // namespace klock
