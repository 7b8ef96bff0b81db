// SPDX-License-Identifier: MIT
// The advice that goes with an error or a finding. It may offer a klock command, which the user should be
// able to paste. A store does not know the options that lead to it, so the hint notes where they belong.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace klock {

// A hint for a constant or a table. `subcommand` is empty if it offers no command.
struct FixedHint {
  constexpr FixedHint(const char* text) : before(text) {}  // NOLINT(google-explicit-constructor)
  constexpr FixedHint(const char* text, const char* offered, const char* rest)
      : before(text), subcommand(offered), after(rest) {}

  std::string_view before, subcommand, after;
};

struct Hint {
  Hint() = default;
  Hint(const char* plain) : text(plain) {}             // NOLINT(google-explicit-constructor)
  Hint(std::string plain) : text(std::move(plain)) {}  // NOLINT(google-explicit-constructor)
  Hint(FixedHint fixed) { append(fixed); }             // NOLINT(google-explicit-constructor)

  // Of several commands, the last one gets the options.
  Hint& append(FixedHint more) {
    text += more.before;
    if (!more.subcommand.empty()) options_at = text.append("klock ").append(more.subcommand).size();
    text += more.after;
    return *this;
  }

  std::string text;
  std::optional<std::size_t> options_at;  // in `text`: the end of the offered subcommand
};

}  // namespace klock
