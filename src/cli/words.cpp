// SPDX-License-Identifier: MIT
#include "cli/words.hpp"

#include "cli/flock_dialect.hpp"
#include "cli/forgotten_name.hpp"
#include "cli/unknown_word.hpp"

#include <cstddef>
#include <string_view>

namespace klock {
namespace {

class Splitter {
 public:
  Splitter(const Syntax& syntax, std::span<const std::string> words) : syntax_(syntax), words_(words) {}

  Result<ParsedWords> split() {
    split_.syntax = &syntax_;
    while (at_ < words_.size() && !done_) {
      const std::string& word = words_[at_];
      if (word == "--")
        end_options();
      else if (word.size() > 1 && word.front() == '-')
        KLOCK_CHECK(is_flock() ? take_flock_option(word) : take_option(word));
      else
        take_word(word);
    }
    split_.used = at_;
    return std::move(split_);
  }

 private:
  bool is_flock() const { return syntax_.words == Words::flock; }
  bool has_command() const { return syntax_.words == Words::name_and_command; }

  void take_word(const std::string& word) {
    if (syntax_.words == Words::subcommand) {
      done_ = true;
    } else if (is_flock() || (has_command() && !split_.operands.empty())) {
      take_command();
    } else {
      split_.operands.push_back(word);
      ++at_;
    }
  }

  void take_command() {
    split_.command.assign(words_.begin() + static_cast<std::ptrdiff_t>(at_), words_.end());
    at_ = words_.size();
  }

  void end_options() {
    split_.has_double_dash = true;
    ++at_;
    if (syntax_.words == Words::subcommand) {
      done_ = true;
      return;
    }
    if (is_flock()) return take_command();
    if (has_command()) {
      if (split_.operands.empty() && at_ < words_.size()) {
        split_.operands.push_back(words_[at_++]);
        if (at_ < words_.size() && words_[at_] == "--") ++at_;
      }
      take_command();
      return;
    }
    for (; at_ < words_.size(); ++at_) split_.operands.push_back(words_[at_]);
  }

  Status take_flock_option(const std::string& word) {
    KLOCK_TRY(whole, unabbreviate_for_flock(word));
    KLOCK_CHECK(take_option(whole));
    if (whole == "--verbose") split_.options.back().option = &k_flock_verbose;
    return {};
  }

  Status take_option(const std::string& word) {
    ++at_;
    if (is_long_with_one_dash(word)) return unknown(word.substr(0, word.find('=')));
    // This is -n of xargs. klock's own -n takes no value, and -0 is an option too.
    const bool is_max_args =
        syntax_.command == "each" && word.starts_with("-n") && word[2] >= '1' && word[2] <= '9';
    KLOCK_TRY(parsed, parse_option_word(syntax_, is_max_args ? "--max-args=" + word.substr(2) : word,
                                        at_ < words_.size() ? &words_[at_] : nullptr));
    if (!parsed.unknown.empty()) return unknown(parsed.unknown);
    if (parsed.took_next) ++at_;
    for (GivenOption& given : parsed.options) split_.options.push_back(std::move(given));
    done_ = split_.asks_about_klock();
    return {};
  }

  Unexpected<Error> unknown(const std::string& option) const {
    std::string what = unknown_option(syntax_, option, words_.subspan(at_ - 1));
    if (!has_command() || split_.operands.empty()) return failure(ErrorKind::usage, what);
    // After the lock's name, an unknown letter most likely belongs to the command, as in `klock run rsync
    // -a`. So leave out the advice about klock's options, except that for those who come from xargs.
    if (option.size() == 2 && !is_habit_of_batches(syntax_, option[1]))
      what = "unknown option '" + option + "'";
    const std::string& name = split_.operands.front();
    if (is_wrapper(name)) return failure(ErrorKind::usage, followed_by(what, no_name_given(syntax_, name)));
    // Fail even if the word may belong to the command: otherwise a mistyped option would be run as the
    // command.
    return failure(
        ErrorKind::usage,
        followed_by(
            what,
            "'" + name + "' was taken as the lock's name; if the command begins here put '--' before it"));
  }

  const Syntax& syntax_;
  const std::span<const std::string> words_;
  std::size_t at_ = 0;
  bool done_ = false;
  ParsedWords split_;
};

}  // namespace

Result<ParsedWords> parse_words(const Syntax& syntax, std::span<const std::string> words) {
  return Splitter(syntax, words).split();
}

}  // namespace klock
