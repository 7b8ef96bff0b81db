# SPDX-License-Identifier: MIT
"""A script's hold belongs to the shell that evaluates the text, whatever stands in between."""
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support import shells
from support.proc import wait_until
from support.users import needs_root

BETWEEN = ["timeout 600 klock acquire {}", "env nice timeout 600 klock acquire {} || true", "echo {} | xargs klock acquire",
           "klock acquire {} | cat", "timeout 600 klock acquire {} | cat | grep .; true", "sh -c 'klock acquire {}; true'",
           "ulimit -c 0; klock acquire {} | cat; true"]


def owners(klock, script, *names):
    """The pids that hold the locks once the script says "up"."""
    wait_until(lambda: "up" in script.out or script.status is not None, timeout=30, what="held")
    found = [holder["pid"] for name in names for holder in klock.state(name)["holders"]]
    script.popen.stdin.close()
    script.wait()
    assert script.err == ""
    return found


@pytest.mark.parametrize("shell", [*shells.POSIX, "fish"])
def test_programs_in_between(on_local, shell):
    names = [f"n{number}" for number in range(len(BETWEEN))]
    text = "".join(f'eval "$({form.format(name)})" || exit; ' for form, name in zip(BETWEEN, names))
    if shell == "fish":
        text = text.replace("acquire", "acquire --shell fish")
    script = shells.start(on_local, text + "echo up; read line", shell)
    assert owners(on_local, script, *names) == [script.pid] * len(names)


@pytest.mark.parametrize("shell, text", [
    *((shell, ". <(timeout 600 klock acquire n)") for shell in ("bash", "zsh", "ksh93")),
    ("fish", "timeout 600 klock acquire --shell fish n | cat | source"),
    ("bash", 'eval "$(cat <(klock acquire n))"'),
    ("dash", "timeout 600 klock acquire n >text; . ./text")])
def test_other_ways_to_evaluate(on_local, shell, text):
    script = shells.start(on_local, text + "; echo up; read line", shell)
    assert owners(on_local, script, "n") == [script.pid]


def test_a_subshell_that_is_slow_to_close_a_pipe_that_it_has_handed_on(on_local):
    """As zsh is on a busy machine."""
    inner = "exec 9< <(klock acquire n); cat <&9 & sleep 0.3 9<&-; exec 9<&-; wait"
    script = shells.start(on_local, f'eval "$({inner})" || exit; echo up; read line')
    assert owners(on_local, script, "n") == [script.pid]


@pytest.mark.parametrize("descriptor", [0, 8])
def test_a_reader_that_moves_the_pipe_during_the_search_is_found(on_local, descriptor):
    """strace freezes klock halfway through the reader's descriptors, and the reader then moves the pipe from descriptor 7."""
    freeze = "strace -D -o calls -P /proc/$reader/fd/4 -e inject=%%stat:signal=STOP:when=1"
    writer = f"read reader <fifo; echo $BASHPID >&3; ASAN_OPTIONS=detect_leaks=0 exec {freeze} klock acquire n"
    reader = f"exec 7<&0 <&4; echo $BASHPID >fifo; read go; exec {descriptor}<&7 7<&-; echo moved >&3; cat <&{descriptor}"
    calls = Path(on_local.directory, "calls")
    calls.touch()
    script = shells.start(on_local, f'mkfifo fifo; exec 3>&1 4<&0; eval "$( ({writer}) | ({reader}) )" || exit; echo up; read line')
    wait_until(lambda: "stopped by SIGSTOP" in calls.read_text(), what="klock is frozen")
    os.write(script.popen.stdin.fileno(), b"\n")
    wait_until(lambda: "moved" in script.out, what="the pipe is moved")
    os.kill(int(script.out.split()[0]), signal.SIGCONT)
    assert owners(on_local, script, "n") == [script.pid]


@pytest.mark.parametrize("around", ["( {} ); true", "x=$( {} )", "( {} ) | cat"])
def test_a_subshell_that_evaluates(on_local, around):
    inner = 'eval "$(timeout 600 klock acquire n | cat)"; echo $BASHPID up >&3; read line'
    script = shells.start(on_local, "exec 3>&1; " + around.format(inner))
    assert owners(on_local, script, "n") == [int(script.out.split()[0])]


def test_a_script_whose_own_output_is_a_pipe(on_local):
    script = shells.start(on_local, "sh -c 'klock acquire n; echo $$ up; read line' | cat")
    assert owners(on_local, script, "n") == [int(script.out.split()[-2])]


@pytest.mark.parametrize("ends", ["os.pipe()", "[end.detach() for end in socket.socketpair()]"])
def test_a_program_that_reads(on_local, ends):
    text = (f"import os, socket, subprocess; ours, theirs = {ends};"
            " subprocess.run('timeout 600 klock acquire n', shell=True, stdout=theirs); print('up', flush=True); os.read(0, 1)")
    program = on_local.start_program(sys.executable, "-c", text, env=shells.environment(on_local), stdin=subprocess.PIPE)
    assert owners(on_local, program, "n") == [program.pid]


