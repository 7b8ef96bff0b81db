// SPDX-License-Identifier: MIT
#include "app/items/shell_script.hpp"

#include "config/values/option.hpp"
#include "util/files/base_name.hpp"
#include "util/text/percent.hpp"
#include "util/text/shell_word.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace klock {
namespace {

constexpr std::string_view k_posix_shells =
    "sh, bash, rbash, dash, ash, ksh, ksh93, mksh, lksh, oksh, pdksh, posh, yash, zsh";
constexpr std::string_view k_with_other_script =
    "fish, csh, tcsh, pwsh, nu, elvish, xonsh, $SHELL, flock, klock, runuser, script, sg";

// The place of the script after `words[shell]`, or a place beyond the end if that shell has no -c.
std::size_t script_of_posix_shell(std::span<const std::string> words, std::size_t shell) {
  bool has_c = false;
  std::size_t at = shell + 1;
  while (at < words.size() && (words[at].starts_with('-') || words[at].starts_with('+'))) {
    const std::string& option = words[at++];
    if (option == "--" || option == "-") break;
    const bool is_long = option.starts_with("--");
    has_c |= !is_long && option.find('c') != option.npos;
    const auto takes_value = [](char letter) { return letter == 'o' || letter == 'O'; };
    at += is_long ? (has_item("--rcfile, --init-file", option) ? 1 : 0)
                  : static_cast<std::size_t>(std::ranges::count_if(option, takes_value));
  }
  return has_c ? at : words.size();
}

std::size_t script_of_other_shell(std::span<const std::string> words, std::size_t shell) {
  for (std::size_t at = shell + 1; at < words.size(); ++at) {
    const std::string& word = words[at];
    if (word.starts_with("--command=")) return at;
    if (has_item("--command, -Command", word) ||
        (word.starts_with('-') && !word.starts_with("--") && word.ends_with('c')))
      return at + 1;
  }
  return words.size();
}

std::optional<std::size_t> kind_at(std::string_view rest, std::span<const std::string> texts) {
  const auto found =
      std::ranges::find_if(texts, [&](const std::string& text) { return rest.starts_with(text); });
  return found == texts.end() ? std::nullopt : std::optional(static_cast<std::size_t>(found - texts.begin()));
}

// Reads a script just far enough to know its quotes and its simple commands. Each function that reads a
// construct begins after the construct's opening, and ends after its closing.
class ScriptReader {
 public:
  ScriptReader(std::string_view script, std::span<const std::string> texts)
      : rest_(script), size_(script.size()), texts_(texts) {}

  std::vector<Placeholder> read() && {
    commands(false);
    if (is_unbalanced_) doubt(0, found_.size());
    return std::move(found_);
  }

 private:
  static constexpr int k_deepest = 50;

  // The words of a simple command without their quotes, and for each the range of its placeholders.
  struct Command {
    std::vector<std::string> words;
    std::vector<std::pair<std::size_t, std::size_t>> ranges;
  };

  bool take(std::string_view text) {
    if (!rest_.starts_with(text)) return false;
    rest_.remove_prefix(text.size());
    return true;
  }
  std::string_view next() {
    const std::string_view byte = rest_.substr(0, 1);
    rest_.remove_prefix(byte.size());
    return byte;
  }
  bool is_at(std::string_view bytes) const {
    return !rest_.empty() && bytes.find(rest_.front()) != bytes.npos;
  }
  bool ends_with(std::string_view closing) {
    is_unbalanced_ |= rest_.empty();
    return rest_.empty() || take(closing);
  }
  void doubt(std::size_t from, std::size_t to) {
    for (std::size_t i = from; i < to; ++i) found_[i].quoting = Quoting::unknown;
  }
  bool placeholder(Quoting quoting, std::string& word) {
    const auto kind = kind_at(rest_, texts_);
    if (!kind) return false;
    found_.push_back({size_ - rest_.size(), *kind, is_lost_ || is_in_test_ ? Quoting::unknown : quoting});
    take(texts_[*kind]);
    word += texts_[*kind];
    return true;
  }

