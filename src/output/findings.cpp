// SPDX-License-Identifier: MIT
#include "output/findings.hpp"

#include "output/display_width.hpp"
#include "output/escape.hpp"
#include "output/json.hpp"
#include "util/text/join.hpp"

#include <algorithm>

namespace klock {
namespace {

const char* severity_word(Severity severity) {
  switch (severity) {
    case Severity::ok:
      return "ok";
    case Severity::unknown:
      return "unknown";
    case Severity::warning:
      return "warning";
    case Severity::danger:
      return "danger";
  }
  return "";
}

std::string in_column(std::string text, std::size_t width) {
  text.resize(std::max(width, text.size()), ' ');
  return text + "  ";
}

std::string severity_column(Severity severity) {
  constexpr std::size_t k_longest = 7;
  std::string word = severity_word(severity);
  for (char& c : word) c = static_cast<char>(c - 'a' + 'A');
  return in_column(word, k_longest);
}

}  // namespace

std::string findings_text(const std::vector<Finding>& findings, std::size_t width) {
  constexpr std::size_t k_narrowest_text = 30;
  std::size_t widest = 0;
  for (const Finding& finding : findings) widest = std::max(widest, finding.subject.size());
  std::string text;
  for (const Finding& finding : findings) {
    const std::string head = severity_column(finding.severity) + in_column(finding.subject, widest);
    const std::string what = escape_text(finding.what);
    const std::string remedy =
        finding.remedy.text.empty() ? "" : "remedy: " + escape_text(finding.remedy.text);
    if (width < head.size() + k_narrowest_text) {
      text += head + what + (remedy.empty() ? "" : "; ") + remedy + '\n';
      continue;
    }
    text += head + join(wrapped(what, width - head.size()), '\n' + std::string(head.size(), ' ')) + '\n';
    // A command that is broken in two could not be copied.
    for (const std::string& line : wrapped(remedy, width - 2, "; ")) text += "  " + line + '\n';
  }
  return text;
}

std::string findings_json(const std::vector<Finding>& findings) {
  Json json = Json::array();
  for (const Finding& finding : findings)
    json.push_back({{"severity", severity_word(finding.severity)},
                    {"subject", finding.subject},
                    {"what", finding.what},
                    {"remedy", finding.remedy.text.empty() ? Json(nullptr) : Json(finding.remedy.text)}});
  return indented(json);
}

}  // namespace klock
