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

struct TextOfParallel {
  std::string_view text;
  const char* instead;
  bool is_also_of_shell = false;  // after a $
};

constexpr char k_cut_in_shell[] =
    R"(use -c, and let the shell cut the item, as in "${KLOCK_ITEM%.*}" or "${KLOCK_ITEM##*/}")";
constexpr TextOfParallel k_texts_of_parallel[] = {
    {"{.}", k_cut_in_shell},
    {"{/}", k_cut_in_shell},
    {"{//}", k_cut_in_shell},
    {"{/.}", k_cut_in_shell},
    {"{1}", R"(write {} for the whole item, or use -c, and let the shell split "$KLOCK_ITEM")", true},
    {"{#}", "klock does not number the items, so put the number into the list", true},
    {"{%}", "to give each item one of several resources, run its command under 'klock run --one-of'", true}};

bool has_text_of_parallel(std::string_view word, const TextOfParallel& form) {
  for (std::size_t at = word.find(form.text); at != word.npos; at = word.find(form.text, at + 1))
    if (!form.is_also_of_shell || !word.substr(0, at).ends_with('$')) return true;
  return false;
}

// Finds a text of the line that only GNU parallel would understand.
std::optional<TextOfParallel> text_for_parallel(const EachRequest& request) {
  for (const TextOfParallel& form : k_texts_of_parallel) {
    const auto has_it = [&](const std::string& word) { return has_text_of_parallel(word, form); };
    if (has_it(request.shell_command.value_or("")) || std::ranges::any_of(request.command, has_it))
      return form;
  }
  if (std::ranges::count(request.command, ":::") == 0) return std::nullopt;
  return TextOfParallel{":::", "pipe the items to standard input, one in each line"};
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
  if (const auto form = text_for_parallel(request))
    warn("klock passes " + std::string(form->text) + " on unchanged", form->instead);
  if (has_item_in_script(request.command))
    warn("klock puts the item into the shell's script, so the shell reads each item as code",
         R"(write "$KLOCK_ITEM" in place of {})");
  if (request.has_letter_n && request.name == "1")
    warn("the batch is called 1, as -n takes no value", "leave out -n 1, since each command gets one item");
  return warnings;
}

}  // namespace klock
