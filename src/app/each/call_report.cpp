// SPDX-License-Identifier: MIT
#include "app/each/call_report.hpp"

#include "lease/jobs/job_line.hpp"
#include "output/escape.hpp"
#include "output/message.hpp"
#include "util/text/unicode.hpp"

namespace klock {
namespace {

// An item and its cause must leave room for the counts in the 1,000 bytes of a record.
constexpr std::size_t k_longest_stored_part = 300;

// Drops whole lines until the record of the job has room for the rest.
std::string with_last_line(std::string lines, const std::string& message) {
  const std::string line = "klock: " + message;
  lines += (lines.empty() ? "" : "\n") + line;
  while (end_of_output(lines).size() < lines.size() && lines.size() > line.size())
    lines.erase(0, lines.find('\n') + 1);
  return lines;
}

}  // namespace

void CallReport::add_failure(const std::string& name, const std::string& store, std::string_view item,
                             const std::string& cause) {
  const auto part = [](std::string_view text) {
    return shortened(terminal_safe(text), k_longest_stored_part);
  };
  const auto put = [](Text& field, const std::string& text) {
    field = {};
    text.copy(field.data(), field.size() - 1);
  };
  const std::string quoted = "'" + part(item) + "'";
  put(last_failure_, "the last to fail was " + quoted + ": " + part(cause));
  put(lines_, with_last_line(lines_.data(), about(name, quoted + " has failed: " + part(cause), store, {})));
}

std::string CallReport::summary() const {
  if (!counts_) return {};
  const auto [done, running, failed, left, done_here] = *counts_;
  if (done + running + failed + left == 0) return "the list is empty";
  // Items are still running only if the dispatcher was killed, and they get no mark.
  return std::to_string(done_here) + " done now, " + std::to_string(done - done_here) +
         " done before or by others, " + std::to_string(failed) + " failed, " +
         std::to_string(left + running) + " left";
}

std::string CallReport::stored_text(const std::string& name) const {
  if (lines_.front() == '\0') return {};
  return with_last_line(lines_.data(), about(name, summary(), {}, last_failure_.data()));
}

}  // namespace klock
