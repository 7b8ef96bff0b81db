// SPDX-License-Identifier: MIT
#include "store/postgres/sql/schema.hpp"

#include <gtest/gtest.h>

#include <set>

namespace klock::postgres {
namespace {

TEST(StoredKey, IsPrintableAscii) {
  EXPECT_EQ(stored_key("klock:a/b"), "klock:a/b");
  EXPECT_EQ(stored_key(std::string("a %\0\x7f\xff", 6)), "a%20%25%00%7F%FF");
}

TEST(StoredKey, DiffersForDifferentKeysAndFitsAnIndex) {
  const std::string full(400, 'k');
  const std::set<std::string> keys{
      " ", "%20", full, full + "a", full + "b", stored_key(full + "a"), std::string(5000, '\xff')};
  std::set<std::string> stored;
  for (const std::string& key : keys) {
    EXPECT_LT(stored_key(key).size(), 500U);
    stored.insert(stored_key(key));
  }
  EXPECT_EQ(stored.size(), keys.size());
}

}  // namespace
}  // namespace klock::postgres
