// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/memory_store.hpp"

#include "store/rules/record_text.hpp"

#include <algorithm>

namespace klock::simulation {

using rules::Change;
using rules::Entry;
using rules::Record;
using rules::State;
using rules::Time;

MemoryStore::MemoryStore(Scheduler& scheduler, Bug bug, int drift_per_mille)
    : scheduler_(scheduler),
      bug_(bug),
      drift_per_mille_(drift_per_mille),
      clock_offset_(std::chrono::seconds(1'800'000'000)) {}

Time MemoryStore::now() const {
  const auto elapsed = std::chrono::floor<Time>(scheduler_.now().time_since_epoch());
  return clock_offset_ + elapsed + elapsed * drift_per_mille_ / 1000;
}

std::vector<const Entry*> MemoryStore::entries() const {
  std::vector<const Entry*> all;
  for (const auto& [id, entry] : data_.entries) all.push_back(entry.get());
  return all;
}

const Entry* MemoryStore::find(const std::string& id) const {
  const auto found = data_.entries.find(id);
  return found == data_.entries.end() ? nullptr : found->second.get();
}

Record MemoryStore::read(const rules::Query& query) const {
  Record record;
  record.version = data_.version;
  record.header = data_.header;
  record.priority_until = data_.priority_until;
  record.now = now();
  record.entries.reserve(query.ids.empty() ? data_.entries.size() : query.ids.size());
  if (query.ids.empty())
    for (const auto& [id, entry] : data_.entries) record.entries.push_back(*entry);
  for (const std::string& id : query.ids)
    if (const Entry* entry = find(id)) record.entries.push_back(*entry);
  if (query.once && data_.marks.contains(*query.once)) record.mark = data_.marks.at(*query.once);
  if (bug_ != Bug::none) falsify(record);
  return record;
}

void MemoryStore::falsify(Record& record) const {
  if (bug_ == Bug::fence_from_clock) record.header.fence = 0;
  if (bug_ == Bug::restores_any_hold) record.header.restorable = 0;
  if (bug_ == Bug::ignores_mark) record.mark.reset();
  for (Entry& entry : record.entries) {
    if (entry.state == State::waiting) {
      if (bug_ == Bug::ignores_queue) entry.passed = true;
      if (bug_ == Bug::waits_for_the_dead) record.header.freed = record.now;
    } else if (entry.mode == Mode::exclusive
                   ? bug_ == Bug::admits_readers_to_writer
                   : bug_ == Bug::admits_extra_slot && &entry == &record.entries[0]) {
      entry.mode = Mode::shared;
    }
  }
}

bool MemoryStore::is_unchanged(std::uint64_t version, const Change& change) const {
  if (change.header) {
    const auto has_same_expiry = [&](const Change::Seen& seen) {
      const Entry* const entry = find(seen.id);
      return entry != nullptr && entry->expires == seen.expires;
    };
    return (version == data_.version || bug_ == Bug::ignores_version) &&
           (std::all_of(change.replaced.begin(), change.replaced.end(), has_same_expiry) ||
            bug_ == Bug::ignores_expiry);
  }
  if (!change.extended) return true;
  const Entry* const entry = find(change.extended->id);
  return entry != nullptr && entry->version == change.extended->version &&
         (version == data_.version || bug_ != Bug::renewal_needs_version);
}

bool MemoryStore::write(std::uint64_t version, const Change& change) {
  const bool wins = is_unchanged(version, change);
  if (wins || bug_ == Bug::logs_conflicts)
    log_.insert(log_.end(), change.events.begin(), change.events.end());
  if (!wins) return false;
  if (change.durable && bug_ != Bug::ignores_durability)
    undo_.clear();
  else
    undo_.push_back(data_);
  data_.log_size = log_.size();
  if (change.header) {
    replace(change);
  } else if (change.extended) {
    auto entry = std::make_shared<Entry>(*find(change.extended->id));
    entry->expires = std::max(entry->expires, change.extended->expires);
    data_.entries.at(change.extended->id) = std::move(entry);
  }
  return true;
}

std::uint64_t MemoryStore::claim_priority(Time time) {
  const Time rest = data_.priority_until - now();
  if (data_.version == 0 || (rest > Time() && rest <= rules::k_longest_priority)) return 0;
  undo_.push_back(data_);
  data_.priority_until = now() + time;
  return data_.version = ++last_version_;
}

// Only some changes pass through their stored form, because parsing takes longer than all the rest.
void MemoryStore::replace(const Change& change) {
  const bool as_text = scheduler_.random().one_in(8);
  data_.version = ++last_version_;
  data_.priority_until = {};
  data_.header = as_text ? rules::parse_header(rules::header_text(*change.header)) : *change.header;
  for (const std::string& id : change.erased) data_.entries.erase(id);
  for (const Entry& put : change.put) {
    auto entry = std::make_shared<Entry>(as_text ? rules::parse_entry(rules::entry_text(put)) : put);
    entry->id = put.id;
    entry->version = data_.version;
    entry->expires = put.expires;
    data_.entries[put.id] = std::move(entry);
  }
  if (!change.mark) return;
  rules::StoredMark& mark = data_.marks[change.mark->key];
  mark = rules::parse_mark(rules::mark_text(*change.mark));
  mark.key = change.mark->key;
  mark.expires = change.mark->expires;
}

void MemoryStore::crash() {
  const std::size_t kept = scheduler_.random().below(undo_.size() + 1);
  if (kept < undo_.size()) {
    data_ = std::move(undo_[kept]);
    log_.resize(data_.log_size);
  }
  undo_.clear();
}

void MemoryStore::delete_entry(const std::string& id) {
  data_.entries.erase(id);
  undo_.clear();
}

}  // namespace klock::simulation
