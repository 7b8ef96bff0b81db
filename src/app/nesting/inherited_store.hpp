// SPDX-License-Identifier: MIT
// Lets a command or shell that has a hold refer to it by its name alone: inherit_store() adds the store, the
// prefix and the key of that hold to a request. See "Where a hold is found" in klock-nesting(7).
//
// Taking the wrong lock would let two jobs overlap, so `run` and `acquire` have two exceptions. With --url or
// a named configuration file they do not reuse the prefix or key. And they prefer a configured server to a
// caller's local store. KLOCK_URL, KLOCK_PREFIX or KLOCK_CONFIG with another value than the caller had also
// selects another lock, except for `renew`, `check` and `release`.
//
// The variables have no password, and none may reach the wrong server. So for a store other than the
// configured one, a password is used only in these cases:
// - It is in a URL, and KLOCK_URL or the file that had the URL still names the caller's servers.
// - It is in KLOCK_PASSWORD_FILE or REDISCLI_AUTH, and the caller has used the same variable; or we have no
//   server configured, and the caller has needed a password.
// - It is in the password-file of the caller's configuration file, and we read that file too, or trust it: it
//   names the caller's servers, belongs to us or to root, and is not writable by everybody.
#pragma once

#include "app/nesting/hold_places.hpp"
#include "app/requests.hpp"

namespace klock {

// Each function changes the request only if a caller of this process has a hold of the requested name. If the
// hold is not where the settings point, the function may block to ask the hold's store whether the hold still
// exists. Errors are not reported here: the subcommand will meet the same error and report it.
void inherit_store(RunRequest& request);
void inherit_store(FlockRequest& request) = delete;  // FlockRequest::name is a file, not a lock's name
void inherit_store(AcquireRequest& request);
void inherit_store(HoldingRequest& request);
void inherit_store(WaitRequest& request);
void inherit_store(StatusRequest& request);
void inherit_store(ForceReleaseRequest& request);
void inherit_store(OnceRequest& request);
void inherit_store(LogRequest& request);

// Whether `known` still holds the first lock of `place`. Blocks for the answer of the place's store. Errors:
// config, and the store's.
Result<bool> still_stands_at(const HoldPlace& place, const KnownToken& known);

}  // namespace klock
