// SPDX-License-Identifier: MIT
#include "output/dry_run_report.hpp"

#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "output/json.hpp"

namespace klock {
namespace {

struct ActionNames {
  const char* json;
  const char* text;
};

ActionNames names_of(Forecast::Action action) {
  switch (action) {
    case Forecast::Action::run:
      return {"run", "would run now"};
    case Forecast::Action::wait:
      return {"wait", "would wait"};
    case Forecast::Action::give_up:
      return {"give_up", "would give up"};
    case Forecast::Action::skip:
      return {"skip", "would skip"};
    case Forecast::Action::fail:
      return {"fail", "would fail"};
    case Forecast::Action::unknown:
      break;
  }
  return {"unknown", "cannot tell"};
}

std::string labelled_line(std::string label, const std::string& text) {
  constexpr std::size_t k_label_width = 9;
  label.resize(k_label_width, ' ');
  return label + terminal_safe(text) + "\n";
}

template <class Value>
Json null_unless(bool is_known, const Value& value) {
  return is_known ? Json(value) : Json(nullptr);
}

}  // namespace

void add_reason(Forecast& forecast, const std::string& more) {
  if (!more.empty()) forecast.reason += (forecast.reason.empty() ? "" : "; ") + more;
}

std::string dry_run_text(const DryRunReport& report) {
  const std::string source = report.source.empty() ? "the default" : "from " + report.source;
  const char* const reach = report.host_only ? "this host only" : "shared by all hosts that name it";
  std::string text = labelled_line("store", report.shown_store + " (" + source + "), " + reach);
  std::string mode(mode_name(report.mode));
  if (report.mode == Mode::slots)
    mode = std::to_string(report.slots) + (report.slots == 1 ? " slot" : " slots");
  for (const auto& [name, state] : report.locks)
    text += labelled_line("lock", name.name + " (key " + name.key + "), " + mode + ", " +
                                      (state ? occupancy_name(*state) : "unknown"));
  text += labelled_line("lease", report.lease);
  if (report.once) {
    const char* const state = report.completed == true ? "completed" : "not completed";
    text += labelled_line("once", *report.once + ": " + (report.completed ? state : "unknown"));
  }
  if (report.min_hold) text += labelled_line("min-hold", human_duration(*report.min_hold));
  if (report.job) text += labelled_line("job", *report.job);
  if (report.expect) text += labelled_line("expect", human_duration(*report.expect));
  text += labelled_line("command", report.program);
  if (report.output) text += labelled_line("output", *report.output);
  for (const std::string& name : report.unread_variables) text += labelled_line("not read", name);
  for (const std::string& path : report.unread_files) text += labelled_line("not read", path);
  const auto& [action, reason] = report.forecast;
  return text + labelled_line("result", names_of(action).text + (reason.empty() ? "" : ": " + reason));
}

std::string dry_run_json(const DryRunReport& report) {
  Json locks = Json::array();
  for (const auto& [name, state] : report.locks)
    locks.push_back({{"name", name.name},
                     {"key", name.key},
                     {"state", state ? Json(occupancy_name(*state)) : Json(nullptr)}});
  return indented({{"store", report.store},
                   {"source", null_unless(!report.source.empty(), report.source)},
                   {"host_only", report.host_only},
                   {"locks", locks},
                   {"mode", std::string(mode_name(report.mode))},
                   {"slots", null_unless(report.mode == Mode::slots, report.slots)},
                   {"ttl_ms", report.ttl ? Json(report.ttl->count()) : Json(nullptr)},
                   {"survives_ms", null_unless(report.ttl.has_value(), report.survives.count())},
                   {"once", report.once ? Json(*report.once) : Json(nullptr)},
                   {"completed", report.completed ? Json(*report.completed) : Json(nullptr)},
                   {"min_hold_ms", ms_or_null(report.min_hold)},
                   {"job", text_or_null(report.job.value_or(""))},
                   {"expect_ms", ms_or_null(report.expect)},
                   {"command", report.program},
                   {"output", text_or_null(report.output.value_or(""))},
                   {"unread_variables", report.unread_variables},
                   {"unread_files", report.unread_files},
                   {"result", names_of(report.forecast.action).json},
                   {"reason", null_unless(!report.forecast.reason.empty(), report.forecast.reason)}});
}

std::string item_json(const ItemFacts& facts) {
  Json object{{"item", facts.item}, {"name", facts.name}, {"state", facts.state}};
  if (!facts.once.empty()) object.update({{"once", facts.once}, {"version", text_or_null(facts.version)}});
  if (!facts.command.empty()) object["command"] = facts.command;
  std::string line = as_line(object);
  line.pop_back();
  return line;
}

std::string cleared_json(std::size_t cleared, std::size_t items) {
  return indented({{"cleared", cleared}, {"items", items}});
}

}  // namespace klock
