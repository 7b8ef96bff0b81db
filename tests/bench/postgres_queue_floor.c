// SPDX-License-Identifier: MIT
// The floor of a hand-over in PostgreSQL: a static client with two prepared writes of one row each, and with no read,
// log, fence or guard. The holder deletes its row and notifies the next waiter, without waiting for the disk. That waiter
// confirms its turn, durably. The table is floor_queue(ticket bigserial PRIMARY KEY, holds boolean).
//   postgres_queue_floor URL CMD...
#include "postgres_login.h"

#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

extern char** environ;

// Runs `format` with the ticket in place of %ld. Returns the first value of the result, or 0.
static long ask(PGconn* connection, const char* format, long ticket) {
  char statement[512];
  snprintf(statement, sizeof statement, format, ticket);
  const PGresult* result = PQexec(connection, statement);
  if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK) exit(112);
  return PQntuples(result) > 0 ? atol(PQgetvalue(result, 0, 0)) : 0;
}

int main(int count, char** words) {
  if (count < 3) return 2;
  PGconn* connection = log_in(words[1]);
  const long ticket = ask(connection, "INSERT INTO floor_queue (holds) VALUES (false) RETURNING ticket", 0);
  ask(connection,
      "LISTEN turn%ld; SET plan_cache_mode = force_generic_plan; "
      "PREPARE confirm (bigint) AS UPDATE floor_queue SET holds = true WHERE ticket = $1; "
      "PREPARE leave (bigint) AS WITH gone AS (DELETE FROM floor_queue WHERE ticket = $1) "
      "SELECT pg_notify('turn' || $1 + 1, ''), set_config('synchronous_commit', 'off', true); "
      "EXECUTE confirm (-1); EXECUTE leave (-1)",
      ticket);
  struct pollfd socket = {PQsocket(connection), POLLIN, 0};
  if (ask(connection, "SELECT min(ticket) FROM floor_queue", 0) != ticket)
    while (PQnotifies(connection) == NULL)
      if (poll(&socket, 1, -1) < 0 || !PQconsumeInput(connection)) return 111;
  ask(connection, "EXECUTE confirm (%ld)", ticket);
  pid_t pid;
  int status = 0;
  if (posix_spawnp(&pid, words[2], NULL, NULL, words + 2, environ) != 0) return 127;
  waitpid(pid, &status, 0);
  ask(connection, "EXECUTE leave (%ld)", ticket);
  PQfinish(connection);
  return status != 0;
}
