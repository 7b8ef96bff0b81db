// SPDX-License-Identifier: MIT
// The floor of a lock over TLS: a static client that verifies the server, and makes two round trips around a
// spawned command.
//   tls_floor PORT CA_FILE CMD...
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

extern char** environ;

static SSL* open_tls(int port, const char* ca_file) {
  OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL);
  SSL_CTX* context = SSL_CTX_new(TLS_client_method());
  if (context == NULL || SSL_CTX_load_verify_file(context, ca_file) != 1) return NULL;
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((unsigned short)port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (connect(fd, (struct sockaddr*)&address, sizeof address) != 0) return NULL;
  SSL* tls = SSL_new(context);
  return SSL_set_fd(tls, fd) == 1 && SSL_set1_host(tls, "127.0.0.1") == 1 && SSL_connect(tls) == 1 ? tls : NULL;
}

static int ask(SSL* tls, const char* request, const char* expected) {
  char reply[200];
  return SSL_write(tls, request, (int)strlen(request)) > 0 && SSL_read(tls, reply, sizeof reply) > 0 &&
         strncmp(reply, expected, strlen(expected)) == 0;
}

int main(int count, char** words) {
  if (count < 4) return 2;
  SSL* tls = open_tls(atoi(words[1]), words[2]);
  if (tls == NULL) return 111;
  if (!ask(tls, "SET floor token NX PX 15000\r\n", "+OK")) return 75;
  pid_t pid;
  int status = 0;
  if (posix_spawnp(&pid, words[3], NULL, NULL, words + 3, environ) != 0) return 127;
  waitpid(pid, &status, 0);
  const char* release =
      "EVAL \"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) end return 0\" 1 floor token\r\n";
  return ask(tls, release, ":1") ? status != 0 : 112;
}
