// SPDX-License-Identifier: MIT
// Commands whose text does not vary. pg_stat_statements ignores the constants of a query, but gives each
// spelling of SET, LISTEN or DECLARE a row of its own, and the application needs those rows. So a query puts
// the values of such a command into settings, which last for the transaction.
#pragma once

#include "store/postgres/sql/statement.hpp"

namespace klock::postgres {

// SET LOCAL as a query.
Statement set_local(const std::string& name, std::string value);

// Runs `query` to its end, commits, and only then sends its rows, as the result of the last command but one.
std::vector<Statement> through_cursor(const Statement& query);

// The process of an entry is woken on two channels, with the entry's id as the payload: on its `own`, and on
// one of 16 `common` channels. It listens on one of the two.
enum class Channel { own, common };

// An SQL expression: whether this session can listen on Channel::own, and leave no new row by that.
inline constexpr char k_has_own_channel[] =
    "CASE WHEN current_setting('pg_stat_statements.track', true) = 'all' "
    "AND current_setting('pg_stat_statements.track_utility', true) = 'on' "
    "OR to_regproc('pg_catalog.plpgsql_inline_handler') IS NULL THEN false "
    "ELSE has_language_privilege('plpgsql', 'USAGE') END";

// An id consists of hexadecimal digits.
std::vector<Statement> listen_on(Channel channel, const std::string& id);
std::string notify(Values& values, const std::vector<std::string>& ids);

}  // namespace klock::postgres
