// SPDX-License-Identifier: MIT
#include "app/each/list/item_list.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace klock {
namespace {

using namespace std::string_view_literals;

// Distinct items of the bytes in `alphabet`.
std::vector<std::string> random_items(std::mt19937& random, std::string_view alphabet) {
  std::vector<std::string> items;
  for (auto count = random() % 20; count > 0; --count) {
    std::string item(1 + random() % 6, ' ');
    for (char& c : item) c = alphabet[random() % alphabet.size()];
    if (std::ranges::count(items, item) == 0) items.push_back(item);
  }
  return items;
}

TEST(ItemList, LineEndsByteOrderMarksEmptyLinesAndRepetitionsMakeNoDifference) {
  for (unsigned seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    auto items = random_items(random, "ab \t'\"\\#{}\xff\xef\xbb");
    std::erase_if(items, [](const std::string& item) {
      return item.find_first_not_of(" \t") == item.npos || item.starts_with(' ');
    });
    std::string text;
    const auto add_line = [&](const std::string& line) {
      if (random() % 4 == 0) text += "\xEF\xBB\xBF";
      text += line + (random() % 2 == 0 ? "\n" : "\r\n");
    };
    for (std::size_t i = 0; i < items.size(); ++i) {
      add_line(items[i]);
      while (random() % 3 == 0)
        add_line(random() % 2 == 0 ? std::string(" \t ", random() % 4) : items[random() % (i + 1)]);
    }
    if (!text.empty() && random() % 2 == 0) text.pop_back();
    ASSERT_EQ(*split_list(text, false), ItemTexts(items.begin(), items.end())) << "seed " << seed;
  }
}

TEST(ItemList, WithNullItemsKeepEveryOtherByte) {
  for (unsigned seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    const auto items = random_items(random, "a \r\n\xef\xbb\xbf");
    std::string text;
    for (const std::string& item : items) text += item + std::string(1 + random() % 2, '\0');
    if (!text.empty() && random() % 2 == 0) text.pop_back();
    ASSERT_EQ(*split_list(text, true), ItemTexts(items.begin(), items.end())) << "seed " << seed;
  }
}

TEST(ItemList, OfSeveralSpellingsOfAnItemTheFirstStaysAsItIsListed) {
  EXPECT_EQ(*split_list("  7\n7\n./a\na\nx://u:1@h\n x://u:1@h\n", false),
            (ItemTexts{"  7", "./a", "x://u:1@h"}));
  EXPECT_EQ(split_list("x://u:1@h\nx://u:2@h\n", false).error().kind, ErrorKind::bad_input);
  EXPECT_EQ(*split_list(" 7\0./7\0"
                        "7\0"sv,
                        true),
            (ItemTexts{" 7", "./7"}));
}

TEST(ItemList, Utf16AndBareCarriageReturnsAreRefused) {
  EXPECT_EQ(split_list("\xff\xfex\0\n\0"sv, false).error().what, "the list contains a NUL byte");
  EXPECT_EQ(split_list("a\rb\r", false).error().kind, ErrorKind::bad_input);
  EXPECT_EQ(*split_list("a\rb\n", false), ItemTexts{"a\rb"});
}

TEST(ItemList, AnItemIsRefusedOnlyAboveItsLimit) {
  const std::string longest(k_longest_item, 'x');
  EXPECT_TRUE(split_list("\xEF\xBB\xBF" + longest + "\r\n", false));
  EXPECT_EQ(split_list("a\n\nx" + longest, false).error().what, "line 3 of the list is longer than 100 KiB");
}

TEST(ItemList, OnlyDistinctItemsCountTowardsTheLimit) {
  std::string text;
  for (std::size_t i = 0; i < k_most_list_items; ++i) text += std::to_string(i) + '\n';
  EXPECT_EQ(split_list(text + "0\n", false)->size(), k_most_list_items);
  EXPECT_EQ(split_list(text + "new\n", false).error().what, "the list has more than 10,000,000 items");
}

}  // namespace
}  // namespace klock
