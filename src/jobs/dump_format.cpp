// SPDX-License-Identifier: MIT
#include "jobs/dump_format.hpp"

#include "jobs/job_record.hpp"
#include "lease/stored_json.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

constexpr std::int64_t k_dump_version = 1;
// In the order of MarkKind.
constexpr std::array<std::string_view, 6> k_types_of_marks{"mark",  "mark",    "start",
                                                           "pause", "witness", "waiver"};
constexpr std::size_t k_longest_note = 1000;  // bytes of all its members; a local mark has limited room
constexpr char k_dump_again[] = "make the dump again, and restore that";

bool is_printable(std::string_view text, char also) {
  return std::ranges::all_of(text, [=](char c) { return (c >= ' ' && c <= '~') || c == also; });
}

void add_lock(JsonWriter& json, const LockName& lock, const std::string& prefix) {
  const std::string_view rest = std::string_view(lock.key).substr(std::min(prefix.size(), lock.key.size()));
  const bool is_plain = lock.key.starts_with(prefix) && is_stored_word(rest);
  const std::string name_beside_key = is_stored_word(lock.name) ? lock.name : "-";
  json.add("name", is_plain ? rest : name_beside_key);
  if (!is_plain) json.add("lock_key", job_field(lock.key));
}

std::optional<LockName> read_lock(const StoredJson& json, const std::string& prefix) {
  const std::string name = json.text("name");
  LockName lock{name, json.has("lock_key") ? job_text(json.text("lock_key", SIZE_MAX)) : prefix + name};
  return is_stored_word(name) && make_lock_name(prefix, "-", lock.key) ? std::optional(std::move(lock))
                                                                       : std::nullopt;
}

void add_owner(JsonWriter& json, const ProcessInfo& who) {
  json.add_person(who);
  json.add("message", who.message);
}

ProcessInfo read_owner(const StoredJson& json) {
  ProcessInfo read = json.person();
  return {.user = std::move(read.user),
          .host = std::move(read.host),
          .pid = read.pid,
          .program = std::move(read.program),
          .message = std::move(read.message),
          .origin = {},
          .by_pattern = read.by_pattern};
}

// 0: it is missing, or no time.
std::int64_t read_time(const StoredJson& json, const char* member) {
  const std::int64_t ms = json.number(member);
  return ms < k_latest_job_time ? ms : 0;
}

// Gives each line of `record` the key that `change` makes of its own. Both are encoded by job_field().
template <class Change>
std::string with_keys(std::string_view record, Change change) {
  std::string changed;
  for (const JobLine& line : parse_job_lines(record)) {
    const auto at = static_cast<std::size_t>(line.key.data() - line.text.data());
    changed += '\n' + std::string(line.text).replace(at, line.key.size(), change(line.key));
  }
  return changed;
}

void add_entry(JsonWriter& json, const DumpedMark& dumped, const std::string& prefix) {
  const Mark& mark = dumped.mark;
  json.add("type", k_types_of_marks.at(static_cast<std::size_t>(dumped.kind)));
  add_lock(json, dumped.lock, prefix);
  if (dumped.kind != MarkKind::pause) json.add("key", mark.key);
  json.add("since_ms", mark.since_wall_ms);
  json.add("until_ms", mark.until_wall_ms);
  add_owner(json, mark.who);
  if (mark.is_fixed) json.add_flag("fixed", true);
  if (dumped.kind == MarkKind::preview) json.add_flag("preview", true);
  if (mark.binds_all_users) json.add_flag("of_root", true);
  json.add_note(mark.note);
}

std::optional<DumpEntry> read_mark(const StoredJson& json, MarkKind kind, LockName lock) {
  Mark mark{
      json.text("key"),   read_owner(json), read_time(json, "since_ms"), {}, read_time(json, "until_ms"),
      json.flag("fixed"), json.note(),      json.flag("of_root")};
  const MarkNote& note = mark.note;
  const std::string plain_part = note.file + note.mtime + note.digest + note.work + note.argv;
  if (mark.until_wall_ms == 0 || (kind != MarkKind::pause && !is_stored_word(mark.key)) ||
      (kind == MarkKind::witness && !is_stored_word(Witness::id_in(note))) ||
      !is_printable(plain_part, ' ') || (!note.job.empty() && !is_stored_word(note.job)) ||
      plain_part.size() + note.job.size() > k_longest_note)
    return std::nullopt;
  if (kind == MarkKind::work && json.flag("preview")) kind = MarkKind::preview;
  return DumpedMark{kind, std::move(lock), std::move(mark)};
}

void add_entry(JsonWriter& json, const DumpedHold& hold, const std::string& prefix) {
  json.add("type", "hold");
  add_lock(json, hold.lock, prefix);
  json.add("until_ms", hold.until_wall_ms);
  add_owner(json, hold.who);
  json.add_flag("cooldown", hold.is_cooldown);
}

// A key begins with + in place of the prefix, or else with =.
void add_entry(JsonWriter& json, const DumpedJob& job, const std::string& prefix) {
  json.add("type", "job");
  json.add("name", job.name);
  json.add("record", with_keys(job.record, [start = job_field(prefix)](std::string_view key) {
             return key.starts_with(start) ? '+' + std::string(key.substr(start.size()))
                                           : '=' + std::string(key);
           }));
  for (std::size_t i = 0; i < job.reports.size(); ++i)
    if (!job.reports.at(i).empty()) json.add(k_dumped_reports.at(i), job.reports.at(i));
}