def test_a_sudo_that_copies_from_a_terminal(on_local):
    os.symlink(sys.executable, f"{on_local.directory}/sudo")
    copy = ("import os, subprocess, sys, tty; ours, theirs = os.openpty(); tty.setraw(theirs);"
            " subprocess.run(sys.argv[1:], stdout=theirs); os.write(1, os.read(ours, 4096))")
    script = shells.start(on_local, f"""text=$(./sudo -c '{copy}' klock acquire n; true); echo up; read line""")
    assert owners(on_local, script, "n") == [script.pid]


def test_no_ancestor_reads(on_local):
    script = shells.run(on_local, "klock acquire n | cat >text; . ./text || exit; echo not reached")
    assert (script.status, script.out) == (64, "") and "--pid $$" in script.err
    for words in ("--pid $$ a", "--no-keeper b"):
        assert shells.run(on_local, f"klock acquire {words} | cat >text; . ./text").status == 0


def test_sshd_reads(on_local):
    os.symlink(shutil.which("dash"), f"{on_local.directory}/sshd")
    script = shells.run(on_local, """eval "$(./sshd -c 'echo "$(sh -c "klock acquire n; true")"')" || exit; echo not reached""")
    assert (script.status, script.out) == (64, "") and "over ssh" in script.err and "--pid $$" in script.err


@pytest.mark.parametrize("text", ['f() { x=$(klock acquire n) && echo "$x"; }; eval "$(f)"',
                                  """eval "$(sh -c 'x=$(klock acquire n); echo "$x"')" """,
                                  "(klock acquire n; :) >text; . ./text"])
def test_text_that_has_outlived_its_hold_fails(on_local, text):
    script = shells.run(on_local, text + " || exit; echo went on")
    assert (script.status, script.out) == (64, "") and "--pid $$" in script.err


PYTHON = f"{sys.executable} -c 'import subprocess, sys; print(subprocess.check_output(sys.argv[1:], text=True))'"


@pytest.mark.parametrize("shell, text", [
    *((shell, f'l=$({PYTHON} klock acquire n) && eval "$l"') for shell in shells.POSIX),
    ("fish", f"set l ({PYTHON} klock acquire --shell fish n); and eval $l"),
    ("bash", f". <({PYTHON} klock acquire n)"),
    ("dash", """eval "$(perl -e 'print `klock acquire n`')" """),
    ("dash", "su root -s /bin/sh -c 'klock acquire n; true' >text; . ./text"),
    ("dash", "sh -c 'klock acquire n >text; true'; . ./text")])
def test_text_that_a_program_has_handed_on_fails(on_local, shell, text):
    script = shells.run(on_local, text + " || exit; echo went on", shell)
    assert (script.status, script.out) == (64, "") and "--pid $$" in script.err


@pytest.mark.parametrize("other", ["sh", "unshare --pid --fork --mount-proc sh"])
def test_the_owner_may_hand_the_text_to_another_shell(on_local, other):
    script = shells.run(on_local, f"""l=$(klock acquire n); {other} -ec "$l"' echo $KLOCK_NAME'; exit""")
    assert (script.status, script.out, script.err) == (0, "n\n", "")


@pytest.mark.parametrize("shell", shells.POSIX)
def test_a_script_that_catches_only_the_messages_owns_the_hold(on_local, shell):
    script = shells.start(on_local, "error=$(klock acquire n 2>&1 >/dev/null) || exit; echo up; read x; true", shell)
    wait_until(lambda: script.out, what="acquired")
    assert [holder["pid"] for holder in on_local.state("n")["holders"]] == [script.pid]
    assert shells.finish(script) == 0


@needs_root
@pytest.mark.parametrize("shell", shells.POSIX)
def test_text_from_the_entry_script_of_a_container_warns(on_redis, shell):
    container = "unshare --pid --fork --mount-proc sh -c 'klock acquire n; exit'"
    script = shells.run(on_redis, f'l=$({container}) && eval "$l"', shell)
    assert script.status == 0 and "ends with a process of another container" in script.err


@pytest.mark.parametrize("shell", ["bash", "dash", "zsh"])
def test_the_text_does_not_call_a_function_named_test(on_local, shell):
    done = shells.run(on_local, 'test() { echo called; false; }; eval "$(klock acquire n)" && (eval "$(klock acquire m)" && :)', shell)
    assert (done.status, done.out, done.err) == (0, "", "")


def test_a_function_in_parentheses_holds_the_lock_for_its_arguments(on_local):
    done = shells.run(on_local, 'with_lock() ( lock=$(klock acquire n) && eval "$lock" || exit; eval "$@" ); with_lock "klock check n"')
    assert (done.status, done.err) == (0, "")


def test_verbose_names_the_owner(on_local):
    done = shells.run(on_local, "lock=$(klock acquire -v n); :")
    assert f"the hold ends with process {done.pid} (bash)" in done.err
