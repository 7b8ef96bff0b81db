# SPDX-License-Identifier: MIT
"""Scripts in real shells that use klock."""
import os
import signal
import subprocess

from .proc import alive, descendants, marked, memory_of, status_field, wait_until

POSIX = {"bash": ["bash"], "dash": ["dash"], "zsh": ["zsh", "-f"], "mksh": ["mksh"], "ksh93": ["ksh93"]}
FISH = ["fish", "--no-config"]

# Holds until its standard input ends.
HOLD = 'eval "$(klock acquire {words})" || exit; echo up $KLOCK_TOKEN; read -r line; echo over'
HOLD_IN_FISH = "klock acquire --shell fish {words} | source; or exit; echo up $KLOCK_TOKEN; read line; echo over"


def environment(klock):
    return {"PATH": os.path.dirname(klock.path) + ":" + klock.env["PATH"]}


def in_the_foreground():
    """A `preexec_fn` for a script that must not look like a background job, even if the tests are one."""
    for number in (signal.SIGINT, signal.SIGQUIT):
        signal.signal(number, signal.SIG_DFL)


def start(klock, text, shell="bash", **options):
    """A script whose standard input is a pipe, so that `read` waits until the test closes it."""
    argv = FISH if shell == "fish" else POSIX[shell]
    return klock.start_program(*argv, "-c", text, env={**environment(klock), **options.pop("env", {})},
                               stdin=options.pop("stdin", subprocess.PIPE), **options)


def run(klock, text, shell="bash", timeout=10, **options):
    script = start(klock, text, shell, **options)
    script.wait(timeout)
    script.popen.stdin.close()
    return script


def hold(klock, words, shell="bash", **options):
    """A script that holds a lock; `.token` is its token."""
    text = (HOLD_IN_FISH if shell == "fish" else HOLD).format(words=words)
    script = start(klock, text, shell, **options)
    wait_until(lambda: "up" in script.out or script.status is not None, what=f"{words} held")
    assert script.status is None, f"did not hold: {script.status} {script.err}"
    script.token = script.out.split()[1]
    return script


def finish(script):
    """Lets a script of hold() end."""
    script.popen.stdin.close()
    return script.wait()


def keepers(klock):
    """The keepers of what was started with this klock."""
    return [p.pid for p in marked(klock.mark) if p.comm == "klock-keeper"]


def keeper(klock):
    (pid,) = wait_until(lambda: keepers(klock), what="the keeper")
    return pid


def await_keeper_check(klock):
    """Until the keeper has looked at the script as it is now. It sleeps once after each look, and the first may be under way."""
    pid = keeper(klock)

    def sleeps():
        return int(status_field(pid, "voluntary_ctxt_switches"))

    before = sleeps()
    wait_until(lambda: sleeps() >= before + 3, 10, "the keeper has looked")


def await_look(klock, script):
    """Until the script has come to rest, and its keeper has seen what it waits for."""
    def shows_its_wait(pid):
        return not alive(pid) or memory_of(pid, "wchan") != b"0"

    wait_until(lambda: all(map(shows_its_wait, [script.pid, *(p.pid for p in descendants(script.pid))])), what="the script sleeps")
    await_keeper_check(klock)
