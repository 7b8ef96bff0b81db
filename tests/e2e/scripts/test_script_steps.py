# SPDX-License-Identifier: MIT
"""When a script's hold is forced or lost, its keeper stops the steps too, and releases only then."""
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys

import pytest
from support import shells
from support.mounts import need_mount_namespace
from support.proc import KERNEL, SLOW, alive, guard_of, holds_for, memory_of, wait_until

ACQUIRE = 'lock=$(klock acquire {} n) && eval "$lock" || exit'
ACQUIRE_IN_FISH = "klock acquire --shell fish {} n | source; or exit"
TRAP = "trap 'echo trapped; exit 3' TERM"
TRAP_IN_FISH = "function on_term --on-signal TERM; echo trapped; exit 3; end"

FORMS = {"foreground": "{}", "pipeline": "{} | cat", "subshell": "({}; echo next)", "background": "{} & wait",
         "timeout": "timeout 1000 {}", "script": "sh -c '{}; echo next'", "session": "setsid -w {}"}


def start(klock, text, options="", shell="bash", trap=False, before="true", **more):
    fish = shell == "fish"
    lines = [before, (ACQUIRE_IN_FISH if fish else ACQUIRE).format(options), text, "echo next"]
    if trap:
        lines.insert(2, TRAP_IN_FISH if fish else TRAP)
    return shells.start(klock, "\n".join(lines), shell, **more)


def pid_in(klock, name):
    path = pathlib.Path(klock.directory, name)
    return int(wait_until(lambda: path.exists() and path.read_text(), 10, f"{name} runs"))


def write_step(klock, name="step", first="true"):
    """A program that writes its pid to NAME.pid, and then runs for ever."""
    path = pathlib.Path(klock.directory, name)
    path.write_text(f"#!/bin/sh\n{first}\necho $$ >{name}.pid\nexec sleep 1000\n")
    path.chmod(0o755)
    return f"./{name}"


@pytest.mark.parametrize("trap", [False, True], ids=["", "trap"])
@pytest.mark.parametrize("shell, form", [(shell, form) for shell in [*shells.POSIX, "fish"] for form in FORMS
                                         if (shell, form) != ("fish", "subshell")])
def test_a_forced_release_stops_the_step(on_local, shell, form, trap):
    script = start(on_local, FORMS[form].format(write_step(on_local)), shell=shell, trap=trap)
    step = pid_in(on_local, "step.pid")
    script.await_rest()
    done = on_local.run("force-release", "--yes", "n")
    assert not alive(step) and done.status == 0 and "the hold has ended" in done.err
    script.wait()
    assert ("trapped" in script.out) == trap and "forced the release" in script.err
    # The exit in a handler of fish ends only the handler.
    assert "next" not in script.out or (shell == "fish" and trap)


@pytest.mark.parametrize("trap", [False, True], ids=["", "trap"])
@pytest.mark.deep
def test_a_step_that_ignores_term_is_killed_before_the_next_holder_starts(store, trap):
    script = start(store, write_step(store, first="trap '' TERM"), f"--ttl {3 * SLOW}", trap=trap)
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    assert store.run("force-release", "--yes", "n").status == 0
    assert (waiter.wait(), waiter.out) == (0, "")
    assert (script.wait(), script.out) == ((3, "trapped\n") if trap else (143, ""))


@pytest.mark.parametrize("how", ["removed", "deleted", "taken"])
def test_a_lost_lease_stops_the_step(on_redis, client, how):
    options = f"--ttl {SLOW}" + " --on-gone lost" * (how == "deleted")
    script = start(on_redis, write_step(on_redis, first="trap '' TERM"), options, trap=True)
    step = pid_in(on_redis, "step.pid")
    {"removed": lambda: on_redis.run("force-release", "--yes", "--now", "n"), "deleted": lambda: client.delete("klock:n"),
     "taken": lambda: client.set("klock:n", "other")}[how]()
    assert (script.wait(), script.out) == (3, "trapped\n") and not alive(step)