  void commands(bool is_nested) {
    Command command;
    while (is_nested ? !ends_with(")") : !rest_.empty()) {
      if (is_at("#") && !kind_at(rest_, texts_)) {
        rest_.remove_prefix(std::min(rest_.find('\n'), rest_.size()));
      } else if (take("(")) {
        parentheses();
      } else if (is_at("<>") || rest_.starts_with("&>")) {
        redirection(command);
      } else if (is_at(";&|)\n")) {
        end(command);
        if (next() == "\n") here_documents();
      } else if (!take(" ") && !take("\t") && !take("\\\n")) {
        add_word(command);
      }
    }
    end(command);
  }

  void parentheses() {
    if (++depth_ > k_deepest)
      is_lost_ = true;
    else if (is_at("("))
      expression(")");
    else
      commands(true);
    --depth_;
  }

  void add_word(Command& command) {
    const std::size_t first = found_.size();
    std::string text = word();
    // The parenthesis after a pattern has no partner.
    is_lost_ |= text == "case" && depth_ > 0;
    if (text == "[[" || text == "]]") is_in_test_ = text == "[[";
    if (text == "{") return end(command);
    const bool is_prefix =
        has_item("!, if, then, elif, else, while, until, do, time, command, builtin", text) ||
        text.find('=') != text.npos;
    if (command.words.empty() && is_prefix) return;
    command.words.push_back(std::move(text));
    command.ranges.emplace_back(first, found_.size());
  }

  void end(Command& command) {
    const auto [words, ranges] = std::exchange(command, {});
    const std::vector<Reader> readers = readers_of(words);
    const bool evaluates = !words.empty() && has_item("eval, trap, let, alias", words.front());
    bool follows_exec = false;
    for (std::size_t i = 0; i < words.size(); ++i) {
      const auto [from, to] = ranges[i];
      const bool is_whole_script = readers[i] != Reader::joining_shell && words[i] == texts_.front();
      if (evaluates || (readers[i] != Reader::program && !is_whole_script)) doubt(from, to);
      for (std::size_t one = from; one < to; ++one) found_[one].follows_exec |= follows_exec;
      follows_exec |= has_item("-exec, -execdir, -ok, -okdir, xargs, parallel", base_name(words[i]));
    }
  }

  void redirection(Command& command) {
    // A here-string is input, which a shell behind ssh may run.
    const bool is_input = take("<<<");
    const bool is_document = !is_input && take("<<");
    const bool strips_tabs = is_document && take("-");
    const bool expands_twice = rest_.starts_with(">&");  // in bash
    while (is_at("<>&|")) next();
    while (is_at(" \t")) next();
    if (is_input) return add_word(command);
    const std::size_t first = found_.size();
    std::string target = word();
    if (is_document || expands_twice) doubt(first, found_.size());
    if (is_document) documents_.emplace_back(std::move(target), strips_tabs);
  }

  void here_documents() {
    for (const auto& [delimiter, strips_tabs] : std::exchange(documents_, {}))
      for (std::string line; !rest_.empty(); line.clear()) {
        while (strips_tabs && take("\t")) {
        }
        while (!rest_.empty() && !take("\n"))
          if (!placeholder(Quoting::unknown, line)) line += next();
        if (line == delimiter) break;
        is_lost_ |= line.ends_with('\\');  // the next line may not be a line of its own
      }
  }

  std::string word() {
    std::string text;
    bool is_index = false;  // of an array, and so arithmetic
    while (!rest_.empty() && !is_at(" \t\n;&|()<>")) {
      const std::size_t first = found_.size();
      if (placeholder(Quoting::unquoted, text) || expansion(text, false)) {
      } else if (take("\\")) {
        if (!take("\n")) text += next();
      } else if (take("'")) {
        while (!ends_with("'"))
          if (!placeholder(Quoting::single_quotes, text)) text += next();
      } else if (take("\"")) {
        double_quotes(text);
      } else {
        if (is_at("[]")) is_index = is_at("[");
        text += next();
      }
      if (is_index) doubt(first, found_.size());
    }
    return text;
  }

  void double_quotes(std::string& text) {
    while (!ends_with("\""))
      if (take("\\")) {
        if (!placeholder(Quoting::after_backslash_in_double_quotes, text)) text += next();
      } else if (!placeholder(Quoting::double_quotes, text) && !expansion(text, true)) {
        text += next();
      }
  }

