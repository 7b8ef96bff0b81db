// SPDX-License-Identifier: MIT
#include "config/url/postgres_url.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

PostgresUrl postgres_url(const std::string& text) {
  const auto url = parse_store_url(text);
  EXPECT_TRUE(url) << text << ": " << url.error().what;
  return url ? std::get<PostgresUrl>(*url) : PostgresUrl{};
}

TEST(PostgresUrl, IsReadAsLibpqReadsIt) {
  const std::pair<const char*, const char*> forms[] = {
      {"postgresql://", "postgres://:5432"},
      {"POSTGRESQL+psycopg2://ann:x@db:6432/app", "postgres://ann:***@db:6432/app"},
      {"ecto://db/app?x-migrations-table=m", "postgres://db:5432/app"},
      {"postgis://db/my%20app", "postgres://db:5432/my app"},
      {"jdbc:postgresql://db/app?user=ann&password=x&ApplicationName=a", "postgres://ann:***@db:5432/app"},
      {"postgres://a,b:5433,[::1]:5434/app", "postgres://a:5432,b:5433,[::1]:5434/app"},
      {"postgres:///app?host=a,b&port=7", "postgres://a:7,b:7/app"},
      {"postgres://%2Frun%2Fpg/app", "postgres://%2Frun%2Fpg:5432/app"},
      {"postgres://ann@ignored/one?host=/run/pg&dbname=two", "postgres://ann@%2Frun%2Fpg:5432/two"},
      {"postgres:///app?hostaddr=10.0.0.1", "postgres://10.0.0.1:5432/app"},
      {"postgres://db/app?user=ann@db", "postgres://ann@db@db:5432/app"},
      {"postgres://db/app?schema=public&pgbouncer=true&connection_limit=1&", "postgres://db:5432/app"}};
  for (const auto& [text, meaning] : forms) EXPECT_EQ(describe_postgres_url(postgres_url(text)), meaning);
  EXPECT_EQ(postgres_url("postgres://ann:a?b#c@d%2F:@db/app").password.reveal(), "a?b#c@d/:");
  EXPECT_EQ(postgres_url("postgres://db/app?options=endpoint%3Dx").for_libpq.at("options"), "endpoint=x");
}

TEST(PostgresUrl, NoParameterWeakensTls) {
  const auto mode_of = [](const std::string& query) {
    return postgres_url("postgres://db/app?" + query).ssl_mode;
  };
  EXPECT_EQ(mode_of(""), std::nullopt);
  EXPECT_EQ(mode_of("ssl=true"), SslMode::require);
  EXPECT_EQ(postgres_url("jdbc:postgresql://db/app?user=a&ssl=true").ssl_mode, SslMode::verify_full);
  EXPECT_EQ(postgres_url("jdbc:postgresql://db/app?options=-c+a=b%2Bc").for_libpq.at("options"), "-c a=b+c");
  EXPECT_EQ(postgres_url("jdbc:postgresql://db/app?ssl=true&sslmode=require").ssl_mode, SslMode::require);
  EXPECT_EQ(mode_of("ssl=True"), SslMode::require);
  EXPECT_EQ(mode_of("sslmode=disable&ssl=true"), SslMode::require);
  for (const char* const url :
       {"postgres://h/d?schema=public?sslmode=require", "postgres://h/d?pool=1;sslmode=require",
        "postgres://h/d?options=a=b?sslmode=require"})
    EXPECT_FALSE(parse_postgres_url(url)) << url;
  EXPECT_EQ(mode_of("sslmode=no-verify"), SslMode::require);
  EXPECT_EQ(mode_of("sslmode=verify-ca&sslnegotiation=direct"), SslMode::verify_ca);
  for (const char* const query : {"sslmode=verify-full&ssl=true", "ssl=true&sslmode=verify-full",
                                  "sslrootcert=system", "sslmode=require&sslaccept=strict"})
    EXPECT_EQ(mode_of(query), SslMode::verify_full) << query;
}

TEST(PostgresUrl, AMistakeIsNamedAndShowsNoPassword) {
  const std::pair<const char*, const char*> mistakes[] = {
      {"u:s3kr1t@db/app?colour=red", "unknown parameter 'colour'"},
      {"db/app?sslcrl=f&password=s3kr1t", "does not support the parameter 'sslcrl'"},
      {"db/app?sslpassword=s3kr1t", "does not support the parameter 'sslpassword'"},
      {"db/app?password=a&s3kr1t=b", "a parameter is unknown"},
      {"db/app?password=a&s3kr1t", "has no '='"},
      {"db/app?sslmode=s3kr1t", "this value of 'sslmode'"},
      {"db/app?gssencmode=require", "this value of 'gssencmode'"},
      {"db/app?target_session_attrs=standby", "this value of 'target_session_attrs'"},
      {"db/app?sslrootcert=system&sslmode=require", "needs sslmode=verify-full"},
      {"db:5432?password=a@s3kr1t", "'@' after '?'"},
      {"u:12/s3kr1t@db/app", "'@' after '/'"},
      {"u:12/a?s3kr1t=b@db/app", "is unknown"},
      {"u:s3kr1t%@db/app", "percent-encoding"},
      {"u:s3kr1t%00@db/app", "percent-encoding"},
      {"u:s3kr1t/app", "the port must be"},
      {"::1/app", "several ':'"},
      {"a b/app", "invalid character"},
      {"a,b/app?port=1,2,3", "differ in length"}};
  for (const auto& [rest, words] : mistakes) {
    const auto url = parse_store_url(std::string("postgresql+asyncpg://") + rest);
    ASSERT_FALSE(url) << rest;
    EXPECT_NE(url.error().what.find(words), std::string::npos) << url.error().what;
    EXPECT_EQ((url.error().what + url.error().hint.text).find("s3kr1t"), std::string::npos)
        << url.error().what;
  }
}

TEST(PostgresUrl, ThePasswordIsFoundInBothPlaces) {
  const std::string text = "postgresql://ann:one@db/app?%70assword=two&sslmode=require&user=bob";
  EXPECT_EQ(redact_url(text), "postgres://ann:***@db/app?password=***&sslmode=require&user=bob");
  EXPECT_EQ(without_login(text, Keep::user), "postgres://ann@db/app?sslmode=require&user=bob");
  EXPECT_EQ(without_login(text, Keep::nothing), "postgres://db/app?sslmode=require");
  EXPECT_EQ(without_login("postgres://ann:one@db", Keep::nothing), "postgres://ann@db");
  EXPECT_TRUE(shows_password("postgresql://db/app?password=x"));
  EXPECT_TRUE(shows_password("postgresql://ann:x/y@db/app"));
  EXPECT_FALSE(shows_password("postgresql://ann@db:5432/app?user=a@b"));
}

}  // namespace
}  // namespace klock
