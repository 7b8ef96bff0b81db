// SPDX-License-Identifier: MIT
#include "app/lookup/item_name.hpp"

#include "util/text/digest.hpp"
#include "util/text/percent.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_batch_name = 120;
constexpr std::size_t k_longest_item_name = 200;
constexpr std::size_t k_item_digest_size = 40;

// Appends `item` to `name`, with escapes for all but letters, digits and `safe`. Returns false if only the
// beginning fits into `size` bytes.
bool append_encoded(std::string& name, std::string_view item, std::string_view safe, std::size_t size) {
  for (const char c : item) {
    const bool is_safe = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                         safe.find(c) != safe.npos;
    if (name.size() + (is_safe ? 1 : 3) > size) return false;
    if (is_safe)
      name += c;
    else
      name += percent_escape(c);
  }
  return true;
}

std::string cut_with_digest(std::string name, std::string_view item, std::string_view safe) {
  append_encoded(name, item, safe, k_longest_item_name - k_item_digest_size - 1);
  return name + '~' + sha256_hex(item).substr(0, k_item_digest_size);
}

}  // namespace

Result<ItemNames> ItemNames::make(const std::string& prefix, const std::string& name) {
  KLOCK_TRY(batch, make_lock_name(prefix, name, {}));
  if (batch.name.size() > k_longest_batch_name)
    return failure(ErrorKind::usage, "the name of a batch is longer than 120 bytes",
                   "the rest of a lock's name is for the item");
  ItemNames names(prefix, std::move(batch));
  KLOCK_CHECK(make_lock_name(prefix, names.with_digest({}), {}));
  return names;
}

// Without further colons, the name cannot be among those that klock reserves for its own records.
std::string ItemNames::with_digest(std::string_view item) const {
  return cut_with_digest(batch_.name + ':', item, "/.-_@+=");
}

LockName ItemNames::lock_of(std::string_view item) const {
  if (std::string name = batch_.name + ':'; append_encoded(name, item, "/.:-_@+=", k_longest_item_name))
    if (auto lock = make_lock_name(prefix_, name, {})) return *std::move(lock);
  return *make_lock_name(prefix_, with_digest(item), {});
}

// A cut name does not give its item back, and falls short of the limit by less than one escape.
bool ItemNames::is_encoded(std::string_view text) const {
  const std::string_view head = text.substr(0, text.find('~'));
  const std::string name = batch_.name + ':' + std::string(text);
  const auto item = percent_decode(head);
  if (!item || name.size() > k_longest_item_name) return false;
  const bool has_digest = text.size() == head.size() + 1 + k_item_digest_size &&
                          text.find_first_not_of("0123456789abcdef", head.size() + 1) == text.npos;
  return (has_digest && name.size() + 3 > k_longest_item_name) || lock_of(*item).name == name;
}

std::string output_name_of(std::string_view item) {
  std::string name;
  if (!append_encoded(name, item, ".:-_@+=", k_longest_item_name)) name = cut_with_digest({}, item, ".-_@+=");
  return name + ".log";
}

}  // namespace klock