@pytest.mark.parametrize("trap", ["trap - TERM", "trap 'sleep 1000' TERM", "trap '' TERM"])
@pytest.mark.deep
def test_everything_is_dead_before_a_lease_ends_that_cannot_be_renewed(on_redis, redis, client, trap):
    script = start(on_redis, f"{trap}; " + write_step(on_redis, first="trap '' TERM"), f"--ttl {2 * SLOW}")
    step = pid_in(on_redis, "step.pid")
    keeper = shells.keeper(on_redis)
    ours = {keeper, guard_of(keeper)}
    client.execute_command("CLIENT", "PAUSE", 60_000, "WRITE")
    wait_until(lambda: client.pttl("klock:n") < 0, what="the lease has ended")
    assert not alive(step) and {p.pid for p in on_redis.leftovers()} <= ours
    client.execute_command("CLIENT", "UNPAUSE")
    assert "with --ttl 2m" in script.err


def test_processes_from_before_the_hold_and_daemons_are_left_alone(store):
    earlier, daemon = write_step(store, "earlier"), write_step(store, "daemon")
    script = start(store, f"({daemon} &); {write_step(store)}", before=f"{earlier} &")
    spared = [pid_in(store, "earlier.pid"), pid_in(store, "daemon.pid")]
    step = pid_in(store, "step.pid")
    # /proc tells the start of a process to a hundredth of a second only.
    assert holds_for(lambda: alive(step), 0.05)
    assert store.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 143 and not alive(step) and all(map(alive, spared))
    for pid in spared:
        os.kill(pid, signal.SIGKILL)


def test_a_daemon_that_has_left_since_the_keeper_last_looked_is_left_alone(on_local):
    script = start(on_local, f"read x; ({write_step(on_local, 'daemon')} &); {write_step(on_local)}")
    assert holds_for(lambda: script.status is None, 1.4), "by now the keeper looks only once a second"
    script.popen.stdin.close()
    daemon, step = pid_in(on_local, "daemon.pid"), pid_in(on_local, "step.pid")
    assert holds_for(lambda: alive(step), 0.05)
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert not alive(step) and alive(daemon)
    os.kill(daemon, signal.SIGKILL)


@pytest.mark.parametrize("shell, form, number", [
    ("bash", "foreground", signal.SIGTERM), ("dash", "pipeline", signal.SIGKILL), ("zsh", "timeout", signal.SIGHUP),
    ("bash", "background", signal.SIGTERM), ("ksh93", "script", signal.SIGKILL)])
def test_the_step_of_a_shell_that_is_killed_is_stopped_before_the_release(store, shell, form, number):
    script = start(store, FORMS[form].format(write_step(store)), shell=shell)
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    script.send(number)
    assert (waiter.wait(), waiter.out) == (0, "") and "the shell has ended during a step" in script.err


@pytest.mark.parametrize("shell, text", [
    ("bash", "out=$({})"), ("dash", "out=$({})"), ("bash", "trap 'klock release n' EXIT; {}"),
    ("bash", "trap 'sleep 1.5' EXIT; {}"), ("bash", "trap 'klock release n' EXIT; {} & wait"),
    ("dash", "trap 'sleep 1.5; klock release n; exit 1' TERM; {} & wait $!"),
    ("bash", "trap 'exit 1' TERM; while read x; do :; done < <({})"),
    ("bash", "trap 'klock release n' EXIT; while read x; do :; done < <({})"),
    ("bash", "trap 'klock release n' EXIT; trap 'exit 1' TERM; while read x; do :; done < <({})")])
def test_a_captured_or_interrupted_step_is_stopped_before_the_release(store, shell, text):
    script = start(store, text.format(write_step(store)), shell=shell)
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "") and "stopped" in script.err


@pytest.mark.parametrize("shell, trap, form", [
    ("bash", "trap 'klock release n' EXIT", "timeout 1000 {} | tee /dev/null"),
    ("bash", "trap 'klock release n' EXIT", "sh -c 'timeout 1000 {}; echo next'"),
    ("bash", "trap 'klock release n' EXIT", "nohup timeout 1000 {} >/dev/null 2>&1"),
    ("dash", "trap 'klock release n' EXIT; trap 'exit 1' TERM", "sh -c 'timeout 1000 {}; echo next'"),
    ("bash", "trap 'klock release n' EXIT", "sleep 1000 & timeout 1000 {}"),
    ("dash", "trap 'exit 79' TERM", "sh -c 'timeout 1000 {}; echo next'")])
