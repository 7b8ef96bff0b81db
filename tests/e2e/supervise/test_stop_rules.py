# SPDX-License-Identifier: MIT
"""The table of klock-signals(7): what has become of the process `p` when the next holder asks for the lock."""
import os
import pathlib
import signal

import pytest
from support import shells
from support.proc import alive, is_frozen, process, wait_until

STOPPED, LIVES, HOLDS = "stopped", "lives", "holds"
AWAITED = ["./p", "./p | cat", "timeout 999 ./p", "su -c ./p", "./p & wait", "x=$(./p)"]
# `read x` stands for other work. The event "end" lets it return.
TABLE = [
    # script, event, and the fate under run, acquire and flock FD
    *[(script, "forced", STOPPED, STOPPED, STOPPED) for script in AWAITED],
    *[(script, "KILL", STOPPED, STOPPED, HOLDS) for script in AWAITED],
    *[(f"{start} read x", "end", LIVES, LIVES, HOLDS) for start in ["./p &", "nohup ./p &", "setsid ./p &", "(./p &);"]],
    ("setsid ./p & read x", "forced", LIVES, STOPPED, STOPPED),
    ("(./p &); read x", "forced", STOPPED, LIVES, STOPPED),
    ("nohup ./p & read x", "KILL", STOPPED, LIVES, HOLDS),
    ("trap 'exit 1' TERM; ./p & wait", "TERM", LIVES, STOPPED, HOLDS),
    ("./p & read x; exit 1", "end", LIVES, LIVES, HOLDS),
    ("nohup ./p & read x; exit 137", "end", LIVES, LIVES, HOLDS),
    ("setsid ./p & read x; exit 137", "end", LIVES, LIVES, HOLDS),
]
FORMS = {"run": "exec klock run n bash job", "acquire": 'lock=$(klock acquire n) && eval "$lock" && . ./job',
         "flock": "exec 9>n; klock flock 9 && . ./job"}
PIDFD_GET_INFO = 0xC040FF0B


@pytest.fixture
def fate(on_local, deny):
    """fate(form, script, event, kernel) plays one scene. The kernel "old" has forgotten the shell's status when the keeper asks."""
    klock, directory = on_local, pathlib.Path(on_local.directory)

    def start(form, script, kernel):
        if "su " in script and os.geteuid() != 0:
            pytest.skip("needs root")
        (directory / "p").write_text("#!/bin/sh\necho $$ >pid\nexec sleep 1000\n")
        (directory / "p").chmod(0o755)
        (directory / "pid").touch()
        (directory / "job").write_text(f"{script}\nexit 0\n")
        klock.through = [deny("ioctl", "ENOTTY", (PIDFD_GET_INFO, PIDFD_GET_INFO))] if kernel == "old" else []
        job = shells.start(klock, FORMS[form], preexec_fn=shells.in_the_foreground)
        pid = int(wait_until((directory / "pid").read_text, 10, "p runs"))
        wait_until(lambda: process(pid).comm == "sleep", what="p sleeps")
        job.await_rest()
        if form == "acquire":
            shells.await_look(klock, job)
        return job, pid

    def play(form, script, event, kernel):
        job, pid = start(form, script, kernel)
        name = "./n" if form == "flock" else "n"
        frozen = shells.keepers(klock) if kernel == "old" and event != "forced" and "release" not in script else []
        for keeper in frozen:
            os.kill(keeper, signal.SIGSTOP)
            wait_until(lambda k=keeper: is_frozen(k), what="the keeper is frozen")
        if event == "forced":
            assert klock.run("force-release", "--yes", name).status == 0
        elif event == "end":
            job.popen.stdin.close()
        else:
            os.kill(job.command if form == "run" else job.pid, signal.Signals["SIG" + event])
        # A zombie shows its status on every kernel.
        wait_until(lambda: job.status is not None if kernel == "old" else not alive(job.pid), 10, "the script has ended")
        for keeper in frozen:
            os.kill(keeper, signal.SIGCONT)
        ask = ["flock", "-n", "-E", "75"] if form == "flock" else ["run"]
        asked = klock.run(*ask, name, "sh", "-c", f"grep -qs '^State:.[^ZX]' /proc/{pid}/status")
        result = {0: LIVES, 1: STOPPED, 2: STOPPED, 75: HOLDS}[asked.status]
        if result == LIVES and event in ("end", "USR1") and "137" not in script:
            wait_until(lambda: not shells.keepers(klock), what="no keeper is left")
            assert alive(pid) and job.err == ""
        if result != STOPPED:
            os.kill(pid, signal.SIGKILL)
        return result

    return play


