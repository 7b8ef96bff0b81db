// SPDX-License-Identifier: MIT
// The floor of a lock in PostgreSQL: a static client that logs in, and takes and releases a lease around a spawned
// command, with one statement each. The table is floor(name text PRIMARY KEY, token text, ends timestamptz).
//   postgres_floor URL CMD...
#include "postgres_login.h"

#include <spawn.h>
#include <string.h>
#include <sys/wait.h>

extern char** environ;

static int changes_a_row(PGconn* connection, const char* statement) {
  return strcmp(PQcmdTuples(PQexec(connection, statement)), "1") == 0;
}

int main(int count, char** words) {
  if (count < 3) return 2;
  PGconn* connection = log_in(words[1]);
  if (!changes_a_row(connection,
                     "INSERT INTO floor VALUES ('name', 'token', clock_timestamp() + '15 s') ON CONFLICT (name) DO UPDATE "
                     "SET token = excluded.token, ends = excluded.ends WHERE floor.ends < clock_timestamp()"))
    return 75;
  pid_t pid;
  int status = 0;
  if (posix_spawnp(&pid, words[2], NULL, NULL, words + 2, environ) != 0) return 127;
  waitpid(pid, &status, 0);
  if (!changes_a_row(connection, "DELETE FROM floor WHERE name = 'name' AND token = 'token'")) return 112;
  PQfinish(connection);
  return status != 0;
}