std::optional<DumpEntry> read_job(const StoredJson& json, const std::string& prefix) {
  DumpedJob job{json.text("name"), json.text("record", SIZE_MAX)};
  const std::vector<std::string> lines = split_at(job.record, '\n');
  const auto is_line = [](const std::string& text) {
    const auto line = parse_job_line(text);
    return is_printable(text, '\t') && line && line->key.size() > 1 &&
           (line->key[0] == '+' || line->key[0] == '=');
  };
  if (!is_stored_word(job.name) || lines.empty() || !std::ranges::all_of(lines, is_line)) return std::nullopt;
  job.record = with_keys(job.record, [start = job_field(prefix)](std::string_view key) {
    return (key[0] == '+' ? start : "") + std::string(key.substr(1));
  });
  for (std::size_t i = 0; i < job.reports.size(); ++i) {
    const std::string& text = job.reports.at(i) = json.text(k_dumped_reports.at(i), SIZE_MAX);
    if (!text.empty() && !(is_printable(text, '\n') && parse_report(text, {job.name, {}})))
      return std::nullopt;
  }
  return job;
}

std::optional<DumpEntry> read_entry(const StoredJson& json, const std::string& type,
                                    const std::string& prefix) {
  if (type == "job") return read_job(json, prefix);
  auto lock = read_lock(json, prefix);
  if (!lock) return std::nullopt;
  if (const auto* const known = std::ranges::find(k_types_of_marks, type); known != k_types_of_marks.end())
    return read_mark(json, static_cast<MarkKind>(known - k_types_of_marks.begin()), *std::move(lock));
  const std::int64_t until_ms = read_time(json, "until_ms");
  if (type != "hold" || until_ms == 0) return std::nullopt;
  return DumpedHold{*std::move(lock), read_owner(json), until_ms, json.flag("cooldown")};
}

std::string frame_line(const char* type, const char* member, std::int64_t value) {
  JsonWriter json;
  json.add("type", type);
  json.add(member, value);
  return json.text() + '\n';
}

}  // namespace

std::string first_line_of_dump() {
  return frame_line("dump", "version", k_dump_version);
}

std::string dump_line(const DumpEntry& entry, const std::string& prefix) {
  JsonWriter json;
  std::visit([&](const auto& one) { add_entry(json, one, prefix); }, entry);
  return json.ascii_text() + '\n';
}

std::string last_line_of_dump(std::size_t entries) {
  return frame_line("end", "count", static_cast<std::int64_t>(entries));
}

// The text of an invocation of `klock each` is klock's own. An added end must not make the record newer.
std::string record_for_dump(std::string_view record, const std::set<std::string>& running, bool with_output) {
  std::string kept, ends;
  for (const JobLine& line : parse_job_lines(record)) {
    if (!is_printable(line.text, '\t')) continue;
    std::string text(line.text);
    // Any store gets the failed items of an invocation, but a refusal may name a path.
    const bool is_private = line.kind == JobLine::Kind::output && (!line.is_invocation || line.is_refusal);
    if (is_private && !with_output)
      text.erase(static_cast<std::size_t>(line.reason.data() - line.text.data()), line.reason.size());
    kept += '\n' + text;
    if (!line.is_start() || !running.contains(job_text(line.id))) continue;
    Event end;
    end.wall_us = parse_job(record).changed_ms * 1000;
    end.kind = EventKind::released;
    end.lock.key = job_text(line.key);
    end.id = line.id;
    end.who.user = job_text(line.user);
    end.who.host = job_text(line.host);
    end.held = Milliseconds(std::max<std::int64_t>(end.wall_ms() - line.at_ms, 0));
    end.job = JobRef{.name = {},
                     .is_named = line.is_named,
                     .is_reader = line.is_reader,
                     .is_invocation = line.is_invocation};
    ends += job_line(end);
  }
  return kept + ends;
}

Unexpected<Error> DumpReader::fault(const std::string& what, Hint hint) const {
  return failure(ErrorKind::bad_input, "line " + std::to_string(line_) + ": " + what, std::move(hint));
}

Result<std::optional<DumpEntry>> DumpReader::read(std::string_view line) {
  ++line_;
  if (line.starts_with("\xEF\xBB\xBF")) line.remove_prefix(3);
  if (line.find_first_not_of(" \t\r") == line.npos) return std::nullopt;
  if (line.find('\0') != line.npos)
    return fault("it has a NUL byte", "uncompress the dump, or convert it from UTF-16 to UTF-8");
  const StoredJson json(line.size() <= k_longest_dump_line ? line : "");
  const std::string type = json.text("type");
  if (!entries_) {
    if (type != "dump" || json.number("version") == 0)
      return fault("it is not the first line of a dump", "pass the output of klock dump, unchanged");
    if (json.number("version") > k_dump_version)
      return fault("the dump has a newer format", "upgrade this klock");
    entries_ = 0;
    is_whole_ = false;
    return std::nullopt;
  }
  if (type == "end") {
    if (!json.has("count") || std::cmp_not_equal(json.number("count"), *entries_))
      return fault("the dump should have " + std::to_string(json.number("count")) + " entries, but has " +
                       std::to_string(*entries_),
                   k_dump_again);
    entries_.reset();
    is_whole_ = true;
    return std::nullopt;
  }
  auto entry = read_entry(json, type, prefix_);
  if (!entry) return fault("it is damaged or cut off", k_dump_again);
  ++*entries_;
  return entry;
}

Status DumpReader::finish() const {
  if (is_whole_) return {};
  if (!entries_)
    return failure(ErrorKind::bad_input, "the input is empty", "check that klock dump has succeeded");
  return fault("the dump is cut off after this line", k_dump_again);
}

}  // namespace klock
