# SPDX-License-Identifier: MIT
"""Calls of `klock each` for the batch n, unless they name another."""
import json
import tempfile

from .proc import children, wait_until

ECHO = "/bin/echo"  # With the word echo, a line is only a preview.
# Prints its item, and ends when a file of that name exists. So the items . and .. end at once.
GATED = 'echo "$KLOCK_ITEM"; until test -e "$KLOCK_ITEM"; do sleep 0.02; done'
STUBBORN = "trap '' TERM; " + GATED


def start(klock, items, *words, name="n", **options):
    """`items`: the bytes of the list, or its lines. In a string each letter is a line."""
    with tempfile.TemporaryFile() as lines:
        lines.write(items if isinstance(items, bytes) else "".join(f"{item}\n" for item in items).encode())
        lines.seek(0)
        return klock.start("each", name, *words, stdin=lines, **options)


def run(klock, items, *words, **options):
    call = start(klock, items, *words, **options)
    call.wait(60)
    return call


def await_output(call, words):
    wait_until(lambda: sorted(call.out.split()) == sorted(words) or call.status is not None, timeout=20, what=f"the output {words}")
    assert sorted(call.out.split()) == sorted(words), call.err
    return call


def states(klock, items, *words):
    return [item["state"] for item in json.loads(run(klock, items, "--dry-run", "--json", *words).out)]


def only_command(call):
    """The process of the one item that is running. Its parent is the item's guard."""
    (command,) = [one for guard in children(call.pid) for one in children(guard.pid)]
    return command


def idle_guards(call):
    """The first is that of the call, which never has a command."""
    return [guard.pid for guard in children(call.pid) if guard.comm == "lock-guard" and not children(guard.pid)]


def drain(klock, *words):
    return klock.run("each", "--drain", "n", *words)


def call_id(klock, call):
    (found,) = [holder["id"] for holder in klock.state("n")["holders"] if holder["pid"] == call.pid]
    return found
