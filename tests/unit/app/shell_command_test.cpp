// SPDX-License-Identifier: MIT
#include "app/run/shell_command.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(HasPipeline, FindsASingleBarOutsideQuotes) {
  for (const char* text :
       {"a | b", "a|b", "a || b | c", "a 'x' | b", R"(a "it's" | b)", R"(a \' | b)", "x=$(a | b)", "a |& b",
        "a $# | b", "a # it's\nb | c", "cat <<E\nit's\nE\na | b", R"(a '\' | b)"})
    EXPECT_TRUE(has_pipeline(text)) << text;
}

TEST(HasPipeline, IgnoresOtherBars) {
  for (const char* text :
       {"", "a", "a || b", "a '|' b", R"(a "x|y")", R"(a \| b)", "a >|f", "a # b | c", R"(a "\"|")", "a \\"})
    EXPECT_FALSE(has_pipeline(text)) << text;
}

}  // namespace
}  // namespace klock
