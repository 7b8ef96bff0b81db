// SPDX-License-Identifier: MIT
// The login of the two PostgreSQL floors.
#pragma once

#include <libpq-fe.h>
#include <stdlib.h>

// Blocks without a deadline. Exits with 111 if the login fails.
static PGconn* log_in(const char* url) {
  const char* const names[] = {"dbname", "gssencmode", NULL};
  const char* const values[] = {url, "disable", NULL};
  PGconn* connection = PQconnectdbParams(names, values, 1);
  if (PQstatus(connection) != CONNECTION_OK) exit(111);
  return connection;
}
