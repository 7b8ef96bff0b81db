// SPDX-License-Identifier: MIT
#include "app/lookup/item_name.hpp"

#include "util/text/digest.hpp"
#include "util/text/percent.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_batch_name = 120;
constexpr std::size_t k_longest_item_name = 200;
constexpr std::size_t k_item_digest_size = 40;

// Returns `name`, as much of the encoded `item` as fits, and the item's digest. No escape is cut.
std::string cut_with_digest(std::string name, std::string_view item, std::string_view safe) {
  const std::string encoded = percent_encode_except(item, safe);
  std::size_t size = k_longest_item_name - k_item_digest_size - 1 - name.size();
  if (const std::size_t escape = encoded.rfind('%', size - 1); escape != encoded.npos && escape + 3 > size)
    size = escape;
  return name.append(encoded, 0, size) + '~' + sha256_hex(item).substr(0, k_item_digest_size);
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
  if (const std::string name = batch_.name + ':' + percent_encode_except(item, "/.:-_@+=");
      name.size() <= k_longest_item_name)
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
  const std::string name = percent_encode_except(item, ".:-_@+=");
  return (name.size() <= k_longest_item_name ? name : cut_with_digest({}, item, ".-_@+=")) + ".log";
}

}  // namespace klock
