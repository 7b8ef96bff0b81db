// SPDX-License-Identifier: MIT
#include "app/items/item_name.hpp"

#include "util/text/digest.hpp"
#include "util/text/percent.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_batch_name = 120;
constexpr std::size_t k_longest_item_name = 200;
constexpr std::size_t k_item_digest_size = 40;

// Returns `name`, as much of the encoded `shown` as fits, and the digest of `text`. No escape is cut.
std::string cut_with_digest(std::string name, std::string_view shown, std::string_view text,
                            std::string_view safe) {
  const std::string encoded = percent_encode_except(shown.substr(0, k_longest_item_name), safe);
  std::size_t size = k_longest_item_name - k_item_digest_size - 1 - name.size();
  if (const std::size_t escape = encoded.rfind('%', size - 1); escape != encoded.npos && escape + 3 > size)
    size = escape;
  return name.append(encoded, 0, size) + '~' + sha256_hex(text).substr(0, k_item_digest_size);
}

}  // namespace

std::string_view bare_item(std::string_view item, bool keeps_spaces) {
  if (const std::size_t first = item.find_first_not_of(' '); !keeps_spaces && first != item.npos)
    item.remove_prefix(first);
  while (item.starts_with("./") && item.find_first_not_of('/', 1) != item.npos)
    item.remove_prefix(item.find_first_not_of('/', 1));
  return item;
}

std::string identity_of(std::string_view item, bool keeps_spaces) {
  return without_url_password(bare_item(item, keeps_spaces));
}

std::string shown_item(std::string_view item, std::size_t longest) {
  constexpr std::size_t k_shown_digits = 8;
  const std::string masked = masked_urls(item);
  return shortened(masked, longest) +
         (masked == item ? "" : '~' + sha256_hex(identity_of(item, false)).substr(0, k_shown_digits));
}

Result<ItemNames> ItemNames::make(const std::string& prefix, const std::string& name, bool keeps_spaces) {
  KLOCK_TRY(batch, make_lock_name(prefix, name, {}));
  if (batch.name.size() > k_longest_batch_name)
    return failure(ErrorKind::usage, "the name of a batch is longer than 120 bytes",
                   "the rest of a lock's name is for the item");
  ItemNames names(prefix, std::move(batch), keeps_spaces);
  KLOCK_CHECK(make_lock_name(prefix, names.with_digest({}, {}), {}));
  return names;
}

// Without further colons, the name cannot be among those that klock reserves for its own records.
std::string ItemNames::with_digest(std::string_view shown, std::string_view text) const {
  return cut_with_digest(batch_.name + ':', shown, text, "/.-_@+=");
}

LockName ItemNames::lock_of_text(std::string_view text) const {
  if (const std::string name =
          batch_.name + ':' + percent_encode_except(text.substr(0, k_longest_item_name), "/.:-_@+=");
      name.size() <= k_longest_item_name)
    if (auto lock = make_lock_name(prefix_, name, {})) return *std::move(lock);
  return *make_lock_name(prefix_, with_digest(text, text), {});
}

LockName ItemNames::lock_of(std::string_view item) const {
  const std::string identity = identity_of(item, keeps_spaces_);
  if (!has_url_secret(identity)) return lock_of_text(identity);
  return *make_lock_name(prefix_, with_digest(masked_urls(identity), identity), {});
}

std::vector<LockName> ItemNames::all_locks_of(std::string_view item) const {
  std::vector<LockName> locks{lock_of(item)};
  const std::string_view bare = bare_item(item, keeps_spaces_);
  if (has_url_secret(bare)) locks.push_back(lock_of_text(bare));
  const std::string dotted = "./" + std::string(bare);
  if (item != bare && item != dotted) locks.push_back(lock_of_text(item));
  // An absolute path with a dot in front is another file.
  if (bare_item(dotted, true) == bare) locks.push_back(lock_of_text(dotted));
  return locks;
}

std::vector<LockName> ItemNames::all_locks_typed_as(std::string_view text) const {
  const std::string_view head = text.substr(0, text.find('~'));
  const std::string name = batch_.name + ':' + std::string(text);
  const auto item = name.size() <= k_longest_item_name ? percent_decode(head) : std::nullopt;
  if (item && lock_of_text(*item).name == name) return ItemNames(prefix_, batch_, true).all_locks_of(*item);
  const bool has_digest = text.size() == head.size() + 1 + k_item_digest_size &&
                          text.find_first_not_of("0123456789abcdef", head.size() + 1) == text.npos;
  // A cut name falls short of the limit by less than one escape.
  if (item && has_digest && (name.size() + 3 > k_longest_item_name || item->find("***") != item->npos))
    return {};
  return all_locks_of(text);
}

std::string ItemNames::output_name_of(std::string_view item) const {
  const std::string identity = identity_of(item, keeps_spaces_);
  const std::string name = percent_encode_except(identity, ".:-_@+=");
  const bool is_whole = name.size() <= k_longest_item_name && !has_url_secret(identity);
  return (is_whole ? name : cut_with_digest({}, masked_urls(identity), identity, ".-_@+=")) + ".log";
}

}  // namespace klock
