# SPDX-License-Identifier: MIT
"""Calls of `klock dump` and `klock restore`."""
import json
import tempfile
import time


def dump(klock, *words):
    done = klock.run("dump", *words, timeout=60)
    assert (done.status, done.err) == (0, ""), done.err
    return done.out


def entries(text, kind):
    return [entry for entry in map(json.loads, text.splitlines()) if entry["type"] == kind]


def marks(text):
    return sorted((mark["name"], mark["key"]) for mark in entries(text, "mark"))


def start_restore(klock, text, *words):
    with tempfile.TemporaryFile() as lines:
        lines.write(text if isinstance(text, bytes) else text.encode())
        lines.seek(0)
        return klock.start("restore", *words, stdin=lines)


def restore(klock, text, *words, status=0):
    done = start_restore(klock, text, *words)
    assert done.wait(60) == status, done.err
    return done


def of_items(count, name="n"):
    """A dump in which the items 0 to count - 1 are done."""
    until_ms = int(time.time() * 1000) + 86_400_000
    lines = [{"type": "mark", "name": f"{name}:{item}", "key": "done", "until_ms": until_ms} for item in range(count)]
    return "".join(json.dumps(line) + "\n" for line in [{"type": "dump", "version": 1}, *lines, {"type": "end", "count": count}])
