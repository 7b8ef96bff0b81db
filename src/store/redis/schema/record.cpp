// SPDX-License-Identifier: MIT
#include "store/redis/schema/record.hpp"

#include "lease/stored_json.hpp"
#include "store/redis/schema/foreign.hpp"
#include "util/text/number.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

constexpr std::size_t k_max_text = 1000;

constexpr std::int64_t k_longest_ttl_ms = 100'000'000'000;  // three years; more could overflow a Duration

constexpr std::string_view k_slots_word = "slots";

template <class Entry>
void take_mode(std::string_view text, Entry& entry) {
  const ModeText mode = parse_mode(text);
  entry.mode = mode.mode;
  entry.slots = mode.slots;
}

// Reads the space-separated words with which an entry begins.
class Words {
 public:
  explicit Words(std::string_view text) : text_(text) {}
  std::string_view next() {
    const auto end = text_.find(' ');
    if (end == std::string_view::npos) good_ = false;
    const std::string_view word = text_.substr(0, end);
    text_.remove_prefix(std::min(text_.size(), word.size() + 1));
    return word;
  }
  template <class Number>
  Number number() {
    const auto value = to_number<Number>(next());
    if (!value) good_ = false;
    return value.value_or(0);
  }
  std::string_view rest() const { return text_; }
  bool good() const { return good_; }

 private:
  std::string_view text_;
  bool good_ = true;
};

std::optional<Occupant> hold_occupant(std::string_view text, std::int64_t now_ms) {
  const auto entry = parse_hold_entry(text);
  if (!entry) return std::nullopt;
  Occupant result;
  result.holder.since_wall_ms = entry->since_ms;
  result.holder.held = Milliseconds(std::max<std::int64_t>(now_ms - entry->since_ms, 0));
  result.holder.fence = leading_number<std::uint64_t>(entry->fence);
  take_mode(entry->mode, result);
  result.holder.shares = result.mode != Mode::exclusive;
  result.holder.in_slot = result.mode == Mode::slots;
  result.holder.cooldown = entry->state == HoldState::cooldown;
  result.holder.may_run_elsewhere =
      entry->state == HoldState::left;  // the hosts of joined runs are not stored
  Details details = parse_details(entry->details);
  if (details.ttl > Milliseconds(0) && (entry->state == HoldState::run || entry->state == HoldState::script))
    result.holder.ttl = details.ttl;
  result.lacks_pubsub = details.lacks_pubsub;
  result.name = std::move(details.name);
  result.holder.who = std::move(details.who);
  return result;
}

std::optional<Occupant> granted_occupant(std::string_view entry) {
  auto wait = parse_wait_entry(entry);
  if (!wait) return std::nullopt;
  Occupant result;
  result.mode = wait->mode;
  result.slots = wait->slots;
  result.holder.shares = result.mode != Mode::exclusive;
  Details details = parse_details(wait->details);
  result.name = std::move(details.name);
  result.holder.who = std::move(details.who);
  return result;
}

Occupant foreign_occupant(const KeySnapshot& seen) {
  const ForeignKey key{seen.key, seen.type, seen.value, seen.size, seen.members};
  Occupant result;
  result.holder.foreign = true;
  result.holder.what = describe_foreign(key);
  result.holder.client = probable_client(key);
  return result;
}

}  // namespace

std::string details_json(const LockName& lock, const ProcessInfo& who, bool lacks_pubsub, Duration ttl) {
  JsonWriter json;
  json.add("name", lock.name);
  json.add_person(who);
  if (!who.group.empty()) json.add("group", who.group);
  json.add_flags(who);
  // The order matters: for an open hold in the statistics, scripts/open.lua may cut off the fields below.
  if (!who.message.empty()) json.add("message", first_bytes(who.message, k_max_text));
  if (!who.origin.empty()) json.add("origin", who.origin);
  if (!who.command.empty()) json.add("command", shortened(who.command, k_max_text));
  if (ttl > Duration::zero()) json.add("ttl", std::chrono::ceil<Milliseconds>(ttl).count());
  if (lacks_pubsub) json.add_flag("mute", true);
  return json.text();
}

