// SPDX-License-Identifier: MIT
#include "app/each/line_warnings.hpp"

#include "config/values/option.hpp"
#include "util/files/base_name.hpp"

#include <algorithm>

namespace klock {
namespace {

bool has_text(std::string_view word, std::string_view text) {
  return word.find(text) != word.npos;
}

// Returns the first text of the line that only GNU parallel would understand, or "".
std::string text_for_parallel(const EachRequest& request) {
  for (const char* text : {"{.}", "{/}", "{//}", "{/.}"})
    if (has_text(request.shell_command.value_or(""), text) ||
        std::ranges::any_of(request.command, [&](const std::string& word) { return has_text(word, text); }))
      return text;
  return std::ranges::count(request.command, ":::") > 0 ? ":::" : "";
}

bool has_item_in_script(const std::vector<std::string>& command) {
  for (std::size_t i = 2; i < command.size(); ++i)
    if (has_item("sh, bash, dash", base_name(command[i - 2])) && command[i - 1] == "-c" &&
        has_text(command[i], "{}") && command[i] != "{}")
      return true;
  return false;
}

}  // namespace

std::vector<Warning> warnings_about_line(const EachRequest& request) {
  std::vector<Warning> warnings;
  const auto warn = [&](const std::string& what, const std::string& instead) {
    warnings.push_back({"warning: " + what, instead + "; --clear undoes marks"});
  };
  if (const auto& text = request.shell_command;
      text && has_text(*text, "{}") && !has_text(*text, "KLOCK_ITEM"))
    warn("{} is not replaced in the string of -c", R"(write "$KLOCK_ITEM" there)");
  if (const std::string text = text_for_parallel(request); !text.empty())
    warn("klock passes " + text + " on unchanged",
         text == ":::"
             ? "pipe the items to standard input, one in each line"
             : R"(use -c, and let the shell cut the item, as in "${KLOCK_ITEM%.*}" or "${KLOCK_ITEM##*/}")");
  if (has_item_in_script(request.command))
    warn("klock puts the item into the shell's script, so the shell reads each item as code",
         R"(write "$KLOCK_ITEM" in place of {})");
  if (request.has_letter_n && request.name == "1")
    warn("the batch is called 1, as -n takes no value", "leave out -n 1, since each command gets one item");
  return warnings;
}

}  // namespace klock
