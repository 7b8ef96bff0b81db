// SPDX-License-Identifier: MIT
#include "store/rules/record_text.hpp"

#include "lease/stored_json.hpp"
#include "util/text/digest.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>
#include <array>

namespace klock::rules {
namespace {

constexpr std::size_t k_id_digits = 32;
constexpr std::size_t k_longest_text = 1000;
// The year 9999. Sums of a few such times do not overflow.
constexpr std::int64_t k_latest_us = 253'402'300'799'999'999;

// In the order of the enumerators. An unknown word stands for the first.
constexpr std::array<std::string_view, 6> k_states{"held", "left", "cooldown", "joined", "waiting", "ended"};
constexpr std::array<std::string_view, 3> k_owners{"run", "script", "nobody"};

template <class Enum, std::size_t N>
Enum enumerator(const std::array<std::string_view, N>& words, const std::string& word) {
  const auto found = std::find(words.begin(), words.end(), word);
  return static_cast<Enum>(found == words.end() ? 0 : found - words.begin());
}

Time time_of(const StoredJson& json, const char* member) {
  return Time(std::min(json.number(member), k_latest_us));
}

void add_process_info(JsonWriter& json, const ProcessInfo& who) {
  json.add_person(who);
  json.add("origin", who.origin);
  json.add("group", who.group);
  json.add_flags(who);
  if (!who.message.empty()) json.add("message", first_bytes(who.message, k_longest_text));
  if (!who.command.empty()) json.add("command", shortened(who.command, k_longest_text));
}

}  // namespace

std::string entry_id(const Token& token) {
  return sha256_hex(token.value).substr(0, k_id_digits);
}

std::string entry_text(const Entry& entry) {
  JsonWriter json;
  json.add("state", k_states.at(static_cast<std::size_t>(entry.state)));
  json.add("owner", k_owners.at(static_cast<std::size_t>(entry.owner)));
  json.add("name", entry.lock.name);
  json.add("key", entry.lock.key);
  json.add("id", entry.public_id);
  json.add("mode", mode_name(entry.mode));
  json.add("since_us", entry.since.count());
  json.add("ttl_us", entry.ttl.count());
  if (entry.slots != 0) json.add_unsigned("slots", entry.slots);
  if (entry.fence != 0) json.add_unsigned("fence", entry.fence);
  if (entry.min_hold != Time()) json.add("min_hold_us", entry.min_hold.count());
  if (!entry.parent.empty()) json.add("parent", entry.parent);
  if (entry.ticket != Time()) json.add("ticket", entry.ticket.count());
  if (entry.asleep) json.add_flag("asleep", true);
  if (entry.passed) json.add_flag("passed", true);
  if (entry.stop) {
    json.add("stop_by", entry.stop->by);
    json.add("stop_reason", first_bytes(entry.stop->reason, k_longest_text));
    json.add_flag("stop_released", entry.stop->released);
    json.add_flag("stop_replaces", entry.stop->replaces);
  }
  add_process_info(json, entry.who);
  return json.ascii_text();
}

Entry parse_entry(std::string_view text) {
  const StoredJson json(text);
  Entry entry;
  entry.state = enumerator<State>(k_states, json.text("state"));
  entry.owner = enumerator<Owner>(k_owners, json.text("owner"));
  entry.lock = {json.text("name"), json.text("key")};
  entry.public_id = json.text("id");
  entry.who = json.person();
  entry.mode = json.mode("mode");
  entry.slots = static_cast<std::size_t>(json.number("slots"));
  entry.since = time_of(json, "since_us");
  entry.ttl = time_of(json, "ttl_us");
  entry.min_hold = time_of(json, "min_hold_us");
  entry.fence = static_cast<std::uint64_t>(json.number("fence"));
  entry.parent = json.text("parent");
  entry.ticket = time_of(json, "ticket");
  entry.asleep = json.flag("asleep");
  entry.passed = json.flag("passed");
  if (json.has("stop_by")) entry.stop = json.stop_request("stop_");
  return entry;
}

std::string header_text(const Header& header) {
  JsonWriter json;
  json.add_unsigned("fence", header.fence);
  json.add_unsigned("restorable", header.restorable);
  json.add("freed_us", header.freed.count());
  return json.text();
}

Header parse_header(std::string_view text) {
  const StoredJson json(text);
  return {static_cast<std::uint64_t>(json.number("fence")),
          static_cast<std::uint64_t>(json.number("restorable")), time_of(json, "freed_us")};
}

std::string mark_text(const StoredMark& mark) {
  JsonWriter json;
  json.add("since_us", mark.since.count());
  add_process_info(json, mark.who);
  if (mark.is_fixed) json.add_flag("fixed", true);
  json.add_note(mark.note);
  return json.ascii_text();
}

StoredMark parse_mark(std::string_view text) {
  const StoredJson json(text);
  return {{}, json.person(), time_of(json, "since_us"), {}, json.flag("fixed"), json.note()};
}

}  // namespace klock::rules
