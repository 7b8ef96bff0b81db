// SPDX-License-Identifier: MIT
#include "jobs/mark_kinds.hpp"

#include "util/text/unicode.hpp"

namespace klock {
namespace {

constexpr std::string_view k_start_word = " started ";
// Unlike a space, it survives a shell's loop over the keys of a store.
constexpr char k_key_separator = '\x1f';
constexpr std::size_t k_longest_stored_word = 700;

MarkName mark_beside(const MarkName& work, MarkKind kind) {
  return {work.lock, spell_mark_key({kind, work.key})};
}

}  // namespace

MarkName ItemStart::as_mark() const {
  return mark_beside(work, MarkKind::start);
}

MarkName PauseName::as_mark() const {
  return {lock, k_pause_key};
}

Result<std::optional<Pause>> read_pause(MarkStore& marks, const LockName& lock, Instant deadline) {
  return marks.mark(lock, k_pause_key, deadline);
}

MarkName DrainRequest::as_mark() const {
  return {batch, " drain " + invocation};
}

MarkName ReportName::as_mark() const {
  return {batch, " report " + place};
}

std::string Witness::id_in(const MarkNote& note) {
  return note.file;
}

MarkNote Witness::note() const {
  return {.file = id};
}

MarkName Witness::as_mark() const {
  return mark_beside(work, MarkKind::witness);
}

MarkName Witness::as_further_mark() const {
  return {work.lock, as_mark().key + '.' + id};
}

MarkName Waiver::as_mark() const {
  return mark_beside(work, MarkKind::waiver);
}

std::string spell_mark_key(const MarkKey& key) {
  switch (key.kind) {
    case MarkKind::preview:
      return key.key + k_key_separator + "echo";
    case MarkKind::start:
      return std::string(k_start_word) + key.key;
    case MarkKind::pause:
      return k_pause_key;
    case MarkKind::witness:
      return key.key + k_key_separator + "witness";
    case MarkKind::waiver:
      return key.key + k_key_separator + "waiver";
    case MarkKind::work:
    case MarkKind::other:
      break;
  }
  return key.key;
}

MarkKey parse_mark_key(std::string_view stored) {
  using enum MarkKind;
  if (stored == k_pause_key) return {pause};
  const bool is_start = stored.starts_with(k_start_word);
  if (is_start) stored.remove_prefix(k_start_word.size());
  const std::string key(stored.substr(0, stored.find(k_key_separator)));
  if (!is_stored_word(key)) return {other};
  if (key == stored) return {is_start ? start : work, key};
  if (stored.starts_with(spell_mark_key({witness, key}))) return {witness, key};
  for (const MarkKind kind : {preview, waiver})
    if (stored == spell_mark_key({kind, key})) return {kind, key};
  return {other, key};
}

bool is_stored_word(std::string_view text) {
  if (text.empty() || text.size() > k_longest_stored_word) return false;
  for (CodePoint point; !text.empty(); text.remove_prefix(point.length)) {
    point = decode_utf8(text);
    if (point.length == 0 || point.value == ' ' || is_control(point.value)) return false;
  }
  return true;
}

}  // namespace klock