def test_what_a_signal_to_the_group_leaves_of_a_step_is_stopped(on_redis, shell, trap, form):
    """timeout(1) signals the script's process group, which ends tee and sh, but not a step in another group."""
    step = write_step(on_redis, first="trap '' TERM")
    text = f"{ACQUIRE.format(f'--ttl {3 * SLOW}')}; {trap}; {form.format(step)}; echo next"
    script = shells.start(on_redis, text, shell, start_new_session=True)
    waiter = on_redis.next_holder_sees(pid_in(on_redis, "step.pid"))
    shells.await_look(on_redis, script)
    os.killpg(script.pid, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "") and "stopped" in script.err


def test_a_release_finds_the_step_that_the_init_of_an_entered_container_has_adopted(on_redis):
    """As under `docker exec`, process 1 adopts the orphans of the script, and is not one of its ancestors."""
    need_mount_namespace()
    container = on_redis.start_program("unshare", "--pid", "--fork", "--mount-proc", "--kill-child", "bash", "-c",
                                       "echo up; sleep 1000 & wait")
    wait_until(lambda: container.out, what="the container runs")
    init = pathlib.Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().strip()
    step = write_step(on_redis, first="trap '' TERM; exec 9>step.lock; flock 9")
    text = f"{ACQUIRE.format(f'--ttl {3 * SLOW}')}; trap 'klock release n' EXIT; sh -c '{step}; echo next'; echo next"
    script = on_redis.start_program("nsenter", f"--target={init}", "--pid", "--mount", "--root", f"--wd={on_redis.directory}", "bash", "-c",
                                    text, env=shells.environment(on_redis), start_new_session=True)
    pid_in(on_redis, "step.pid")
    waiter = on_redis.start("run", "n", "flock", "-n", "step.lock", "true")
    shells.await_look(on_redis, script)
    os.killpg(script.pid, signal.SIGTERM)
    assert waiter.wait() == 0 and "stopped" in script.err
    container.send(signal.SIGKILL)


