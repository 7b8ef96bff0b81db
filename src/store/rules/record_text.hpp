// SPDX-License-Identifier: MIT
// The stored form of the parts of a record: flat JSON objects in printable ASCII. Parsing never fails. An
// entry that cannot be understood is an exclusive hold, which keeps the lock taken until the entry expires.
#pragma once

#include "store/rules/record.hpp"

#include <string>
#include <string_view>

namespace klock::rules {

// The id of the entry that `token` owns: a digest, so that whoever can read the store cannot use the hold.
std::string entry_id(const Token& token);

// The text lacks the entry's id, version and expiry, which a backend stores beside the text.
std::string entry_text(const Entry& entry);
Entry parse_entry(std::string_view text);

std::string header_text(const Header& header);
Header parse_header(std::string_view text);

// The text lacks the mark's key and expiry.
std::string mark_text(const StoredMark& mark);
StoredMark parse_mark(std::string_view text);

}  // namespace klock::rules
