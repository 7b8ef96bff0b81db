// SPDX-License-Identifier: MIT
// How an exchange with a server has failed, and what the caller can do next.
#pragma once

#include "util/result.hpp"

#include <string>

namespace klock {

// Why an exchange has failed. The caller chooses its next step by the cause, and reports Fault::error if it
// gives up.
enum class Cause {
  interrupted,   // the caller's interrupt was raised
  timeout,       // no answer by the deadline
  no_contact,    // the host was not found, or the connection could not be opened
  closed,        // an existing connection ended
  later,         // retry after a pause: the server says LOADING or BUSY, or no master is reachable yet
  no_script,     // the server does not know the script's hash: send its text
  no_scripting,  // this user may not run scripts, or the server has none
  // Setting up the connection (AUTH, SELECT, the check of the server's kind) has failed. The request was sent
  // along, so it may have run all the same.
  login,
  // Like `login`, but the password has been renewed since, so a new connection is worth a try at once.
  old_password,
  no_permission,    // the ACL forbids this command, key or channel
  unknown_command,  // the server does not know the command that was sent; a retry does not help
  tls,              // TLS failed: certificates or protocol
  not_master,       // the server is a replica, or its Cluster is down for it: look for the master again
  moved,            // another server of the Cluster has the slot (Fault::server)
  ask,              // the slot is being moved: send only this request to Fault::server
  split,            // the slot is being moved, and its keys are on two servers
  final             // any other failure; an immediate retry does not help
};

struct Fault {
  Cause cause;
  Error error;
  std::string server = {};  // "host:port" for moved and ask; an empty host means the same host
};

template <class T>
using Io = Expected<T, Fault>;

inline Unexpected<Fault> fault(Cause cause, ErrorKind kind, std::string what, Hint hint = {}) {
  return Unexpected<Fault>(Fault{cause, Error{kind, std::move(what), std::move(hint)}});
}

Unexpected<Fault> interrupted_fault();
Unexpected<Fault> timeout_fault();
Unexpected<Fault> closed_fault();

// Drops the cause of a fault, for a caller that only reports the error. An interruption is no server's fault,
// so its error loses the name of a server that a route may have put in front.
template <class T>
Result<T> plain(Io<T> done) {
  if (!done && done.error().cause == Cause::interrupted) done = interrupted_fault();
  if (!done) return Unexpected(std::move(done).error().error);
  if constexpr (std::is_void_v<T>)
    return {};
  else
    return *std::move(done);
}

}  // namespace klock
