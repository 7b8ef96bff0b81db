// SPDX-License-Identifier: MIT
#include "store/open.hpp"

#include "store/local/local_store.hpp"
#include "store/postgres/postgres_store.hpp"
#include "store/redis/redis_store.hpp"
#include "store/redlock/redlock_store.hpp"

namespace klock {

std::unique_ptr<LockStore> open_store(const StoreUrl& url, const std::string& prefix) {
  if (const auto* local = std::get_if<LocalUrl>(&url)) return open_local_store(local->directory, prefix);
  if (const auto* sentinel = std::get_if<SentinelUrl>(&url)) return open_redis_store(*sentinel, prefix);
  if (const auto* cluster = std::get_if<ClusterUrl>(&url)) return open_redis_store(*cluster, prefix);
  if (const auto* redlock = std::get_if<RedlockUrl>(&url)) return open_redlock_store(*redlock, prefix);
  if (const auto* postgres = std::get_if<PostgresUrl>(&url)) return open_postgres_store(*postgres, prefix);
  return open_redis_store(std::get<RedisUrl>(url), prefix);
}

Result<std::string> setup_sql(const StoreUrl& url) {
  if (const auto* postgres = std::get_if<PostgresUrl>(&url)) return postgres_setup_sql(*postgres);
  return failure(ErrorKind::usage, "--sql applies only to PostgreSQL", "pass the URL that the jobs will use");
}

bool may_be_paused_on_host(const std::string& lock_key) {
  return may_be_paused_by_default(lock_key);
}

std::optional<Finding> exclusion_gap(const StoreUrl& url) {
  const auto* local = std::get_if<LocalUrl>(&url);
  return local != nullptr ? missing_exclusion(local->directory) : std::nullopt;
}

}  // namespace klock