Details parse_details(std::string_view text) {
  const StoredJson json(text);
  return {json.text("name"), json.person(), json.flag("mute"),
          Milliseconds(std::min(json.number("ttl"), k_longest_ttl_ms))};
}

std::int64_t milliseconds_of(const Reply& time) {
  return time.items.size() == 2 ? time.number_at(0) * 1000 + time.number_at(1) / 1000 : wall_ms();
}

std::string mode_text(Mode mode, std::size_t slots) {
  if (mode == Mode::slots) return std::string(k_slots_word) + std::to_string(slots);
  return std::string(mode_name(mode));
}

ModeText parse_mode(std::string_view text) {
  ModeText mode;
  if (text == "shared") mode.mode = Mode::shared;
  if (!text.starts_with(k_slots_word)) return mode;
  mode.mode = Mode::slots;
  text.remove_prefix(k_slots_word.size());
  mode.slots = leading_number<std::size_t>(text);
  return mode;
}

std::string mark_json(const ProcessInfo& who, bool is_fixed, const MarkNote& note, std::int64_t until_ms,
                      std::int64_t since_ms) {
  JsonWriter json;
  json.add_person(who);
  json.add("message", first_bytes(who.message, k_max_text));
  json.add("since_ms", since_ms);
  if (until_ms != 0) json.add("until_ms", until_ms);
  if (is_fixed) json.add_flag("fixed", true);
  json.add_note(note);
  return json.text();
}

Mark parse_mark(std::string_view key, std::string_view text, std::int64_t pttl) {
  const StoredJson json(text);
  Mark mark{std::string(key),   json.person(), json.number("since_ms"), std::nullopt, json.number("until_ms"),
            json.flag("fixed"), json.note()};
  if (pttl >= 0) mark.expires_in = Milliseconds(pttl);
  return mark;
}

std::optional<Pause> parse_pause(const Reply& value) {
  if (value.type != Reply::Type::string || value.text.empty()) return std::nullopt;
  return parse_mark(k_pause_key, value.text, -1);
}

std::string request_json(const StopRequest& request, std::string_view id) {
  JsonWriter json;
  json.add("by", first_bytes(request.by, k_max_text));
  json.add("id", id);
  json.add_flag("replaces", request.replaces);
  json.add("reason", shortened(request.reason, k_max_text));
  return json.text();
}

std::optional<StoredRequest> parse_request(std::string_view text) {
  const StoredJson json(text);
  if (!json.is_object()) return std::nullopt;
  return StoredRequest{json.stop_request(), json.text("id")};
}

std::optional<HoldEntry> parse_hold_entry(std::string_view text) {
  Words words(text);
  HoldEntry entry;
  entry.since_ms = words.number<std::int64_t>();
  const auto fence = words.number<std::uint64_t>();
  entry.fence = std::to_string(fence);
  entry.mode = words.next();
  entry.min_hold_ms = words.number<std::int64_t>();
  entry.state = words.next();
  if (!words.good()) return std::nullopt;
  entry.details = words.rest();
  return entry;
}

std::string hold_entry_text(const HoldEntry& entry) {
  return std::to_string(entry.since_ms) + " " + entry.fence + " " + entry.mode + " " +
         std::to_string(entry.min_hold_ms) + " " + entry.state + " " + entry.details;
}

std::optional<WaitEntry> parse_wait_entry(std::string_view entry) {
  Words words(entry);
  WaitEntry wait;
  wait.alive_until_ms = words.number<std::int64_t>();
  wait.since_ms = words.number<std::int64_t>();
  words.next();  // skip the waiter's ttl
  wait.polls = words.next() == Flag::yes;
  take_mode(words.next(), wait);
  if (!words.good()) return std::nullopt;
  wait.details = words.rest();
  return wait;
}

Occupant occupant(const KeySnapshot& seen) {
  auto known = hold_occupant(seen.hold_entry, seen.now_ms);
  if (!known) known = granted_occupant(seen.wait_entry);
  Occupant result = known ? *std::move(known) : foreign_occupant(seen);
  result.holder.id = (result.holder.foreign ? seen.digest : seen.value).substr(0, Token::k_id_size);
  result.holder.fingerprint = seen.digest;
  if (seen.pttl >= 0) result.holder.expires_in = Milliseconds(seen.pttl);
  return result;
}

}  // namespace klock::redis
