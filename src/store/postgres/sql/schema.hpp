// SPDX-License-Identifier: MIT
// klock's tables. src/INTERNALS.md describes them. Times are microseconds since 1970 by the server's
// clock, so no time zone matters, and all text is ASCII, so no encoding does.
#pragma once

#include "util/text/hint.hpp"

#include <string>
#include <string_view>

namespace klock::postgres {

// The newest version of the schema that this klock understands.
inline constexpr int k_schema_version = 1;

// An SQL expression: the time at which the server has received the request.
inline constexpr char k_now_us[] = "(extract(epoch FROM statement_timestamp()) * 1000000)::bigint";
// The same for a scan. The server evaluates a subquery once, and a plain expression for each row.
inline std::string now_us_subquery() {
  return std::string("(SELECT ") + k_now_us + ")";
}

// An SQL expression: whether new tables are published to a subscriber. A subscriber that lacks a published
// table stops replicating at the first change to that table.
inline constexpr char k_publishes_new_tables[] =
    "(EXISTS (SELECT FROM pg_publication WHERE puballtables) AND EXISTS (SELECT FROM pg_replication_slots "
    "WHERE plugin = 'pgoutput' AND database = current_database()))";
inline constexpr char k_no_row_security[] = "ALTER TABLE ... DISABLE ROW LEVEL SECURITY for klock's tables";
inline constexpr FixedHint k_rights_hint{"an administrator can run the SQL that ", "doctor --sql", " prints"};

inline constexpr char k_published[] =
    "klock's tables are missing, and new tables would stop the subscribers of a publication FOR ALL TABLES";
inline constexpr FixedHint k_published_hint{"run the SQL that ", "doctor --sql",
                                            " prints on each subscriber, and then on this database"};

// Both texts leave alone what exists already.
inline constexpr std::string_view k_create_schema = "CREATE SCHEMA IF NOT EXISTS klock;\n";
std::string_view create_tables();

// The commands that let `role` take locks.
std::string grants_for(std::string_view role);

// The script with which an administrator prepares a database for `role`.
std::string administrators_script(std::string_view role);

// The stored form of a key or a prefix: printable ASCII without spaces, short enough for an index. Different
// texts have different forms, and an ordinary name is its own.
std::string stored_key(std::string_view key);
// Whether that form lacks the end of its text. Otherwise percent_decode() is its inverse.
bool is_cut_key(std::string_view stored);

}  // namespace klock::postgres
