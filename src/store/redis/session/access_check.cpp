// SPDX-License-Identifier: MIT
#include "store/redis/session/access_check.hpp"

#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/scripts.hpp"
#include "store/redis/session/session_support.hpp"
#include "store/redis/session/transaction_session.hpp"

namespace klock::redis {

Status check_access(const Topology& topology, const std::string& prefix, const Claim& claim,
                    Scripting scripting, const IdleConnections& idle, Instant deadline, Interrupt interrupt) {
  const LockKeys keys(claim.lock.key, prefix);
  Client client(topology, keys.key, {}, RoleCheck{}, idle);
  // XX writes only to a key that exists, and this key is random.
  const auto written =
      client.command({"SET", keys.once_key(claim.token.value), "", "XX", "PX", "1"}, deadline, interrupt);
  if (!written) return Unexpected(written.error().error);

  std::vector<std::string_view> script = keys.own();
  const std::string count = std::to_string(script.size());
  script.insert(script.begin(), {"EVAL", scripts::CheckAccess::k_script.text, count});
  script.push_back(allows_eviction(topology) || !claim.ancestors.empty() ? Flag::yes : Flag::no);
  const auto ran = client.command(script, deadline, interrupt);
  if (ran) return {};
  const Error& error = ran.error().error;
  if (ran.error().cause != Cause::no_scripting || scripting == Scripting::required) return Unexpected(error);
  return TransactionSession(topology, prefix, claim, error).check_claim(deadline, interrupt);
}

}  // namespace klock::redis
