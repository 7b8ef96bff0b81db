// SPDX-License-Identifier: MIT
#include "store/rules/summary.hpp"

#include "lease/event_json.hpp"
#include "lease/stored_json.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <array>

namespace klock::rules {
namespace {

constexpr std::int64_t k_month_ms = std::int64_t{30} * 86'400'000;
constexpr std::size_t k_most_turned_away = 4096;
constexpr std::size_t k_digest_digits = 8;

template <class Member>
struct Field {
  const char* name;
  Member GroupStatistics::*member;
};
constexpr std::array<Field<std::uint64_t>, 5> k_counters{
    {{"refused", &GroupStatistics::refused},
     {"succeeded", &GroupStatistics::succeeded},
     {"failed", &GroupStatistics::failed},
     {"ttl_ms", &GroupStatistics::ttl_ms},
     {"unrenewed_ttl_ms", &GroupStatistics::unrenewed_ttl_ms}}};
constexpr std::array<Field<std::int64_t>, 3> k_times{
    {{"since_ms", &GroupStatistics::since_wall_ms},
     {"last_success_ms", &GroupStatistics::last_success_wall_ms},
     {"last_failure_ms", &GroupStatistics::last_failure_wall_ms}}};
constexpr std::array<Field<Histogram>, 4> k_histograms{{{"waited", &GroupStatistics::waited},
                                                        {"held", &GroupStatistics::held},
                                                        {"unrenewed", &GroupStatistics::unrenewed},
                                                        {"late", &GroupStatistics::late}}};

// For example "sum:70 max:40 20:1 22:1": the buckets that are not empty, with their counts.
std::string histogram_text(const Histogram& times) {
  std::string text = "sum:" + std::to_string(times.sum_ms) + " max:" + std::to_string(times.max_ms);
  for (std::size_t i = 0; i < times.counts.size(); ++i)
    if (times.counts.at(i) != 0) text += ' ' + std::to_string(i) + ':' + std::to_string(times.counts.at(i));
  return text;
}

Histogram parse_histogram(std::string_view text) {
  Histogram times;
  for (const std::string& word : split_at(text, ' ')) {
    const std::string name = word.substr(0, word.find(':'));
    const auto value = number_after<std::uint64_t>(word, ":");
    if (name == "sum") times.sum_ms = value;
    if (name == "max") times.max_ms = value;
    if (const auto bucket = to_number<std::size_t>(name); bucket && *bucket < Histogram::k_buckets)
      times.counts.at(*bucket) = value;
  }
  return times;
}

std::string name_of_kind(std::size_t kind) {
  return std::string(event_name(static_cast<EventKind>(kind)));
}

void add_figures(JsonWriter& json, const GroupStatistics& figures) {
  for (std::size_t kind = 0; kind < figures.counts.size(); ++kind)
    if (figures.counts.at(kind) != 0) json.add_unsigned(name_of_kind(kind).c_str(), figures.counts.at(kind));
  for (const auto& [name, member] : k_counters) json.add_unsigned(name, figures.*member);
  for (const auto& [name, member] : k_times) json.add(name, figures.*member);
  for (const auto& [name, member] : k_histograms)
    if ((figures.*member).total() != 0) json.add(name, histogram_text(figures.*member));
}

GroupStatistics parse_figures(const StoredJson& json) {
  GroupStatistics figures;
  for (std::size_t kind = 0; kind < figures.counts.size(); ++kind)
    figures.counts.at(kind) = static_cast<std::uint64_t>(json.number(name_of_kind(kind).c_str()));
  for (const auto& [name, member] : k_counters)
    figures.*member = static_cast<std::uint64_t>(json.number(name));
  for (const auto& [name, member] : k_times) figures.*member = json.number(name);
  for (const auto& [name, member] : k_histograms) figures.*member = parse_histogram(json.text(name));
  return figures;
}

}  // namespace

std::string counting_text(const Event& event) {
  JsonWriter json;
  json.add("group", group_of(event.lock.name, event.group));
  if (event.ttl) json.add("ttl_ms", std::int64_t{event.ttl->count()});
  if (event.unrenewed) json.add_flag("unrenewed", true);
  if (event.result != RunResult::none) json.add("result", result_name(event.result));
  if (event.result_only) json.add_flag("result_only", true);
  return json.ascii_text();
}

std::optional<Event> parse_uncounted(std::string_view event, std::string_view counting) {
  std::optional<Event> parsed = parse_event(event);
  if (!parsed) return std::nullopt;
  const StoredJson json(counting);
  parsed->group = json.text("group");
  if (json.has("ttl_ms")) parsed->ttl = Milliseconds(json.number("ttl_ms"));
  parsed->unrenewed = json.flag("unrenewed");
  parsed->result_only = json.flag("result_only");
  for (const RunResult result : {RunResult::succeeded, RunResult::failed})
    if (json.text("result") == result_name(result)) parsed->result = result;
  return parsed;
}

// The text has a line of JSON for each group, and then a line for each digest.
Summary::Summary(std::string_view text) {
  for (std::string& line : split_at(text, '\n')) {
    if (line.size() == k_digest_digits) {
      turned_away_.push_back(std::move(line));
    } else if (const StoredJson json(line); json.has("group")) {
      groups_[json.text("group")] = {parse_figures(json), json.number("used_ms"), json.flag("regular")};
    }
  }
}

std::string Summary::text() const {
  std::string text;
  for (const auto& [name, group] : groups_) {
    JsonWriter json;
    json.add("group", name);
    json.add("used_ms", group.used_wall_ms);
    json.add_flag("regular", group.is_regular);
    add_figures(json, group.figures);
    text += json.ascii_text() + '\n';
  }
  for (const std::string& digest : turned_away_) text += digest + '\n';
  return text;
}

void Summary::add(const Event& event) {
  if (!is_counted(event.kind)) return;
  Group& group = group_for(event);
  group.figures.add(event);
  group.used_wall_ms = std::max(group.used_wall_ms, event.wall_ms());
  if (group.figures.count(EventKind::acquired) > 1) group.is_regular = true;
}

// The comment of k_most_groups says when a group may replace another.
Summary::Group& Summary::group_for(const Event& event) {
  const std::string name = group_of(event.lock.name, event.group);
  const std::string other(k_other_group);
  if (groups_.contains(name) || groups_.size() - groups_.count(other) < k_most_groups) return groups_[name];
  if (event.kind != EventKind::acquired) return groups_[other];
  if (drop_oldest(event.wall_ms() - k_month_ms, false)) return groups_[name];
  if (!comes_again(name) || !drop_oldest(INT64_MAX, true)) return groups_[other];
  groups_[name].is_regular = true;
  return groups_[name];
}

bool Summary::comes_again(const std::string& name) {
  std::string digest = sha256_hex(name).substr(0, k_digest_digits);
  if (std::find(turned_away_.begin(), turned_away_.end(), digest) != turned_away_.end()) return true;
  turned_away_.push_back(std::move(digest));
  if (turned_away_.size() > k_most_turned_away) turned_away_.pop_front();
  return false;
}

bool Summary::drop_oldest(std::int64_t unused_since_ms, bool only_one_off) {
  auto oldest = groups_.end();
  for (auto at = groups_.begin(); at != groups_.end(); ++at) {
    const auto& [name, group] = *at;
    if (name == k_other_group || (only_one_off && group.is_regular) || group.used_wall_ms >= unused_since_ms)
      continue;
    oldest = at;
    unused_since_ms = group.used_wall_ms;
  }
  if (oldest == groups_.end()) return false;
  groups_.erase(oldest);
  return true;
}

std::vector<GroupStatistics> Summary::groups(std::int64_t now_wall_ms) const {
  std::vector<GroupStatistics> all;
  for (const auto& [name, group] : groups_) {
    GroupStatistics& figures = all.emplace_back(group.figures);
    figures.group = name;
    figures.read_wall_ms = now_wall_ms;
  }
  return all;
}

}  // namespace klock::rules