  bool expansion(std::string& text, bool is_quoted) {
    if (take("`")) {
      escaped_text("`");
    } else if (!take("$")) {
      return false;
    } else if (take("(")) {
      parentheses();
    } else if (take("{")) {
      expression("}");
    } else if (!is_quoted && take("'")) {
      escaped_text("'");
    } else {
      is_lost_ |= is_at("[") || rest_.starts_with("\\\n");
      text += '$';
      if (is_at("$") || kind_at(rest_, texts_)) text += next();
    }
    return true;
  }

  // Backquotes, or $'...'. In the latter, dash knows no escaped quote.
  void escaped_text(std::string_view closing) {
    for (std::string text; !ends_with(closing);) {
      const bool is_escaped = take("\\");
      is_lost_ |= is_escaped && closing == "'" && is_at("'");
      if (!placeholder(Quoting::unknown, text)) next();
    }
  }

  // Arithmetic, or ${...}. Shells do not agree on what a single quote means in there.
  void expression(std::string_view closing) {
    const std::size_t first = found_.size();
    is_lost_ |= ++depth_ > k_deepest;
    for (std::string text; depth_ <= k_deepest && !ends_with(closing);) {
      is_lost_ |= is_at("'");
      if (placeholder(Quoting::unknown, text) || expansion(text, true)) continue;
      if (take("\""))
        double_quotes(text);
      else if (closing == ")" && take("("))
        expression(closing);
      else if (next() == "\\")
        next();
    }
    --depth_;
    doubt(first, found_.size());
  }

  std::string_view rest_;
  const std::size_t size_;
  const std::span<const std::string> texts_;
  std::vector<Placeholder> found_;
  std::vector<std::pair<std::string, bool>> documents_;  // that begin with the next line
  int depth_ = 0;
  bool is_in_test_ = false;     // between [[ and ]]
  bool is_lost_ = false;        // the quoting is unknown from here on
  bool is_unbalanced_ = false;  // the quoting is unknown everywhere
};

}  // namespace

bool is_posix_shell(std::string_view program) {
  return has_item(k_posix_shells, base_name(program));
}

std::vector<Reader> readers_of(std::span<const std::string> words) {
  std::vector<Reader> readers(words.size(), Reader::program);
  bool is_rsync = false;  // whose -e names ssh, but which protects the names of its files
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string_view name = base_name(words[i]);
    is_rsync |= name == "rsync";
    if (name == "su" || (name == "ssh" && !is_rsync)) {
      std::ranges::fill(std::span(readers).subspan(i + 1), Reader::joining_shell);
      break;
    }
    const bool is_posix = is_posix_shell(name);
    if (!is_posix && !has_item(k_with_other_script, name)) continue;
    const std::size_t script = is_posix ? script_of_posix_shell(words, i) : script_of_other_shell(words, i);
    if (script < words.size()) readers[script] = is_posix ? Reader::posix_shell : Reader::other_shell;
  }
  return readers;
}

std::vector<Placeholder> placeholders_in_word(std::string_view word, std::span<const std::string> texts,
                                              Quoting quoting) {
  std::vector<Placeholder> found;
  for (std::size_t at = 0; at < word.size();) {
    const auto kind = kind_at(word.substr(at), texts);
    if (kind) found.push_back({at, *kind, quoting});
    at += kind ? texts[*kind].size() : 1;
  }
  return found;
}

std::vector<Placeholder> placeholders_in_script(std::string_view script, std::span<const std::string> texts) {
  return ScriptReader(script, texts).read();
}

// Each form ends the quotes around it, because single quotes are the only ones that all shells read alike.
std::string quoted_for(Quoting quoting, std::string_view text) {
  if (quoting == Quoting::none || quoting == Quoting::unknown) return std::string(text);
  std::string quoted = single_quoted(text);
  if (quoting == Quoting::unquoted) return quoted;
  if (quoting == Quoting::single_quotes) return quoted.substr(1, quoted.size() - 2);
  return (quoting == Quoting::double_quotes ? "\"" : "\\\"") + quoted + '"';
}

bool is_plain_text(std::string_view text) {
  return percent_encode_except(text, "_./:=@%+,-").size() == text.size();
}

}  // namespace klock
