// SPDX-License-Identifier: MIT
#include "app/each/line_warnings.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

// Returns all warnings as one text, and checks what each must have.
std::string warnings_as_text(const EachRequest& request) {
  std::string text;
  for (const auto& [what, hint] : warnings_about_line(request)) {
    EXPECT_TRUE(what.starts_with("warning: ") && hint.ends_with("; --clear undoes marks")) << what;
    text += what.substr(what.find(' ') + 1) + ".";
  }
  return text;
}

std::string warnings_for_command(std::vector<std::string> command) {
  EachRequest request;
  request.command = std::move(command);
  return warnings_as_text(request);
}

std::string warnings_for_string(const std::string& text) {
  EachRequest request;
  request.shell_command = text;
  return warnings_as_text(request);
}

TEST(LineWarnings, BracesInTheStringOfCAreReportedUnlessItUsesTheVariable) {
  EXPECT_EQ(warnings_for_string("zcat {} | psql"), "{} is not replaced in the string of -c.");
  EXPECT_EQ(warnings_for_string(R"(find "${KLOCK_ITEM}" -exec rm {} +)"), "");
  EXPECT_EQ(warnings_for_string("load"), "");
}

TEST(LineWarnings, TheReplacementStringsOfParallelAreReportedOnceForALine) {
  for (const std::string text : {"{.}", "{/}", "{//}", "{/.}", "{1}", "{#}", "{%}"}) {
    const std::string expected = "klock passes " + text + " on unchanged.";
    EXPECT_EQ(warnings_for_command({"convert", "{}", "out/" + text + ".webp", text}), expected);
    EXPECT_EQ(warnings_for_string("cp $KLOCK_ITEM " + text), expected);
  }
  EXPECT_EQ(warnings_for_command({"load", ":::", "a"}), "klock passes ::: on unchanged.");
  EXPECT_EQ(warnings_for_command({"load", "a:::b", "::::", "{2}", "{}.{}"}), "");
}

TEST(LineWarnings, AParameterOfTheShellIsNoReplacementStringAndHidesNone) {
  EXPECT_EQ(warnings_for_command({"sh", "-c", "load ${1} ${#} ${%}", "sh", "{}"}), "");
  EXPECT_EQ(warnings_for_string("load ${1} {1}"), "klock passes {1} on unchanged.");
  EXPECT_EQ(warnings_for_string("load ${.}"), "klock passes {.} on unchanged.");
}

TEST(LineWarnings, AnItemInsideTheScriptOfAShellIsReportedButNotAsItsArgumentOrItsWholeScript) {
  for (const std::string shell : {"sh", "bash", "/bin/dash"})
    EXPECT_TRUE(
        warnings_for_command({"nice", shell, "-c", "load '{}'"}).ends_with("reads each item as code."));
  EXPECT_EQ(warnings_for_command({"sh", "-c", "{}"}), "");
  EXPECT_EQ(warnings_for_command({"sh", "-c", R"(load "$1")", "sh", "in/{}"}), "");
  EXPECT_EQ(warnings_for_command({"psql", "-c", "vacuum {}"}), "");
  EXPECT_EQ(warnings_for_command({"sh", "-c"}), "");
}

TEST(LineWarnings, TheName1IsReportedOnlyWithTheLetterN) {
  EachRequest request;
  request.name = "1";
  EXPECT_EQ(warnings_as_text(request), "");
  request.has_letter_n = true;
  EXPECT_EQ(warnings_as_text(request), "the batch is called 1, as -n takes no value.");
  request.name = "2";
  EXPECT_EQ(warnings_as_text(request), "");
}

}  // namespace
}  // namespace klock
