# SPDX-License-Identifier: MIT
"""Without the list of locks, a name may still be held under another key."""
import contextlib
import re
import socket

from support.servers import Proxy


class NoList(Proxy):
    """Cuts each connection that asks for the list."""

    @staticmethod
    def _pump(source, target):
        with contextlib.suppress(OSError):
            while (data := source.recv(65536)) and not re.search(rb"\nZRANGE\r\n.*\n.*index", data):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


def test_a_name_is_not_reported_free_when_the_list_fails(on_redis, redis):
    on_redis.hold("n", "--key", "app:lock")
    with NoList(redis) as proxy:
        asked = [on_redis.start(*words, "--url", proxy.url, "n")
                 for words in (["status"], ["wait"], ["force-release", "--yes"])]
        for one in asked:
            assert (one.wait(20), one.out) == (69, "") and "--key klock:n" in one.err
        assert on_redis.run("status", "--url", proxy.url, "--key", "klock:n", "n").status == 1