def assert_no_overlap_after_su(klock, text, number):
    """`text` runs a step below su that prints its pid. The script's process group then gets the signal `number`."""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    script = start(klock, text, start_new_session=True, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    waiter = klock.next_holder_sees(int(wait_until(lambda: script.out, 10, "the step runs")))
    shells.await_look(klock, script)
    os.killpg(script.pid, number)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_the_step_that_su_leaves_behind_after_a_signal_is_stopped(on_local, number):
    assert_no_overlap_after_su(on_local, r"""su nobody -s /bin/sh -c 'sh -c "echo \$\$; exec sleep 1000"; echo next'""", number)


@pytest.mark.parametrize("trap", ["trap 'klock release n' EXIT", "trap 'klock release n; exit 1' INT TERM"])
def test_a_release_after_ctrl_c_stops_the_step_that_su_leaves_behind(store, trap):
    text = rf"""{trap}; su nobody -s /bin/sh -c 'env -i sh -c "echo \$\$; exec sleep 1000"; echo next'"""
    assert_no_overlap_after_su(store, text, signal.SIGINT)


def test_a_release_spares_the_service_that_su_has_started(store):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    script = start(store, "su nobody -s /bin/sh -c 'sleep 1000 >/dev/null 2>&1 & echo $!; sleep 1.2'; klock release n")
    service = int(wait_until(lambda: script.out, 10, "the service runs").split()[0])
    assert (script.wait(), script.err) == (0, "") and store.is_free("n") and alive(service)
    os.kill(service, signal.SIGKILL)


@pytest.mark.parametrize("end", ["klock release n", "true"])
def test_a_service_that_a_step_has_started_goes_on(on_local, end):
    script = start(on_local, f"bash -c '({write_step(on_local, 'service')}) & sleep 1.2'; {end}")
    service = pid_in(on_local, "service.pid")
    assert script.wait() == 0
    wait_until(lambda: not shells.keepers(on_local), what="released")
    assert alive(service) and script.err == ""
    os.kill(service, signal.SIGKILL)


def start_with_early_signal(klock, text):
    """When the script's input ends, its step begins, and sends it TERM as soon as it waits. An earlier signal would leave
    bash with half a pipeline, which is the limit "a step that has just begun" of klock-acquire(1)."""
    step = write_step(klock, first="echo $$ >early.pid; until grep -q do_wait /proc/$SCRIPT/wchan; do :; done; kill $SCRIPT")
    script = start(klock, "export SCRIPT=$$; echo up; read x; " + text.format(step), preexec_fn=shells.in_the_foreground)
    wait_until(lambda: script.out, what="held")
    return script


@pytest.mark.parametrize("trap, text", [("klock release n", "{}"), ("timeout 60 klock release n", "{} | cat"),
                                        ("klock release n", "flock file {}"), ("klock release n; cd /", "{}")])
def test_a_step_that_is_interrupted_at_its_start_ends_before_the_release_in_a_trap(store, trap, text):
    script = start_with_early_signal(store, f"trap '{trap}' EXIT; {text}")
    waiter = store.next_holder_sees("$(cat early.pid)")
    script.popen.stdin.close()
    assert (waiter.wait(), waiter.out) == (0, "") and "stopped" in script.err


@pytest.mark.deep
@pytest.mark.parametrize("job", ["sleep 1000 & echo $! >pid", "(sleep 1000 & echo $! >pid)"], ids=["service", "orphan"])
def test_the_release_in_a_trap_does_not_wait_for_the_end_of_a_script_with_a_young_job(on_local, job):
    """zsh runs this trap at the end of the function."""
    text = f"trap 'exit 143' TERM; f() {{ {ACQUIRE.format('')}; trap 'klock release n' EXIT; {job}; sleep 0.3; }}; f; klock status n >/dev/null || echo free"
    assert shells.run(on_local, text + "; kill $(cat pid)", "zsh", preexec_fn=shells.in_the_foreground).out == "free\n"


@pytest.mark.parametrize("job", ["sleep 1000 &", "timeout 1000 sleep 1000 &", "(sleep 1000) &", "exec 5< <(exec sleep 1000);"])
def test_a_release_beside_a_young_job_is_done_when_the_script_goes_on(on_local, job):
    script = start(on_local, f"trap 'kill $!' EXIT; {job} klock release n; klock status n >/dev/null || echo free")
    assert (script.wait(), script.out) == (0, "free\nnext\n")


def test_a_young_job_of_a_successful_script_outlives_the_release_in_a_trap(store):
    script = start(store, f"trap 'klock release n' EXIT; timeout 1000 {write_step(store)} >log 2>&1 &")
    assert script.wait() == 0
    wait_until(lambda: not shells.keepers(store), what="the keeper has ended")
    assert store.is_free("n") and alive(pid_in(store, "step.pid"))
    os.kill(pid_in(store, "step.pid"), signal.SIGKILL)


def test_the_keeper_watches_each_step_for_the_start_of_the_next(on_local):
    """Otherwise a step would be unknown for up to a second, and could outlive the release in a trap."""
    script = start(on_local, f"trap 'klock release n' EXIT; {write_step(on_local, 'first')}; {write_step(on_local)}")
    first = pid_in(on_local, "first.pid")
    descriptors = pathlib.Path(f"/proc/{shells.keeper(on_local)}/fdinfo")

    def is_watched(pid):
        with contextlib.suppress(FileNotFoundError):
            return any(f"Pid:\t{pid}\n" in one.read_text() for one in descriptors.iterdir())
        return False

    wait_until(lambda: is_watched(first), what="the keeper watches the first step")
    os.kill(first, signal.SIGKILL)
    step = pid_in(on_local, "step.pid")
    wait_until(lambda: is_watched(step), what="the keeper watches the second step")
    waiter = on_local.next_holder_sees(step)
    shells.await_look(on_local, script)
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


# A zombie shows its status on every kernel. Once its parent has waited for it, only Linux 6.15 and later do.
PARENTS = ["sleeps"] + ["waits"] * (KERNEL >= (6, 15))


@pytest.mark.parametrize("parent", PARENTS)
@pytest.mark.parametrize("shell, text", [
    ("bash", "while read x; do :; done < <({})"), ("zsh", "{} | while read x; do :; done"), ("fish", "{}"),
    ("dash", "{} & while kill -0 $!; do sleep 0.1; done"), ("dash", "trap 'exit 143' TERM; {} & read x; exit 143"),
    ("dash", f"exec {sys.executable} -c 'import subprocess; subprocess.run(\"{{}}\", capture_output=True)'")])
def test_the_steps_of_a_killed_script_are_stopped_whatever_it_was_doing(on_local, shell, text, parent):
    script = start(on_local, text.format(write_step(on_local)), shell=shell)
    step = pid_in(on_local, "step.pid")
    waiter = on_local.next_holder_sees(step)
    script.send(signal.SIGTERM)
    if parent == "waits":
        script.popen.wait()
    assert (waiter.wait(), waiter.out) == (0, "") and not alive(step)


def kill_unseen_by_the_keeper(klock, command, number, **options):
    """Runs `command` in a script and kills that script, all while its keeper is frozen. Returns the step and the next holder."""
    script = start(klock, f"read x; {command}", **options)
    keeper = shells.keeper(klock)
    waiter = klock.next_holder_sees("$(cat step.pid)")
    os.kill(keeper, signal.SIGSTOP)
    script.popen.stdin.close()
    step = pid_in(klock, "step.pid")
    os.kill(script.pid, number)
    wait_until(lambda: not alive(script.pid), what="the shell is dead")
    os.kill(keeper, signal.SIGCONT)
    return step, waiter


@pytest.mark.parametrize("through, is_leader", [("", False), ("env -i", True), ("env -i", False)])
def test_a_step_that_the_keeper_has_never_seen_is_stopped(on_local, through, is_leader):
    _, waiter = kill_unseen_by_the_keeper(on_local, f"{through} {write_step(on_local)}", signal.SIGKILL, start_new_session=is_leader)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_a_release_from_a_loop_spares_the_step_that_feeds_the_loop(store):
    step = write_step(store, first="sleep 0.5; echo ready")
    script = start(store, f"trap : EXIT; while read x; do klock release n; echo $?; done < <({step})")
    service = pid_in(store, "step.pid")
    wait_until(lambda: not shells.keepers(store), what="released")
    assert alive(service) and store.is_free("n")
    os.kill(service, signal.SIGKILL)
    assert (script.wait(), script.out) == (0, "0\nnext\n") and "klock:" not in script.err


@pytest.mark.parametrize("shell", ["bash", "dash", "busybox sh"])
def test_a_script_that_is_process_1_is_stopped(on_redis, shell):
    need_mount_namespace()
    text = f"{ACQUIRE.format('')}; {write_step(on_redis)}; echo next"
    script = on_redis.start_program("unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *shell.split(), "-c", text,
                                    env=shells.environment(on_redis))
    pid_in(on_redis, "step.pid")
    assert on_redis.run("force-release", "--yes", "--now", "n").status == 0
    assert (script.wait(), script.out) == (143, "")


@pytest.mark.parametrize("before, after", [("trap '' HUP", ""), ("trap '' HUP INT QUIT", ""), ("true", "trap '' HUP; ")])
@pytest.mark.parametrize("form", ["{}", "{} & wait"])
def test_the_step_of_a_killed_script_that_runs_under_nohup_is_stopped(store, before, after, form):
    script = start(store, after + form.format(write_step(store)), before=before)
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("text", ["exec 3> >(cat); sleep 0.3; klock release n", "sh -c 'sleep 0.3; klock release n; true'",
                                  "sleep 0.3; klock release n | cat"])
def test_a_release_beside_other_children_stops_nothing(store, text):
    script = start(store, f"{text} && klock run -n n true || exit")
    assert (script.wait(), script.out, script.err) == (0, "next\n", "")
    wait_until(lambda: "klock release" in store.run("log", "n").out, what="the log has the reason")


def test_a_release_stops_nothing_after_a_trap_has_returned_to_its_wait(on_local):
    script = start(on_local, f"""trap 'sleep 1.5; echo trapped' USR1; {write_step(on_local, "service")} & {write_step(on_local)} &
        wait $!; wait $!; klock release n""", shell="dash")
    service, step = pid_in(on_local, "service.pid"), pid_in(on_local, "step.pid")
    shells.await_look(on_local, script)
    script.send(signal.SIGUSR1)
    wait_until(lambda: "trapped" in script.out, what="the trap has ended")
    shells.await_look(on_local, script)
    os.kill(step, signal.SIGKILL)
    assert script.wait() == 0 and alive(service) and on_local.is_free("n") and "klock" not in script.err
    os.kill(service, signal.SIGKILL)


@pytest.mark.parametrize("wrapper", ["sh lock.sh >lock.env && . ./lock.env", "exec busybox sh -c '. ./function.sh'"])
def test_a_hold_that_has_ended_with_its_wrapper_is_noticed(on_local, wrapper):
    directory = pathlib.Path(on_local.directory)
    (directory / "lock.sh").write_text("klock acquire n\nexit $?\n")
    (directory / "function.sh").write_text('f() { l=$(klock acquire n) || exit; echo "$l"; }; lock=$(f) && eval "$lock"\n')
    done = shells.run(on_local, wrapper)
    assert done.status == 64 and "the hold has ended" in done.err


@pytest.mark.parametrize("last", ["sleep 0.3", "read -t 0.3 line"])
def test_what_a_shell_leaves_behind_at_its_end_goes_on(store, last):
    script = start(store, f"{write_step(store)} & {last}")
    step = pid_in(store, "step.pid")
    assert script.wait() == 0
    wait_until(lambda: not shells.keepers(store), what="released")
    assert alive(step) and store.is_free("n") and script.err == ""
    os.kill(step, signal.SIGKILL)


def test_the_commands_of_a_trap_are_not_disturbed(store):
    script = start(store, "trap 'sleep 0.5 && echo clean; exit 3' TERM; " + write_step(store))
    pid_in(store, "step.pid")
    assert store.run("force-release", "--yes", "n").status == 0
    assert (script.status, script.out) == (3, "clean\n")


@pytest.mark.deep
def test_a_trap_that_releases_waits_for_the_step(store):
    step = write_step(store, first="trap '' TERM")
    script = start(store, f"trap 'klock release n; echo released $?; read -r line; exit 3' TERM; {step} & wait",
                   f"--ttl {3 * SLOW}")
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    assert store.run("force-release", "--yes", "n").status == 0
    assert (waiter.wait(), waiter.out) == (0, "")
    wait_until(lambda: script.out == "released 0\n" and not shells.keepers(store), what="the trap goes on")
    assert shells.finish(script) == 3


@pytest.mark.parametrize("text, is_work", [("nohup ./step & wait", True), ("sleep 1000 & job=$!; nohup ./step & wait $job", False)])
def test_a_trap_that_releases_stops_a_step_under_nohup_if_the_script_has_waited_for_it(on_local, text, is_work):
    write_step(on_local)
    script = start(on_local, f"trap 'klock release n; exit 1' TERM; {text}", preexec_fn=shells.in_the_foreground)
    step = pid_in(on_local, "step.pid")
    shells.await_look(on_local, script)
    script.send(signal.SIGTERM)
    assert (script.wait(), on_local.is_free("n"), alive(step)) == (1, True, not is_work)
    if not is_work:
        os.kill(step, signal.SIGKILL)


def test_a_step_that_the_script_has_read_is_stopped_although_the_keeper_looks_during_the_trap(on_local):
    script = start(on_local, f"""trap 'read -r x; klock release n' EXIT; trap 'exit 1' TERM
        while read -r x; do :; done < <(exec {write_step(on_local)})""")
    step, keeper = pid_in(on_local, "step.pid"), shells.keeper(on_local)
    shells.await_look(on_local, script)
    reads = memory_of(keeper, "io")
    script.send(signal.SIGTERM)
    wait_until(lambda: memory_of(keeper, "io") != reads, what="the keeper looks")
    script.popen.stdin.close()
    assert script.wait() == 1
    wait_until(lambda: not alive(step), what="the step is stopped")


def test_a_trap_that_releases_waits_for_the_step_of_a_script_in_the_background(store):
    step = write_step(store)
    script = start(store, f"trap 'klock release n' EXIT; {step}", before="trap '' INT QUIT")
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("with_script", [False, True])
def test_the_step_of_a_killed_subshell_that_ends_the_script_is_stopped(store, with_script):
    script = start(store, f"echo a | while read -r x; do echo $BASHPID >subshell.pid; {write_step(store)}; done || exit")
    waiter = store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    for pid in [script.pid] * with_script + [pid_in(store, "subshell.pid")]:
        with contextlib.suppress(ProcessLookupError):  # the keeper may be quicker
            os.kill(pid, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "") and script.wait() == 143


@pytest.mark.parametrize("end, before", [("by itself", "true"), ("by itself", "trap '' INT QUIT"), ("forced", "true")])
def test_a_step_under_nohup_keeps_the_lock_of_a_script_that_hangs_up(store, end, before):
    script = start(store, f"nohup {write_step(store)} >/dev/null 2>&1", before=before)
    step = pid_in(store, "step.pid")
    waiter = store.next_holder_sees(step)
    shells.await_look(store, script)
    script.send(signal.SIGHUP)
    assert holds_for(lambda: alive(step) and waiter.status is None, 0.5)
    if end == "forced":
        assert store.run("force-release", "--yes", "n").status == 0
    else:
        os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_a_step_under_nohup_that_the_keeper_has_never_seen_keeps_the_lock(on_local):
    step, waiter = kill_unseen_by_the_keeper(on_local, f"nohup {write_step(on_local)} >/dev/null 2>&1", signal.SIGHUP)
    assert holds_for(lambda: alive(step) and waiter.status is None, 0.5)
    os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("form", ["{} | cat", "sleep 1000 & {} >/dev/null"])
def test_a_step_under_nohup_keeps_the_lock_beside_other_steps(on_local, form):
    script = start(on_local, form.format(f"nohup {write_step(on_local)} 2>&1"))
    step = pid_in(on_local, "step.pid")
    waiter = on_local.next_holder_sees(step)
    script.send(signal.SIGTERM)
    assert holds_for(lambda: alive(step) and waiter.status is None, 0.5)
    os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("trap", [False, True], ids=["", "trap"])
def test_steps_under_nohup_keep_the_lock_of_a_script_that_was_killed_in_wait(on_local, trap):
    script = start(on_local, f"nohup {write_step(on_local, 'first')} & nohup {write_step(on_local)} & wait", trap=trap)
    steps = [pid_in(on_local, "step.pid"), pid_in(on_local, "first.pid")]
    waiter = on_local.next_holder_sees(steps[1])
    shells.await_look(on_local, script)
    script.send(signal.SIGTERM)
    for step in steps:
        assert holds_for(lambda: waiter.status is None, 0.3)
        os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_a_service_under_nohup_outlives_a_killed_script_without_the_lock(store):
    script = start(store, f"nohup {write_step(store, 'service')} >/dev/null 2>&1 & {write_step(store)}")
    service, waiter = pid_in(store, "service.pid"), store.next_holder_sees(pid_in(store, "step.pid"))
    shells.await_look(store, script)
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "") and alive(service)
    wait_until(lambda: f"process {service} (sleep) goes on without the lock" in script.err, what="the service is named")
    os.kill(service, signal.SIGKILL)


