// SPDX-License-Identifier: MIT
// getent ahosts HOST..., to be built with musl. Like Alpine's it has no options, and ends at the first word
// that it does not find.
#include <netdb.h>
#include <stdio.h>
#include <string.h>

int main(int count, char** words) {
  if (count < 3 || strcmp(words[1], "ahosts") != 0) return 1;
  const struct addrinfo wanted = {.ai_flags = AI_ADDRCONFIG | AI_CANONNAME};
  for (int i = 2; i < count; ++i) {
    struct addrinfo* found = NULL;
    if (getaddrinfo(words[i], NULL, &wanted, &found) != 0) return 2;
    for (; found != NULL; found = found->ai_next) {
      char address[64] = "";
      getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST);
      printf("%-15s %-6s %s\n", address, found->ai_socktype == SOCK_STREAM ? "STREAM" : "DGRAM", words[i]);
    }
  }
  return 0;
}
