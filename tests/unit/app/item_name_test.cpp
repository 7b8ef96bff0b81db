// SPDX-License-Identifier: MIT
#include "app/lookup/item_name.hpp"

#include "util/text/percent.hpp"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace klock {
namespace {

std::string name_of_item(const std::string& item, const std::string& batch = "n") {
  return ItemNames::make("klock:", batch)->lock_of(item).name;
}

// The digests are those of sha256sum(1).
TEST(ItemName, TheStoredFormatStaysTheSame) {
  EXPECT_EQ(name_of_item("./in/Az09:-_@+=.csv"), "n:./in/Az09:-_@+=.csv");
  EXPECT_EQ(name_of_item("Orders M\xC3\xA4rz~100%.csv"), "n:Orders%20M%C3%A4rz%7E100%25.csv");
  EXPECT_EQ(name_of_item(std::string(198, 'x')), "n:" + std::string(198, 'x'));
  EXPECT_EQ(name_of_item(std::string(199, 'x')),
            "n:" + std::string(157, 'x') + "~f18029ae3f973208860c668e7b0c042ef65cf240");
  EXPECT_EQ(name_of_item("klock:queue", "{n}"), "{n}:klock%3Aqueue~9f260e03dfbfc44122c9c6d0da227cd435e6c57b");
}

TEST(ItemName, TheFileOfItsOutputHasNoSlashAndFitsIntoADirectory) {
  EXPECT_EQ(output_name_of("../in/Az09:-_@+= ~%.csv"), "..%2Fin%2FAz09:-_@+=%20%7E%25.csv.log");
  EXPECT_EQ(output_name_of(".."), "...log");
  EXPECT_EQ(output_name_of(std::string(200, 'x')), std::string(200, 'x') + ".log");
  EXPECT_EQ(output_name_of(std::string(4096, '/')).size(), 204U);
  EXPECT_NE(output_name_of(std::string(4096, '/')), output_name_of(std::string(4095, '/')));
}

TEST(ItemName, TheSpellingOfTheBatchIsNormalisedButNotThatOfItems) {
  EXPECT_EQ(name_of_item("a", "cafe\u0301"), name_of_item("a", "caf\u00e9"));
  EXPECT_NE(name_of_item("cafe\u0301"), name_of_item("caf\u00e9"));
}

TEST(ItemName, ABatchThatLeavesNoRoomForItemsIsRefused) {
  EXPECT_TRUE(ItemNames::make("klock:", std::string(120, 'n')));
  EXPECT_FALSE(ItemNames::make("klock:", std::string(121, 'n')));
  EXPECT_FALSE(ItemNames::make("klock:", "{n}:klock:once"));
}

TEST(ItemName, DifferentItemsGetDifferentValidLocks) {
  const std::vector<std::string> parts{"a",     " ",      "%20",     "%",      "~",
                                       ":",     "{",      "}",       "klock:", "once:",
                                       "queue", "\u00e9", "e\u0301", "\u200b", std::string(60, 'x')};
  const std::vector<std::string> batches{"n", "{n}", "caf\u00e9", std::string(120, 'n')};
  for (unsigned seed = 0; seed < 8; ++seed) {
    std::mt19937 random(seed);
    const std::string prefix = seed < 4 ? "klock:" : "";
    const std::string& batch = batches[seed % 4];
    const ItemNames names = *ItemNames::make(prefix, batch);
    std::map<std::string, std::string> items;  // by key
    std::string item;
    for (int round = 0; round < 2000; ++round) {
      // Every other item is the encoded form of the one before.
      if (round % 2 == 0) item.clear();
      while (round % 2 == 0 && (item.empty() || random() % 5 != 0))
        item += random() % 8 == 0 ? std::string(1, static_cast<char>(1 + random() % 255))
                                  : parts[random() % parts.size()];
      const LockName lock = names.lock_of(item);
      ASSERT_EQ(make_lock_name(prefix, lock.name, {}).value_or(LockName()).key, lock.key) << "seed " << seed;
      ASSERT_EQ(items.emplace(lock.key, item).first->second, item) << "seed " << seed;
      const std::string encoded = lock.name.substr(batch.size() + 1);
      ASSERT_TRUE(item.starts_with(percent_decode(encoded.substr(0, encoded.find('~'))).value())) << encoded;
      item = encoded;
    }
  }
}

}  // namespace
}  // namespace klock