@pytest.mark.deep
def test_a_step_that_tidies_up_keeps_the_lock_when_systemd_stops_the_script(store):
    script = start(store, write_step(store, first="trap '' TERM"), f"--ttl {3 * SLOW}")
    step = pid_in(store, "step.pid")
    waiter = store.next_holder_sees(step)
    shells.await_look(store, script)
    os.symlink("/bin/sh", f"{store.directory}/systemd")
    store.start_program("./systemd", "-c", f"kill {script.pid} {shells.keeper(store)} {step}; read x", stdin=subprocess.PIPE)
    assert (waiter.wait(), waiter.out) == (0, "") and "without the lock" not in script.err


@pytest.mark.deep
def test_a_run_within_the_script_gets_one_signal_and_frees_its_own_lock(store, signal_log):
    script = start(store, "klock run --ttl 10m inner " + " ".join(signal_log.command), f"--ttl {3 * SLOW}")
    command = signal_log.wait_ready()
    assert store.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 143 and not alive(command) and signal_log.count(signal.SIGTERM) == 1
    assert store.is_free("inner")


@pytest.mark.parametrize("step", ["sleep 1000 &", "(sleep 1000; true) &"])
def test_a_step_that_starts_during_the_stop_is_found(store, step):
    """The shell ends before the keeper can have seen the step as its child."""
    script = start(store, f"trap '{step} exit 3' TERM; echo up; while :; do read -t 0.05 line; done")
    wait_until(lambda: "up" in script.out, what="held")
    assert store.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 3 and [p for p in store.leftovers() if p.comm != "klock-keeper"] == []


