// SPDX-License-Identifier: MIT
#include "jobs/job_line.hpp"

#include "util/text/number.hpp"
#include "util/text/percent.hpp"
#include "util/text/unicode.hpp"

#include <array>

namespace klock {
namespace {

constexpr std::size_t k_longest_job_reason = 40;
constexpr std::size_t k_most_output_bytes = 1000;
constexpr std::size_t k_most_output_lines = 10;
constexpr std::string_view k_output_suffix = ".output";
constexpr std::string_view k_dismissal_suffix = ".dismissal";

std::optional<Milliseconds> time_in_field(std::string_view field) {
  const auto ms = to_number<std::int64_t>(field);
  return ms && *ms >= 0 && *ms < k_latest_job_time ? std::optional(Milliseconds(*ms)) : std::nullopt;
}

std::string field_of_time(std::optional<Milliseconds> time) {
  return time ? std::to_string(time->count()) : "";
}

EventKind kind_in_record(const Event& event) {
  if (event.kind == EventKind::reclaimed) return EventKind::acquired;
  return event.result_only && !ends_hold(event.kind) ? EventKind::released : event.kind;
}

std::string fields_before_id(const Event& event) {
  return '\n' + std::to_string(event.wall_ms()) + '\t' + std::string(event_name(kind_in_record(event))) +
         '\t' + field_of_time(event.held) + '\t' + std::string(result_name(event.result)) + '\t';
}

std::string fields_from_id(const Event& event, std::string_view reason, bool has_expect) {
  const JobRef& job = *event.job;
  return event.id + '\t' + job_field(reason) + '\t' + field_of_time(has_expect ? job.expect : std::nullopt) +
         '\t' + job_field(event.who.user) + '\t' + job_field(event.who.host) + '\t' +
         job_field(event.lock.key) + '\t' + (job.is_named ? "N" : "") + (job.is_reader ? "R" : "") +
         (job.ends_late ? "L" : "") + (event.found_done ? "U" : "") + (job.is_invocation ? "B" : "");
}

JobLine::Kind kind_of_line(EventKind event, std::string_view result, std::string_view id, bool found_done,
                           std::string_view hold) {
  using Kind = JobLine::Kind;
  if (event == EventKind::waiting && id.ends_with(k_output_suffix)) return Kind::output;
  if (event == EventKind::waiting && id.ends_with(k_dismissal_suffix)) return Kind::dismissal;
  if (event == EventKind::waiting) return hold.empty() ? Kind::expectation : Kind::start;
  if (event == EventKind::acquired) return Kind::start;
  if (event == EventKind::paused) return Kind::pause;
  return event == EventKind::released && result.empty() && found_done ? Kind::skip : Kind::end;
}

}  // namespace

std::string job_field(std::string_view text) {
  return percent_encode(text, [](char c) { return c >= ' ' && c <= '~' && c != '%'; });
}

std::string job_text(std::string_view field) {
  return percent_decode(field).value_or(std::string(field));
}

std::string job_line_tail(const Event& event) {
  return fields_from_id(event, event.reason.substr(0, k_longest_job_reason),
                        kind_in_record(event) == EventKind::acquired);
}

std::string job_line(const Event& event) {
  const EventKind kind = kind_in_record(event);
  if (!event.job || (kind != EventKind::acquired && kind != EventKind::paused && !ends_hold(kind))) return {};
  return fields_before_id(event) + job_line_tail(event);
}

std::string expectation_line(const Claim& claim) {
  Event event = event_of(EventKind::waiting, claim);
  event.id += ".expect";
  return fields_before_id(event) + fields_from_id(event, {}, true);
}

std::string dismissal_line(const Claim& claim) {
  Event event = event_of(EventKind::waiting, claim);
  event.id += k_dismissal_suffix;
  return fields_before_id(event) + fields_from_id(event, {}, false);
}

std::string joined_line(const Claim& claim, const std::string& hold_id) {
  Event event = event_of(EventKind::waiting, claim);
  event.job->ends_late = true;
  return fields_before_id(event) + fields_from_id(event, {}, true) + '\t' + job_field(hold_id);
}

std::string output_line(const Claim& claim, std::string_view output, std::string_view file) {
  Event event = event_of(EventKind::waiting, claim);
  event.id += k_output_suffix;
  return fields_before_id(event) + fields_from_id(event, end_of_output(output), false) +
         (file.empty() ? "" : "\t\t" + job_field(shortened(file, k_longest_output_path)));
}

std::string failed_start_lines(const Claim& claim, int status, bool is_refusal, std::string_view why) {
  const Event start = event_of(EventKind::acquired, claim);
  Event end = event_of(EventKind::released, claim);
  end.held = Milliseconds();
  end.result = RunResult::failed;
  end.reason = "exit " + std::to_string(status);
  const char* const flag = is_refusal ? "F" : "";  // each of these lines ends with its flags
  std::string lines = job_line(start) + flag + job_line(end) + flag;
  if (!why.empty()) lines += output_line(claim, why) + flag;
  return lines;
}

std::string shifted_lines(std::string_view lines, Milliseconds offset) {
  std::string shifted;
  for (const JobLine& line : parse_job_lines(lines))
    (shifted += '\n' + std::to_string(line.at_ms + offset.count())) += line.text.substr(line.text.find('\t'));
  return shifted;
}

std::string_view end_of_output(std::string_view output) {
  output = output.substr(0, output.find_last_not_of(" \t\r\n") + 1);
  if (output.size() > k_most_output_bytes) {
    output.remove_prefix(output.size() - k_most_output_bytes);
    // The cut may have split a character of UTF-8.
    for (int i = 0; i < 3 && (static_cast<unsigned char>(output.front()) & 0xC0U) == 0x80U; ++i)
      output.remove_prefix(1);
  }
  std::size_t lines = 0;
  for (std::size_t at = output.size(); at-- > 0;)
    if (output[at] == '\n' && ++lines == k_most_output_lines) return output.substr(at + 1);
  return output;
}

std::string JobLine::result_in_words() const {
  if (is_start()) return {};
  if (event != EventKind::released) return std::string(event_name(event));
  if (is_success()) return "exit 0";
  // The reason is that of the log, which may have a remark after a semicolon.
  const std::string words = job_text(reason.substr(0, reason.find(';')));
  const bool is_status = words.starts_with("exit ") || words.starts_with("signal ") || words == "max-hold";
  return is_status && words != "exit 0" ? words : "failed";
}

std::optional<JobLine> parse_job_line(std::string_view text) {
  std::array<std::string_view, 13> fields;
  for (std::size_t i = 0, at = 0; i < fields.size() && at <= text.size(); at += fields[i++].size() + 1)
    fields[i] = text.substr(at, text.find('\t', at) - at);
  const auto& [time, name, held, result, id, reason, expect, user, host, key, flags, hold, file] = fields;
  const auto when = time_in_field(time);
  const auto event = parse_event_name(name);
  if (!when || !event || key.empty()) return std::nullopt;
  // A stored line may lack the flag, and tell of a skip only by its reason.
  const bool found_done =
      flags.find('U') != flags.npos || reason == "the check of --unless says that the work";
  const JobLine::Kind kind = kind_of_line(*event, result, id, found_done, hold);
  const RunResult told =
      result == result_name(RunResult::succeeded) ? RunResult::succeeded : RunResult::failed;
  return JobLine{
      .kind = kind,
      .event = *event,
      .result = ends_hold(*event) && !result.empty() ? counted_result(told, *event) : RunResult::none,
      .at_ms = when->count(),
      .held = time_in_field(held),
      .expect = time_in_field(expect),
      .text = text,
      .id = id,
      .hold = *event == EventKind::waiting && !hold.empty() ? hold : id,
      .output_of = id.substr(0, kind == JobLine::Kind::output ? id.size() - k_output_suffix.size() : 0),
      .reason = reason,
      .user = user,
      .host = host,
      .key = key,
      .file = file,
      .is_named = flags.find('N') != flags.npos,
      .is_reader = flags.find('R') != flags.npos,
      .is_invocation = flags.find('B') != flags.npos,
      .ends_late = flags.find('L') != flags.npos,
      .is_refusal = flags.find('F') != flags.npos};
}

std::vector<JobLine> parse_job_lines(std::string_view text) {
  std::vector<JobLine> lines;
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view one = text.substr(at, text.find('\n', at) - at);
    if (const auto line = parse_job_line(one)) lines.push_back(*line);
    at += one.size() + 1;
  }
  return lines;
}

}  // namespace klock
