// SPDX-License-Identifier: MIT
#include "fuzz/fuzz.hpp"
#include "jobs/dump_format.hpp"
#include "util/text/split.hpp"

using namespace klock;

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string prefix = "klock:";
  DumpReader reader(prefix);
  for (const std::string& line : split_at(fuzz::text_of(data, size), '\n')) {
    const auto entry = reader.read(line);
    fuzz::require(entry || entry.error().kind == ErrorKind::bad_input, "a fault is one of the input");
    if (!entry || !*entry) continue;
    const std::string written = dump_line(**entry, prefix);
    DumpReader second(prefix);
    fuzz::require(second.read(first_line_of_dump()).has_value(), "a dump can begin");
    const auto again = second.read(written);
    fuzz::require(again && *again && (*again)->index() == (*entry)->index(), "what is written can be read");
    fuzz::require(second.read(last_line_of_dump(1)) && second.finish(), "a dump can end");
  }
  return 0;
}