def test_the_log_has_one_end_for_a_stopped_script(store):
    start(store, write_step(store), trap=True)
    pid_in(store, "step.pid")
    assert store.run("force-release", "--yes", "--reason", "stuck", "n").status == 0
    events = [json.loads(line) for line in store.run("log", "--json").out.splitlines()]
    assert [(event["event"], event.get("reason")) for event in events] == [("acquired", None), ("forced", "stuck")]


def test_a_script_reclaims_its_lock(on_redis, client):
    script = shells.hold(on_redis, f"--ttl {SLOW} --on-gone reclaim n")
    client.delete("klock:n")
    wait_until(lambda: client.get("klock:n") == script.token, what="the record is back")
    assert shells.finish(script) == 0 and "over" in script.out


def test_an_orphan_does_not_give_its_hold_to_init(on_local):
    need_mount_namespace()
    orphan = 'until [ $(ps -o ppid= -p $$) = 1 ]; do sleep 0.01; done; exec "$0" acquire n >lock.env'
    init = ("import os, subprocess, sys; subprocess.run(['setsid', '-f', 'sh', '-c', *sys.argv[1:]]); "
            "print(os.waitstatus_to_exitcode(os.wait()[1]))")
    done = on_local.start_program("unshare", "--pid", "--fork", "--mount-proc", sys.executable, "-c", init, orphan, on_local.path)
    assert (done.wait(), done.out) == (0, "64\n") and "the calling process has ended" in done.err


