// SPDX-License-Identifier: MIT
// Finds the hold that a script means by its tokens, for `klock renew`, `klock check` and `klock release`.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"
#include "holder/hold_environment.hpp"

#include <functional>
#include <memory>
#include <string>

namespace klock {

// The hold that a script's token refers to. It may have ended, or may never have existed: only a request
// through the member `hold` finds that out.
struct ScriptHold {
  const HoldingRequest& request;
  const Context& context;
  LockStore& store;  // the store that the token belongs to
  KnownToken token;
  Claim claim;
  std::unique_ptr<Hold> hold;

  // Prints a message about this lock, which names `store`.
  void tell(const std::string& what, const std::string& hint) const;
  // refuse() prints a message and returns k_exit_no. refuse_quietly() does the same, but prints only with -v.
  int refuse(const std::string& what, const std::string& hint) const;
  int refuse_quietly(const std::string& what) const;
};

using ScriptAction = std::function<Result<int>(const ScriptHold&)>;
// Marks the action as a release. Called before the store is asked, with the token that is tried first; and
// again if another token is chosen.
using Announcement = std::function<void(const LockStore&, const LockName&, const Token&)>;

// Loads the settings of `subcommand`, finds the hold, and returns the exit status of `act`. Reports all
// errors. If the script has several tokens, blocks while it asks the store which of them holds the lock.
int with_script_hold(const HoldingRequest& request, const char* subcommand, const ScriptAction& act,
                     const Announcement& announce = {});

// Returns the text "a stop was requested by ...".
std::string describe_stop(const StopRequest& request);
// Returns the text that explains a NotMine or Gone result to the user.
std::string why_over(const Renewal& renewal);

}  // namespace klock
