// SPDX-License-Identifier: MIT
#include "app/items/item_name.hpp"

#include "util/text/percent.hpp"
#include "util/text/url_secrets.hpp"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace klock {
namespace {

std::string name_of_item(const std::string& item, const std::string& batch = "n") {
  return ItemNames::make("klock:", batch)->lock_of(item).name;
}

std::string output_name_of(const std::string& item) {
  return ItemNames::make("klock:", "n")->output_name_of(item);
}

std::vector<std::string> names_in(const std::vector<LockName>& locks) {
  std::vector<std::string> names;
  for (const LockName& lock : locks) names.push_back(lock.name);
  return names;
}

// The digests are those of sha256sum(1).
TEST(ItemName, TheStoredFormatStaysTheSame) {
  EXPECT_EQ(name_of_item("./in/Az09:-_@+=.csv"), "n:in/Az09:-_@+=.csv");
  EXPECT_EQ(name_of_item("https://ann:pw@h/a?password=pw&x=1"),
            "n:https%3A//%2A%2A%2A@h/a%3F%2A%2A%2A~9589960a674f345c48e7f39a86b504b3c6cd94c2");
  EXPECT_EQ(name_of_item("https://h:8080/a"), "n:https://h:8080/a");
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

TEST(ItemName, LeadingSpacesAndDotsAreNoPartOfAnItemUnlessNothingElseRemains) {
  for (const char* item : {"a", "  a", "./a", ".//a", " ././/a"})
    EXPECT_EQ(identity_of(item, false), "a") << item;
  for (const char* item : {"./", ".//", ".", "../a", "/a", ".a", "\ta", "a ", "b/./a"})
    EXPECT_EQ(identity_of(item, false), item);
  EXPECT_EQ(identity_of(" a", true), " a");
  EXPECT_EQ(identity_of("./ a", false), " a");
}

TEST(ItemName, OnlyThePasswordOfALoneUrlIsNoPartOfAnItem) {
  const std::pair<const char*, const char*> same[] = {{"ftp://ann:one@h/a", "ftp://ann:t@o:@h/a"},
                                                      {"jdbc:postgresql://h/db?user=ann&password=one&ssl=1",
                                                       "jdbc:postgresql://h/db?user=ann&password=two&ssl=1"}};
  for (const auto& [one, other] : same) EXPECT_EQ(name_of_item(one), name_of_item(other));
  const std::pair<const char*, const char*> different[] = {
      {"ftp://ann:pw@h/a", "ftp://bob:pw@h/a"},
      {"https://h/a?token=1", "https://h/a?token=2"},
      {"https://h/a?no_password=1", "https://h/a?no_password=2"},
      {"https://h:8080/a@2x.png", "https://h:8080/b@2x.png"},
      {"https://h/?password=pw,1", "https://h/?password=pw,2"},
      {"1 ftp://ann:one@h", "1 ftp://ann:two@h"},
      {"x://h?password=pw;db=1", "x://h?password=pw;db=2"}};
  for (const auto& [one, other] : different) EXPECT_NE(name_of_item(one), name_of_item(other));
}

TEST(ItemName, NoNameHasTheLoginOrTheQueryOfAUrl) {
  const std::pair<const char*, const char*> cases[] = {
      {"https://s3cret@h/a", "https://***@h/a"},
      {"https://ann:s3cret/s3cret@h/a", "https://***@h/a"},
      {"https://ann:1/s3cret@h/a", "https://***@h/a"},
      {"https://ann:s3cret s3cret@h/a", "https://***@h/a"},
      {"https://ann:p@s3cret@h/a", "https://***@h/a"},
      {"https://ann:p?s3cret@h/a", "https://***"},
      {"https://h/a?s3cret#s3cret out", "https://h/a?*** out"},
      {"https://h/a b?q=a b&t=s3cret out", "https://h/a b?*** out"},
      {"https://h:80/a?mail=a@b&t=s3cret", "https://***"},
      {R"({"a":"s3://u:s3cret@h","b":"http://h:80/?s3cret","c":"x@y"})",
       R"({"a":"s3://***@h","b":"http://h:80/?***","c":"x@y"})"},
      {"1,ftp://u:s3cret@a/x,ftp://u:s3cret@b/y", "1,ftp://***@b/y"}};
  for (const auto& [item, masked] : cases) {
    EXPECT_EQ(masked_urls(item), masked);
    EXPECT_EQ((name_of_item(item) + output_name_of(item)).find("s3cret"), std::string::npos) << item;
  }
  for (const char* item :
       {"ann:pw@h", "what?", "https://h/@ann/1", "https://h/a why?", "https://h/a?", "://"})
    EXPECT_EQ(masked_urls(item), item);
}

TEST(ItemName, TheLocksOfEarlierReleasesAreThoseAsListedAndWithOrWithoutADot) {
  using Names = std::vector<std::string>;
  const ItemNames names = *ItemNames::make("klock:", "n");
  EXPECT_EQ(names_in(names.all_locks_of("a")), (Names{"n:a", "n:./a"}));
  EXPECT_EQ(names_in(names.all_locks_of("./a")), (Names{"n:a", "n:./a"}));
  EXPECT_EQ(names_in(names.all_locks_of(" 7")), (Names{"n:7", "n:%207", "n:./7"}));
  EXPECT_EQ(names_in(names.all_locks_of("/a")), Names{"n:/a"});
  EXPECT_EQ(names.all_locks_of("x://u:p@h").at(1).name, "n:x://u:p@h");
  EXPECT_EQ(names.all_locks_typed_as("./a%20b").at(0).name, "n:a%20b");
  EXPECT_EQ(names.all_locks_typed_as("./a b").at(0).name, "n:a%20b");
  EXPECT_EQ(names.all_locks_typed_as("%20a").at(0).name, "n:%20a");
  EXPECT_TRUE(names.all_locks_typed_as(names.lock_of("x://u:p@h").name.substr(2)).empty());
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
      const std::string identity = identity_of(item, false);
      ASSERT_EQ(make_lock_name(prefix, lock.name, {}).value_or(LockName()).key, lock.key) << "seed " << seed;
      ASSERT_EQ(items.emplace(lock.key, identity).first->second, identity) << "seed " << seed;
      const std::string encoded = lock.name.substr(batch.size() + 1);
      ASSERT_TRUE(identity.starts_with(percent_decode(encoded.substr(0, encoded.find('~'))).value()))
          << encoded;
      item = encoded;
    }
  }
}

}  // namespace
}  // namespace klock