def test_a_step_that_ignores_the_hang_up_of_an_interactive_shell_keeps_the_lock(on_local):
    text = f"{ACQUIRE.format('')}; nohup {write_step(on_local)} >/dev/null 2>&1; echo next"
    script = on_local.start_program("bash", "--norc", "-ic", text, env=shells.environment(on_local), start_new_session=True)
    step = pid_in(on_local, "step.pid")
    waiter = on_local.next_holder_sees(step)
    shells.await_look(on_local, script)
    script.send(signal.SIGHUP)
    script.wait()
    assert holds_for(lambda: alive(step) and waiter.status is None, 0.5)
    os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.deep
def test_a_hold_for_an_init_ends_without_killing_its_services(on_redis):
    """Process 1 here is called init, ignores TERM, and starts a service after the hold has begun."""
    need_mount_namespace()
    init = """if True:
        import ctypes, subprocess, sys, time
        ctypes.CDLL(None).prctl(15, b"init")
        subprocess.run([sys.argv[1], "acquire", "--ttl", sys.argv[2], "--pid", "1", "n"], stdout=subprocess.DEVNULL, check=True)
        service = subprocess.Popen(["sleep", "1000"])
        subprocess.run([sys.argv[1], "force-release", "--yes", "--now", "n"], check=True)
        while "klock-keeper" in subprocess.getoutput("ps -e -o stat=,comm= | grep -v ^Z"):
            time.sleep(0.05)
        print(service.poll())"""
    done = on_redis.start_program("unshare", "--pid", "--fork", "--mount-proc", "--kill-child", sys.executable, "-c", init,
                                  on_redis.path, str(2 * SLOW))
    assert (done.wait(30), done.out) == (0, "None\n")


