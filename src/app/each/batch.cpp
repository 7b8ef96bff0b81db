// SPDX-License-Identifier: MIT
#include "app/each/batch.hpp"

#include "app/run/shell_command.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

namespace klock {

std::string mark_key_of(const EachRequest& request) {
  return normal_word(request.once_key.value_or("done"));
}

Result<ItemNames> item_names_of(const EachRequest& request, const Context& context) {
  if (const Capabilities& store = context.store->capabilities(); store.no_shared)
    return failure(ErrorKind::usage,
                   std::string("each needs a shared lock, which does not go with ") + store.name + ": " +
                       store.no_shared,
                   "use postgres://, redis:// or redis-sentinel:// for that");
  return ItemNames::make(context.settings.prefix.value, request.name, request.null);
}

Batch::Batch(const EachRequest& each, ItemLine item_line, ItemNames item_names, ItemTexts list)
    : request(each),
      line(std::move(item_line)),
      names(std::move(item_names)),
      texts(std::move(list)),
      key(mark_key_of(each)) {
  if (!request.changed) return;
  files_.reserve(texts.size());
  for (const std::string_view item : texts) files_.push_back(cached_file_state(item));
}

const FileState* Batch::file_of(ItemIndex item) const {
  return request.changed ? &files_.at(item) : nullptr;
}

bool Batch::are_all_files_missing() const {
  return !files_.empty() && std::ranges::all_of(files_, &FileState::is_missing);
}

WantedWork::By Batch::compares() const {
  if (request.changed) return WantedWork::By::version;
  return request.once_key ? WantedWork::By::name : WantedWork::By::content;
}

MarkMatch Batch::match(ItemIndex item, const MarkNote& note, Look look) const {
  using enum WantedWork::By;
  if (request.changed) return match_mark(note, {version, {*file_of(item)}});
  if (!compares_content() || note.file.empty()) return match_mark(note, {name});
  WantedWork wanted{content, look(texts[item])};
  if (const MarkMatch match = match_mark(note, wanted); match != MarkMatch::needs_digest) return match;
  wanted.file.digest = digest_of_file(texts[item], wanted.file.size);
  const MarkMatch match = match_mark(note, wanted);
  return match == MarkMatch::needs_digest ? MarkMatch::other_time : match;
}

Status Batch::check(ItemIndex item) const {
  KLOCK_CHECK(broken_rows.check(texts[item]));
  return line.check(texts[item]);
}

Result<std::vector<std::string>> Batch::command_of(const Items& items) const {
  ItemTexts some;
  for (const ItemIndex item : items) {
    KLOCK_CHECK(check(item));
    some.push_back(texts[item]);
  }
  std::vector<std::string> words = line.words_for(some);
  if (!request.shell_command) return words;
  // A | in an item must not decide on the shell, unless the item is the string.
  const std::string& text = line.is_item_the_string() ? words.front() : *request.shell_command;
  KLOCK_TRY(argv, marking_shell_command(text));
  argv.erase(std::ranges::find(argv, "-c") + 2, argv.end());
  argv.back().replace(argv.back().size() - text.size(), text.size(), words.front());
  if (const std::string shell = users_shell(); is_posix_shell(shell)) {
    argv.push_back(shell);
    for (const std::string_view item : some)
      std::ranges::move(line.arguments_of(item).texts, std::back_inserter(argv));
  }
  return argv;
}

std::vector<std::string> Batch::shown_command_of(ItemIndex item) const {
  std::vector<std::string> words = line.words_for({masked_urls(texts[item])});
  return request.shell_command ? shell_command(words.front()) : words;
}

std::optional<std::string> Batch::output_path_of(ItemIndex item) const {
  if (!request.output_dir) return std::nullopt;
  return *request.output_dir + (request.output_dir->ends_with('/') ? "" : "/") +
         names.output_name_of(texts[item]);
}

std::string quoted_item(std::string_view item) {
  return "'" + shown_item(item) + "'";
}

}  // namespace klock
