// SPDX-License-Identifier: MIT
#include "fuzz/fuzz.hpp"
#include "jobs/job_status.hpp"
#include "output/jobs/batch_text.hpp"
#include "output/state_text.hpp"

using namespace klock;

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  LockState state;
  state.lock = {"n", "klock:n"};
  const auto report = parse_report(fuzz::text_of(data, size), state.lock);
  if (!report) return 0;
  for (const BatchReports& reports : {BatchReports{.running = {*report}}, BatchReports{.last = {*report}}}) {
    const auto batch = batch_status(reports, distinct_failures(reports), {});
    fuzz::require(batch && batch->counts && batch->counts->done <= batch->counts->items, "the counts add up");
    for (const std::string& line : batch_lines("n", *batch, {}, true))
      for (const char c : line)
        fuzz::require(static_cast<unsigned char>(c) >= 0x20, "no control characters are shown");
    const Batches batches{{state.lock.key, *batch}};
    fuzz::require(status_json({state}, {}, &batches).ends_with("]\n"), "a report can be shown as JSON");
  }
  return 0;
}