def test_a_step_under_nohup_keeps_the_lock_if_the_hang_up_has_killed_its_parent_too(on_local):
    script = start(on_local, f"bash -c 'nohup {write_step(on_local)}; echo next'", start_new_session=True)
    step = pid_in(on_local, "step.pid")
    waiter = on_local.next_holder_sees(step)
    shells.await_look(on_local, script)
    os.killpg(script.pid, signal.SIGHUP)
    assert holds_for(lambda: alive(step) and waiter.status is None, 0.5 * SLOW)
    os.kill(step, signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.deep
def test_a_trap_does_not_outlive_the_lease_if_steps_get_no_grace(on_redis, client):
    pathlib.Path(on_redis.directory, "quick.toml").write_text('kill-after = "0s"\n')
    script = start(on_redis, f"trap 'read -r x' TERM; {write_step(on_redis)}", f"--config quick.toml --ttl {4 * SLOW}")
    pid_in(on_redis, "step.pid")
    client.execute_command("CLIENT", "PAUSE", 600_000, "WRITE")
    wait_until(lambda: not client.exists("klock:n"), 10, "the lease has ended")
    status = script.status
    client.execute_command("CLIENT", "UNPAUSE")
    assert status == 137


def test_a_stop_ends_an_orphan_under_nohup_whose_output_the_script_waits_for(on_local):
    script = shells.start(on_local, """eval "$(klock acquire n)"; (nohup sh -c 'echo $$; exec sleep 1000' &) | cat; :""")
    step = int(wait_until(lambda: script.out, what="the step runs"))
    assert holds_for(lambda: alive(step), 0.1), "it is older than the stop"
    assert on_local.run("force-release", "--yes", "n").status == 0 and not alive(step)


def test_a_step_with_the_name_of_a_guard_is_killed(on_redis):
    script = start(on_redis, "cp /bin/sleep lock-guard; (trap '' TERM; exec ./lock-guard 1000) & echo $! >step.pid; wait", f"--ttl {1.5 * SLOW}")
    step = pid_in(on_redis, "step.pid")
    script.await_rest()
    assert on_redis.run("force-release", "--yes", "n").status == 0 and not alive(step)
