# SPDX-License-Identifier: MIT
"""Stand-ins for servers that cannot be had here: a real Redis behind a proxy that differs from it as their source does."""
import contextlib
import socket
import threading

from .servers import FalseServer, commands, encoded

# Lua 5.4 does not round for %d, and there is no acl_check_cmd.
DRAGONFLYS_LUA = b"""local redis = {call = redis.call, pcall = redis.pcall, sha1hex = redis.sha1hex, error_reply = redis.error_reply}
local format = string.format
local string = setmetatable({format = function(form, ...)
  for _, number in ipairs({...}) do assert(number % 1 == 0, 'number has no integer representation') end
  return format(form, ...)
end}, {__index = string})
"""
# Redis refuses this in a transaction, and then discards the transaction; we put other words in place of its own.
REFUSED, REFUSAL = b"REFUSED", b"-ERR unknown command 'REFUSED', with args beginning with: \r\n"


class Dragonfly(FalseServer):
    """Allows no SUBSCRIBE in a transaction."""

    def __init__(self, server):
        self._server = server
        super().__init__(self._ask)

    def _ask(self, client):
        with socket.create_connection(("127.0.0.1", self._server.port)) as upstream:
            threading.Thread(target=self._answer, args=(upstream, client), daemon=True).start()
            in_transaction = False
            for words in commands(client):
                in_transaction = words[0] == b"MULTI" or (in_transaction and words[0] != b"EXEC")
                if words[0] == b"SUBSCRIBE" and in_transaction:
                    words = [REFUSED]
                if words[0] == b"EVAL":
                    words[1] = DRAGONFLYS_LUA + words[1]
                upstream.sendall(encoded(words))
            upstream.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def _answer(upstream, client):
        with contextlib.suppress(OSError):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for line in upstream.makefile("rb"):
                client.sendall(b"-ERR 'SUBSCRIBE' not allowed inside a transaction\r\n" if line == REFUSAL else line)
