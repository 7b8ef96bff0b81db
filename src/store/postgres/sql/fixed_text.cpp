// SPDX-License-Identifier: MIT
#include "store/postgres/sql/fixed_text.hpp"

namespace klock::postgres {

// The function returns the value, which may be long, so the query has no column.
Statement set_local(const std::string& name, std::string value) {
  return {"SELECT FROM set_config($1, $2, true)", {name, std::move(value)}};
}

// After a cancelled FETCH the cursor stays in the session. The next DECLARE then fails within BEGIN, which
// ends that session even behind a pooler, and the request is repeated.
std::vector<Statement> through_cursor(const Statement& query) {
  std::vector<Statement> commands{{"BEGIN"}};
  std::string sql = query.sql;
  // The numbers descend, because $1 is the beginning of $10.
  for (std::size_t number = query.values.size(); number > 0; --number) {
    const std::string parameter = '$' + std::to_string(number);
    const std::string setting = "klock.value" + std::to_string(number);
    commands.push_back(set_local(setting, query.values[number - 1]));
    for (std::size_t at = sql.find(parameter); at != sql.npos; at = sql.find(parameter, at))
      sql.replace(at, parameter.size(), "current_setting('" + setting + "')");
  }
  commands.insert(commands.end(), {{"DECLARE klock_rows NO SCROLL CURSOR WITH HOLD FOR " + sql},
                                   {"COMMIT"},
                                   {"SET LOCAL statement_timeout = 0"},
                                   {"FETCH ALL klock_rows"},
                                   {"CLOSE klock_rows"}});
  return commands;
}

std::vector<Statement> listen_on(Channel channel, const std::string& id) {
  if (channel == Channel::common) return {Statement{"LISTEN klock_" + id.substr(0, 1)}};
  return {
      set_local("klock.channel", "klock_" + id),
      Statement{"DO $$ BEGIN EXECUTE 'LISTEN ' || quote_ident(current_setting('klock.channel')); END $$"}};
}

std::string notify(Values& values, const std::vector<std::string>& ids) {
  return "SELECT count(pg_notify('klock_' || id, id)) + count(pg_notify('klock_' || left(id, 1), id)) "
         "FROM unnest(" +
         values.array(ids) + ") AS id";
}

}  // namespace klock::postgres
