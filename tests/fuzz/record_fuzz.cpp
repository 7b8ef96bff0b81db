// SPDX-License-Identifier: MIT
#include "fuzz/fuzz.hpp"
#include "store/rules/record_text.hpp"
#include "store/rules/rules.hpp"
#include "store/rules/summary.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <string>

using namespace klock;
using namespace klock::rules;

namespace {

constexpr Time k_now = std::chrono::seconds(1000);

Claim claim_of(const char* token, Mode mode) {
  Claim claim;
  claim.lock = {"x", "klock:x"};
  claim.token.value = token;
  claim.mode = mode;
  claim.slots = mode == Mode::slots ? 2 : 0;
  claim.ttl = claim.min_hold = std::chrono::seconds(15);
  claim.reclaim = true;
  claim.ancestors = {Token{"outer"}};
  return claim;
}

// The first line is the header. Each other line is an entry's expiry, a space, and its text. The first entry
// is the caller's, the second its ancestor's, and the others have their numbers as ids.
Record record_of(std::string_view text) {
  Record record;
  record.now = k_now;
  for (const std::string& line : split_at(text, '\n')) {
    if (std::exchange(record.version, 1) == 0) {
      record.header = parse_header(line);
      continue;
    }
    const std::size_t number = record.entries.size();
    Entry& entry = record.entries.emplace_back(parse_entry(line.substr(line.find(' ') + 1)));
    entry.id = number < 2 ? entry_id({number == 0 ? "own" : "outer"}) : std::to_string(number);
    entry.expires = Time(leading_number<std::int64_t>(line));
  }
  return record;
}

void check_texts(const Change& change) {
  for (const Entry& entry : change.put) {
    const std::string text = entry_text(entry);
    fuzz::require(std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; }),
                  "an entry is stored in printable ASCII");
    const Entry again = parse_entry(text);
    fuzz::require(again.state == entry.state && again.mode == entry.mode && again.fence == entry.fence &&
                      again.stop.has_value() == entry.stop.has_value(),
                  "an entry that is written again means the same");
  }
}

void apply_rules(const Record& record, Caller caller) {
  const auto attempted = attempt(record, caller, true);
  check_texts(attempted.change);
  const auto& events = attempted.change.events;
  if (!events.empty() && events.back().kind == EventKind::acquired)
    for (const Entry& entry : record.entries)
      fuzz::require(!entry.occupies() || entry.expires <= k_now ||
                        (entry.mode != Mode::exclusive && caller.claim.mode != Mode::exclusive) ||
                        caller.claim.mode == Mode::shared,  // a nested reader follows its ancestor
                    "nobody takes a lock beside an incompatible hold");
  caller.started = true;
  for (const bool by_token : {true, false}) {
    caller.claim.by_token = by_token;
    if (!by_token) caller.memory = attempted.memory;
    for (const Record& later : {record, Record{}}) {
      check_texts(renew(later, caller, Hold::Extend::yes).change);
      check_texts(release(later, caller, {EventKind::released}, false).change);
    }
  }
}

}  // namespace

// What a store of the rules keeps, and others may have damaged: the record of a lock, a mark, statistics.
int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text = fuzz::text_of(data, size);
  Record record = record_of(text);
  apply_rules(record, Caller(claim_of("own", static_cast<Mode>(size % 3))));
  const std::vector<Holder> holders = state_of(record, {}).holders;
  for (const auto how : {EvictionRequest::How::ask, EvictionRequest::How::remove})
    check_texts(evict(record, {{}, {"root", "stuck"}, how}, holders).change);
  record.mark = parse_mark(text);
  record.mark->expires = 2 * k_now;
  mark_of(record);
  Summary summary(text);
  for (const Event& event : sweep(record).events) summary.add(event);
  Summary(summary.text()).groups(0);
  return 0;
}
