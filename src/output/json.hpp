// SPDX-License-Identifier: MIT
// Writes JSON with the nlohmann library. Only .cpp files in output/ may include this header, because the
// library is slow to compile.
#pragma once

#define JSON_THROW_USER(fault) klock::fail_fatally((fault).what())
#include "jobs/batch_status.hpp"
#include "lease/lock_state.hpp"
#include "util/fatal.hpp"
#include "util/text/wall_time.hpp"

#include <nlohmann/json.hpp>

#include <string>

namespace klock {

using Json = nlohmann::ordered_json;

// indented() and as_line() return pure ASCII, which is safe for terminals, with a newline at the end. Invalid
// UTF-8 becomes U+FFFD.
inline std::string indented(const Json& json) {
  return json.dump(2, ' ', true, Json::error_handler_t::replace) + "\n";
}
inline std::string as_line(const Json& json) {
  return json.dump(-1, ' ', true, Json::error_handler_t::replace) + "\n";
}

inline Json text_or_null(const std::string& text) {
  return text.empty() ? Json(nullptr) : Json(text);
}

inline Json ms_or_null(const std::optional<Milliseconds>& value) {
  return value ? Json(value->count()) : Json(nullptr);
}

inline Json pause_json(const Pause& pause) {
  return {{"by", text_or_null(pause.who.user.empty() ? "" : pause.who.user + "@" + pause.who.host)},
          {"until", text_or_null(pause.until_wall_ms > 0 ? utc_time(pause.until_wall_ms) : "")},
          {"message", text_or_null(pause.who.message)}};
}

// Null without counts.
inline Json batch_json(const BatchStatus* batch) {
  if (batch == nullptr || !batch->counts) return nullptr;
  Json failures = Json::array();
  for (const ItemFailure& failure : batch->failures) {
    failures.push_back({{"item", failure.item},
                        {"lock", failure.lock},
                        {"host", failure.host},
                        {"time", text_or_null(utc_time(failure.time_ms))},
                        {"cause", failure.cause},
                        {"output", text_or_null(failure.output)}});
    if (!failure.output_file.empty()) failures.back()["output_file"] = failure.output_file;
  }
  return {{"items", batch->counts->items},
          {"done", batch->counts->done},
          {"failed", batch->failed},
          {"remaining_ms", ms_or_null(batch->counts->remaining)},
          {"failures", std::move(failures)}};
}

}  // namespace klock
