# SPDX-License-Identifier: MIT
"""Seeded sequences of operations on descriptors, done once with flock(1) and once with `klock flock`."""
import os
import random
import subprocess

import pytest
from support import shells
from support.flock import name_of
from support.mounts import after_mounts
from support.proc import wait_until

pytestmark = pytest.mark.deep

DESCRIPTORS = (5, 6, 7)


class Shell:
    """A bash that takes one line at a time."""

    def __init__(self, klock, flock, directory, through=()):
        self.flock, self.reader, writer = flock, *os.pipe()
        self.running = klock.start_program(*through, "bash", env=shells.environment(klock), stdin=subprocess.PIPE,
                                           stdout=os.fdopen(writer, "wb"))
        self.answers = os.fdopen(self.reader)
        self.do(f"cd {directory}")

    def do(self, line):
        self.running.popen.stdin.write(f"{line.replace('FLOCK', self.flock)}; echo $?\n".encode())
        self.running.popen.stdin.flush()
        return int(self.answers.readline())

    def end(self):
        self.do("kill $(jobs -p) 2>/dev/null; wait")
        assert shells.finish(self.running) == 0
        self.answers.close()


def operations(rng, removes):
    """Endless lines for one shell. Closed descriptors are used now and then."""
    removed = False
    while True:
        fd, other = rng.sample(DESCRIPTORS, 2)
        # A reader's hold in the store cannot become a writer's, as the lock of a new file would need.
        mode = "-x" if removes else rng.choice(["-x", "-s"])
        line = rng.choices(
            [f"exec {fd}>>f", f"exec {fd}>&-", f"{{ : >&{other}; }} 2>/dev/null && exec {fd}>&{other}",
             f"FLOCK -n {mode} {fd} 2>/dev/null", f"FLOCK -u {fd} 2>/dev/null", f"FLOCK -n {mode} f true",
             "sleep 1000 >/dev/null & true", "kill $(jobs -p) 2>/dev/null; wait", "rm -f f"],
            [6, 3, 2, 8, 2, 2, 1, 2, 1 if removes and not removed else 0])[0]
        removed |= line == "rm -f f"
        yield line


def has_a_lock(shell):
    """Whether the shell or a child of it has a lock, on any file."""
    return shell.do("grep -qs ^lock: /proc/$$/fdinfo/* $(printf '/proc/%s/fdinfo/[567] ' $(jobs -p))") == 0


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("hosts, removes", [(1, False), (1, True), (2, False)])
def test_the_statuses_and_the_holds_are_those_of_flock(on_redis, client, seed, hosts, removes):
    for directory in ("plain", "ours"):
        os.mkdir(os.path.join(on_redis.directory, directory))
    own_file = after_mounts("mount -t tmpfs none ours") if hosts == 2 else []
    pairs = [(Shell(on_redis, "flock", "plain"), Shell(on_redis, "klock flock", "ours", own_file)) for _ in range(hosts)]
    rng, done = random.Random(f"{seed} {hosts} {removes}"), []
    lines, key = operations(rng, removes), "klock:" + name_of(on_redis, "ours/f")
    for _ in range(80):
        host, line = rng.randrange(hosts), next(lines)
        done.append((host, line))
        plain, ours = pairs[host]
        assert ours.do(line) == plain.do(line), str(done)
        locks = [sum(has_a_lock(one) for one in side) for side in zip(*pairs)]
        assert locks[0] == locks[1], str(done)
        # A hold begins with the file's lock, and ends a moment after it.
        assert not locks[0] or client.exists(key), str(done)
        wait_until(lambda: holds(client, key) == descriptions(pairs) or (removes and bool(client.exists(key)) == bool(locks[0])),
                   what=f"the store follows {done}")
    for pair in pairs:
        for shell in pair:
            shell.end()


def holds(client, key):
    return client.zcard(f"{{{key}}}:readers") if client.get(key) == "klock:shared" else client.exists(key)


def descriptions(pairs):
    """How many locks the file of flock(1) has."""
    path = f"/proc/{pairs[0][0].running.pid}/cwd/f"
    if not os.path.exists(path):
        return 0
    facts = os.stat(path)
    with open("/proc/locks", encoding="ascii") as locks:
        return locks.read().count(f" {os.major(facts.st_dev):02x}:{os.minor(facts.st_dev):02x}:{facts.st_ino} ")
