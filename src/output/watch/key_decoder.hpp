// SPDX-License-Identifier: MIT
// Decodes the bytes that a terminal sends into key presses, for `klock watch`.
#pragma once

#include <optional>
#include <string>

namespace klock {

enum class Key {
  text,  // a character
  enter,
  escape,
  backspace,
  erase_line,  // Ctrl-U
  up,
  down,
  page_up,
  page_down,
  home,
  end,
  other  // a key that `klock watch` does not use
};

struct KeyPress {
  Key key = Key::other;
  std::string text = {};  // the character of a Key::text: valid UTF-8, and no ASCII control character
};

// Removes the first key press from `input`, the bytes that a terminal has sent. Returns nullopt if `input` is
// empty or has only the beginning of a sequence. `complete` says that no more bytes will come, so a partial
// sequence is consumed too: a lone ESC is the Esc key.
std::optional<KeyPress> take_key(std::string& input, bool complete);

}  // namespace klock