@pytest.mark.parametrize("kernel", ["new", "old"])
@pytest.mark.parametrize("form, script, event, expected", [
    pytest.param(form, script, event, expected, marks=[pytest.mark.every_case] * (script == "./p & wait"))
    for script, event, *fates in TABLE for form, expected in zip(FORMS, fates)])
def test_the_table(fate, form, script, event, expected, kernel):
    assert fate(form, script, event, kernel) == expected


# The stream's first line comes when the script's input ends.
STREAMS = ["exec 4<&0; exec 3< <((read x <&4; echo) & exec ./p); read -u 3 x",
           "exec 4<&0; coproc { (read x <&4; echo) & exec ./p; }; read -u $COPROC x",
           "exec 4<&0; mkfifo f; { (read x <&4; echo) & exec setsid ./p; } >f & exec 3<f; read -u 3 x",
           "exec 4<&0; read x < <((read x <&4; echo) & exec ./p)"]


@pytest.mark.parametrize("kernel", ["new", "old"])
@pytest.mark.parametrize("text", ["{}; klock release n", "trap : EXIT; {}", "trap 'klock release n' EXIT; {}"])
@pytest.mark.parametrize("stream", STREAMS)
def test_a_stream_outlives_a_release_and_a_success(fate, stream, text, kernel):
    assert fate("acquire", text.format(stream), "end", kernel) == LIVES


@pytest.mark.parametrize("text, event", [("{}; exit 1", "end"), ("{}", "KILL"), ("trap 'klock release n' EXIT; {}", "TERM")])
@pytest.mark.parametrize("stream", STREAMS)
def test_a_stream_is_stopped_if_the_script_fails_or_is_killed(fate, stream, text, event):
    assert fate("acquire", text.format(stream), event, "new") == STOPPED


@pytest.mark.parametrize("script, kernel, expected", [
    ("./p & wait", "new", LIVES), ("./p & wait; klock release n", "old", LIVES),
    ("./p & wait", "old", STOPPED), ("trap : EXIT; ./p & wait", "new", STOPPED)])
def test_a_daemon_that_ends_the_wait_of_its_script(fate, script, kernel, expected):
    assert fate("acquire", f"trap : USR1; {script}", "USR1", kernel) == expected


@pytest.mark.parametrize("kernel", ["new", "old"])
def test_run_is_the_remedy_for_such_a_daemon(fate, kernel):
    assert fate("run", "trap : USR1 EXIT TERM; ./p & wait", "USR1", kernel) == LIVES


@pytest.mark.every_case
@pytest.mark.parametrize("form", ["run", "acquire"])
@pytest.mark.parametrize("script, expected", [("nohup ./p & sleep 1000 &", LIVES), ("./p & nohup tail --pid $! -s 0.05 -f job &", STOPPED)])
def test_a_status_that_was_passed_on_stops_the_workers_beside_a_service(fate, form, script, expected):
    assert fate(form, f"{script} read x; exit 137", "end", "new") == expected


def test_under_run_a_trap_that_exits_with_143_spares_an_awaited_step_under_nohup(fate):
    assert fate("run", "trap 'exit 143' TERM; nohup ./p & wait", "TERM", "new") == LIVES
