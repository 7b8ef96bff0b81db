// SPDX-License-Identifier: MIT
#include "fuzz/fuzz.hpp"
#include "lease/name.hpp"
#include "output/escape.hpp"
#include "output/shell_quote.hpp"
#include "store/redis/client/cluster.hpp"
#include "store/redis/schema/keys.hpp"
#include "util/text/unicode.hpp"

#include <string>

using namespace klock;

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text(fuzz::text_of(data, size));
  fuzz::require(terminal_safe(terminal_safe(text)) == terminal_safe(text), "what is safe stays as it is");
  for (const char c : escape_text(text))
    fuzz::require(static_cast<unsigned char>(c) >= 0x20 && c != 0x7f, "no control characters are shown");
  const std::string word = shell_quoted(text);
  fuzz::require(!word.empty(), "an empty word is one too");

  const std::string normal = normal_spelling(text);
  fuzz::require(normal.size() <= 3 * text.size(), "at most three times as long");
  fuzz::require(normal_spelling(normal) == normal, "what is normal stays as it is");

  if (!check_lock_name(text)) return 0;
  const std::string hyphenated = std::string(text).insert(first_bytes(text, size / 2).size(), "\u00ad");
  fuzz::require(normal_spelling(hyphenated) == normal, "what cannot be seen makes no difference");
  fuzz::require(!text.empty() && (text.size() <= 200 || normal.size() <= 200), "1 to 200 bytes");
  fuzz::require(escape_text(text).find("\\x") == std::string::npos || text.find('\\') != std::string::npos,
                "names are valid UTF-8");
  const auto lock = make_lock_name("klock:", text, {});
  if (const auto twin = make_lock_name("klock:", normal, {}))
    fuzz::require(lock && lock->key == twin->key, "names that look the same are one lock");
  if (!lock) return 0;
  const redis::LockKeys keys(lock->key, "klock:");
  const std::uint16_t slot = redis::slot_of(keys.key);
  for (const std::string_view key : keys.own("once"))
    fuzz::require(key == "once" || redis::slot_of(key) == slot, "all keys of a lock lie in one slot");
  return 0;
}
