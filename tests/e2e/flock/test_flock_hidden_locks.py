# SPDX-License-Identifier: MIT
"""`klock flock` where /proc does not show a file's lock, or shows another file's. Needs root."""
import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import pytest
from support import shells
from support.flock import await_free, file_is_free, in_queue, in_store, name_of, script_up
from support.mounts import after_mounts, need_mount_namespace
from support.proc import KERNEL, SLOW, alive, holds_for, wait_until

pytestmark = pytest.mark.deep

OTHER_USER = "setpriv --reuid=65534 --regid=65534 --clear-groups"
NO_PTRACE = ["setpriv", "--bounding-set=-sys_ptrace", "--inh-caps=-sys_ptrace"]
CONTAINER = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]

# Each leaves the file to a process of another user, which ends with the standard input.
LEFT = {"command": f"klock flock f sh -c '{OTHER_USER} cat <&7 &' 7<&0",
        "descriptor": f"( klock flock 9; {OTHER_USER} cat <&7 & ) 9>f 7<&0"}


def hardened(make_klock, redis, place):
    need_mount_namespace()
    klock = make_klock(redis.url)
    sandbox = {"container": CONTAINER, "subset": after_mounts("mount -t proc -o subset=pid none /proc"),
               "masked": after_mounts("mount --bind /dev/null /proc/locks")}[place]
    klock.through = [*sandbox, *NO_PTRACE]
    return klock


@pytest.fixture(params=["container", "subset", "masked"])
def service(request, make_klock, redis, on_redis):
    """A klock that cannot see the descriptors of other users, in the directory of `on_redis`."""
    klock = hardened(make_klock, redis, request.param)
    klock.directory, klock.started = on_redis.directory, on_redis.started
    return klock


def end_service(script, klock):
    script.send(signal.SIGKILL)
    for process in klock.leftovers():
        with contextlib.suppress(ProcessLookupError):  # the end of a container takes its processes along
            os.kill(process.pid, signal.SIGKILL)


@pytest.mark.parametrize("form", LEFT)
def test_the_store_stays_held_while_an_unseen_process_has_the_file(service, on_redis, form):
    script = script_up(service, LEFT[form] + "; trap exit TERM; echo up; sleep 1000")
    assert holds_for(lambda: in_store(on_redis), 1) and not file_is_free(on_redis)
    script.popen.stdin.close()
    await_free(on_redis)
    end_service(script, on_redis)


@pytest.fixture
def hidden_cat(on_redis, as_nobody):
    """./cat may be run but not read, and so is hidden even from its own user."""
    as_nobody(on_redis, "--version").wait()  # makes the copy of klock that nobody may run
    os.chmod(shutil.copy("/bin/cat", on_redis.directory), 0o711)


def await_cat(klock):
    return wait_until(lambda: [p.pid for p in klock.leftovers() if p.comm == "cat"], what="cat runs")[0]


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("proc, line", [
    ("rw", "exec 9>f; {} flock 9; exec ./cat"), ("hidepid=2", "{} run --tree flock:$PWD/f sh -c 'setsid -f ./cat; sleep 1000'")])
def test_a_hidden_process_of_our_own_user_is_stopped(on_redis, tmp_path, proc, line):
    on_redis.through = [*after_mounts(f"mount -t proc -o {proc} none /proc"), *OTHER_USER.split()]
    shells.start(on_redis, line.format(tmp_path / "klock-binary"))
    on_redis.through = []
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and not alive(cat)


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("level", [1, 2])
@pytest.mark.parametrize("line", ["{} run n sh -c 'timeout 1000 ./cat; :'", "{} run n ./sh -c 'timeout 1000 cat; :'", """eval "$({} acquire n)"; ./sh -c 'cat; :'; :"""])
def test_a_process_below_a_hidden_one_is_stopped(on_redis, tmp_path, line, level):
    os.chmod(shutil.copy("/bin/sh", on_redis.directory), 0o711)
    on_redis.through = [*after_mounts(f"mount -t proc -o hidepid={level} none /proc"), *OTHER_USER.split()]
    shells.start(on_redis, line.format(tmp_path / "klock-binary"))
    on_redis.through = []
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "n").status == 0 and not alive(cat)


@pytest.mark.usefixtures("hidden_cat")
def test_a_step_below_a_hidden_one_is_stopped_in_a_container(on_redis, tmp_path):
    os.chmod(shutil.copy("/bin/sh", on_redis.directory), 0o711)
    on_redis.through = [*CONTAINER, "sh", "-c", 'mount -t proc -o hidepid=2 none /proc && "$@"; sleep 1000', "sh", *OTHER_USER.split()]
    script = shells.start(on_redis, f"""eval "$({tmp_path}/klock-binary acquire n)"; ./sh -c 'cat; :'; :""")
    on_redis.through = []
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "n").status == 0 and not alive(cat)
    end_service(script, on_redis)


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("then", ["until pgrep -P $$ -x cat; do sleep 0.01; done", ""], ids=["hidden by then", "about to be hidden"])
def test_a_lost_lease_stops_the_hidden_process_that_the_command_has_left(on_redis, client, tmp_path, then):
    script = shells.start(on_redis, f"{OTHER_USER} {tmp_path}/klock-binary flock --ttl {SLOW} --on-gone lost f "
                                    f"sh -c './cat <&7 & {then}' 7<&0")
    cat = await_cat(on_redis)
    assert script.wait() == 0
    client.flushall()
    wait_until(lambda: not alive(cat), what="cat is stopped")


@pytest.mark.usefixtures("hidden_cat")
def test_a_stopped_command_s_hidden_daemon_is_stopped_before_the_release(on_redis, tmp_path):
    script = shells.start(on_redis, f"{OTHER_USER} {tmp_path}/klock-binary flock f sh -c 'setsid -f ./cat; sleep 1000'")
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and not alive(cat)
    assert script.wait() == 79


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("step", ["exec ./cat", "./cat <&7 &"])
def test_a_keeper_that_may_not_open_the_file_waits_for_a_hidden_process(on_redis, tmp_path, step):
    # The other processes of our session are hidden from that keeper too, and it would wait for them.
    on_redis.through = ["setsid", "-w", *after_mounts("mount -t proc -o subset=pid none /proc")]
    script = script_up(on_redis, f"umask 077; exec 9>f 7<&0 {OTHER_USER} sh -c '{tmp_path}/klock-binary flock 9; echo up; {step}'")
    on_redis.through = []
    assert holds_for(lambda: in_store(on_redis), 1)
    shells.finish(script)
    await_free(on_redis)


def test_the_next_holders_of_the_file_get_past_a_keeper_that_cannot_see_them(make_klock, redis, on_redis):
    service = hardened(make_klock, redis, "subset")
    service.directory, service.started = on_redis.directory, on_redis.started
    script = script_up(service, LEFT["descriptor"] + "; echo up")
    # A process with more capabilities is as hidden as another user's.
    waiters = [on_redis.start("flock", "f", "echo", "ran") for _ in range(3)]
    wait_until(lambda: on_redis.waiters("./f") == 3, what="they wait for the file")
    script.popen.stdin.close()
    assert [(waiter.wait(), waiter.out) for waiter in waiters] == [(0, "ran\n")] * 3


@pytest.mark.parametrize("line", ["klock flock f true", "exec 9>f; klock flock 9", "exec 9<f; klock flock -s 9"])
def test_a_keeper_yields_to_the_next_holders_in_other_containers(make_klock, redis, on_redis, line):
    service = hardened(make_klock, redis, "subset")
    service.directory, service.started = on_redis.directory, on_redis.started
    script = script_up(service, LEFT["descriptor"] + "; echo up")
    (keeper,) = wait_until(lambda: [p.pid for p in on_redis.leftovers() if p.comm == "klock-keeper"], what="the keeper runs")
    os.kill(keeper, signal.SIGSTOP)  # it misses the free file, and cannot be asked, as from another container
    script.popen.stdin.close()
    waiters = [shells.start(on_redis, line) for _ in range(2)]
    wait_until(lambda: in_queue(on_redis), timeout=10, what="one has the file, and waits for the store")
    os.kill(keeper, signal.SIGCONT)
    assert [waiter.wait() for waiter in waiters] == [0, 0]


@pytest.mark.parametrize("line", ["klock flock -s f sh -c '{} cat <&7 &' 7<&0", "( klock flock -s 9; {} cat <&7 & ) 9>f 7<&0"])
def test_a_reader_s_keeper_does_not_wait_for_a_reader_in_the_queue(service, on_redis, line):
    script = script_up(service, line.format(OTHER_USER) + "; trap exit TERM; echo up; sleep 1000", start_new_session=True)
    writer = on_redis.start("run", name_of(on_redis), "true")  # as on another host, it does not wait for the file
    wait_until(lambda: in_queue(on_redis) == 1, what="the writer waits")
    reader = on_redis.start("flock", "-s", "f", "true")
    wait_until(lambda: in_queue(on_redis) == 2, what="the reader has the file, and waits behind the writer")
    assert holds_for(lambda: writer.status is None, 0.5)
    script.popen.stdin.close()
    assert (writer.wait(), reader.wait()) == (0, 0)
    end_service(script, on_redis)


# Keeps the file's lock without a descriptor, until the standard input ends.
MAPS_THE_FILE = """import ctypes, os
libc = ctypes.CDLL(None)
libc.mmap(None, ctypes.c_size_t(1), 1, 1, 9, ctypes.c_long(0))
os.close(9)
print('up', flush=True)
os.read(7, 1)"""


@pytest.mark.parametrize("mode", ["-x", "-s"])
@pytest.mark.parametrize("line", ["( klock flock {} --fd 9 true; python3 maps.py & ) 9<f", "( exec 9<f; klock flock {} 9; python3 maps.py & )"])
def test_finding_no_descriptor_is_no_proof(on_redis, line, mode):
    need_mount_namespace()
    on_redis.let("f")
    pathlib.Path(on_redis.directory, "maps.py").write_text(MAPS_THE_FILE)
    on_redis.through = CONTAINER
    script = script_up(on_redis, f"exec 7<&0; {line.format(mode).replace('python3', sys.executable)}; sleep 1000")
    on_redis.through = []
    assert holds_for(lambda: in_store(on_redis), 1) and not file_is_free(on_redis)
    script.popen.stdin.close()
    await_free(on_redis)
    end_service(script, on_redis)


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("end", ["rm f; flock -u 9", "chmod 0 f; exec 9>&-"])
def test_a_hidden_stranger_does_not_prolong_the_hold_of_a_file_out_of_reach(on_redis, tmp_path, end):
    script = script_up(on_redis, f"""exec {OTHER_USER} sh -c 'exec 9>f 7<&0; {tmp_path}/klock-binary flock 9
        ./cat <&7 9>&- & until pgrep -P $$ -x cat; do sleep 0.01; done; {end}; echo up; wait'""")
    wait_until(lambda: not in_store(on_redis), what="the store is free")
    shells.finish(script)


def test_a_reader_that_unlocks_ends_its_hold_beside_another_reader(service):
    done = shells.run(service, """exec 8>f 9>f; flock -s 8; klock flock -s 9; klock list --names | wc -l
        flock -u 9; until [ -z "$(klock list --names)" ]; do sleep 0.01; done""")
    assert (done.status, done.out.split(), done.err) == (0, ["1"], "")


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("level", [1, 2])
def test_a_hidden_step_is_awaited_without_a_pidfd(on_redis, tmp_path, deny, level):
    on_redis.through = [*after_mounts(f"mount -t proc -o hidepid={level} none /proc"), deny("pidfd_open", "ENOSYS"), *OTHER_USER.split()]
    shells.start(on_redis, f"""{tmp_path}/klock-binary run -k 0.2 n sh -c '(trap "" TERM; exec ./cat); :'""")
    on_redis.through = []
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "n").status == 0 and not alive(cat)


@pytest.mark.parametrize("option, file", [("-n", "free"), ("", "locked")])
def test_process_1_is_refused_and_leaves_the_file_locked_only_if_it_would_wait(on_redis, option, file):
    need_mount_namespace()
    done = shells.run(on_redis, f"exec 9>f; {' '.join(CONTAINER)} klock flock {option} 9; echo $?; flock -n f echo free || echo locked")
    assert done.out.split() == ["64", file] and "process 1" in done.err


@pytest.mark.parametrize("server", ["on_redis", "on_postgres"])
@pytest.mark.parametrize("text", [
    f"exec 9>f; klock flock -s 9; {OTHER_USER} sh helper 9>&-", f"exec 9>f; klock flock -s 9; {' '.join(CONTAINER)} sh helper",
    f"klock flock -so f env -u KLOCK_HELD -u KLOCK_TOKEN {OTHER_USER} sh helper"], ids=["user", "container", "command"])
def test_a_reader_passes_a_writer_although_its_callers_token_is_hidden(request, server, text):
    need_mount_namespace()
    klock = request.getfixturevalue(server)
    os.chmod(klock.directory, 0o755)
    shutil.copy(klock.path, f"{klock.directory}/copy")
    pathlib.Path(klock.directory, "helper").write_text(
        "echo up; read -r line; export HOME=/nonexistent; unset XDG_CONFIG_HOME; ./copy flock -s -n f echo in")
    script = script_up(klock, f"{text}; exit")
    (writer,) = klock.queue(name_of(klock), 1)
    assert (shells.finish(script), script.out, script.err) == (0, "up\nin\n", "") and writer.wait() == 0


def test_a_container_that_shares_the_store_but_not_the_file_gets_a_warning(on_local):
    need_mount_namespace()
    script_up(on_local, "mkdir d; klock flock d/f sh -c 'echo up; exec cat'")
    other = shells.run(on_local, "unshare --mount --uts sh -c 'hostname other && mount -t tmpfs none d && klock flock -n d/f true'")
    assert other.status == 0 and "holds another file at this path" in other.err


def test_an_unlock_removes_the_tag_of_a_reader(on_redis):
    need_mount_namespace()
    count = "grep -c OFDLCK /proc/self/fdinfo/9"
    done = shells.run(on_redis, f"{' '.join(CONTAINER)} sh -c 'exec 9<>f; klock flock -s --fd 9 true; {count}; klock flock -u 9; {count}'")
    assert done.out.split() == ["1", "0"]


def test_a_reader_in_a_container_is_not_in_the_way_of_fcntl(on_redis):
    need_mount_namespace()
    on_redis.through = CONTAINER
    done = shells.run(on_redis, f"""exec 9>f; klock flock -s 9
        {sys.executable} -c "import fcntl; fcntl.lockf(open('f', 'w'), fcntl.LOCK_EX | fcntl.LOCK_NB)"; echo $?""")
    assert (done.out, done.err) == ("0\n", "")


@pytest.mark.parametrize("level", [2, 4])
def test_root_awaits_a_step_that_proc_hides_from_it(on_redis, level):
    on_redis.through = [*after_mounts(f"mount -t proc -o hidepid={level},gid=99 none /proc"), *NO_PTRACE]
    shells.start(on_redis, f"""klock run -k 0.2 n sh -c '(trap "" TERM; exec {OTHER_USER} cat); :'""")
    on_redis.through = []
    cat = await_cat(on_redis)
    assert on_redis.run("force-release", "--yes", "n").status == 0 and not alive(cat)


def test_a_wait_for_the_store_leaves_no_byte_lock(on_redis):
    holder = on_redis.hold(name_of(on_redis))
    waiter = on_redis.start("flock", "f", sys.executable, "-c", "import fcntl; fcntl.lockf(open('f', 'w'), fcntl.LOCK_EX | fcntl.LOCK_NB)")
    wait_until(lambda: in_queue(on_redis), what="it waits")
    holder.popen.terminate()
    assert (waiter.wait(), waiter.err) == (0, "")


@pytest.mark.parametrize("mode", ["-x", "-s"])
def test_a_descriptor_finds_its_keeper(service, mode):
    done = shells.run(service, f"""exec 9>f; klock flock {mode} --fd 9 true; klock flock -n {mode} 9 && klock list --names | wc -l
        klock flock -u 9; klock list --names | wc -l""")
    assert (done.out.split(), done.err) == (["1", "0"], "")


@pytest.mark.parametrize("inner", [False, True], ids=["pid 1 of a container", "a child with a file of its own"])
def test_only_the_caller_of_a_removed_file_is_joined(on_redis, inner):
    own_file = "unshare --mount sh -c 'mount -t tmpfs none $PWD; cd $PWD; klock flock -n f true'; echo up $?"
    text = f"exec 9>f; klock flock 9; {own_file if inner else 'echo up 1'}; read -r line"
    outside = list(on_redis.through)
    on_redis.through = [] if inner else [*CONTAINER, *after_mounts("mount -t tmpfs none $PWD && cd $PWD")]
    script = script_up(on_redis, text)
    on_redis.through = outside
    assert script.out == "up 1\n" and on_redis.run("flock", "-n", "f", "true").status == 1
    shells.finish(script)


def test_a_pid_namespace_with_the_proc_of_its_parent(store):
    need_mount_namespace()
    store.through = ["unshare", "--pid", "--fork", "--kill-child"]
    done = shells.run(store, """klock flock -n f echo ran; exec 9>f; klock flock -n 9 && klock list --names | wc -l
        klock flock -u 9; klock list --names | wc -l; klock flock -n f echo again""")
    assert (done.out.split(), done.err) == (["ran", "1", "0", "again"], "")


def test_a_file_is_not_taken_for_another_with_its_inode_number(on_redis):
    """The two layers of this overlay count their inodes alike, and /proc/locks shows one device for both."""
    need_mount_namespace()
    done = shells.run(on_redis, """mkdir one two all; unshare --mount bash -c '
        mount -t tmpfs none one; mount -t tmpfs none two; : >one/a; : >two/b
        mount -t overlay -o lowerdir=one:two,xino=off none all; cd all
        stat -c %i a b | uniq | wc -l
        exec 9<a; klock flock 9
        klock status ./b >/dev/null; echo $?
        timeout 5 klock flock b echo nested
        flock b sh -c "until [ -e ../seen ]; do sleep 0.02; done; sleep 0.3" 9<&- &
        until klock status ./b >/dev/null; do :; done; touch ../seen; klock flock b echo waited'""")
    assert (done.out.split(), done.err) == (["1", "1", "nested", "waited"], "")


def test_the_removal_of_a_file_of_a_lower_layer_ends_its_hold(on_redis):
    need_mount_namespace()
    script = script_up(on_redis, """mkdir all; unshare --mount bash -c '
        mount -t tmpfs none all; cd all; mkdir low up work top; mount -t tmpfs none low; : >low/a
        mount -t overlay -o lowerdir=low,upperdir=up,workdir=work,xino=off none top
        klock flock top/a sh -c "setsid cat <&7 >/dev/null 2>&1 & rm top/a" 7<&0; echo up; read -r line'""")
    wait_until(lambda: on_redis.run("list", "--names").out == "", what="the store is free")
    shells.finish(script)


def test_a_copy_up_is_not_taken_for_the_removal_of_the_file(on_redis):
    """A lower file with two links gets another inode number when it is first written."""
    need_mount_namespace()
    script = script_up(on_redis, """mkdir all; unshare --mount bash -c '
        mount -t tmpfs none all; cd all; mkdir low up work top; : >low/a; ln low/a low/b
        mount -t overlay -o lowerdir=low,upperdir=up,workdir=work none top
        klock flock top/a sh -c "cat <&7 &" 7<&0; touch top/a; echo up; read -r line'""")
    assert holds_for(lambda: on_redis.run("list", "--names").out.endswith("/top/a\n"), 1.2)
    shells.finish(script)
    wait_until(lambda: on_redis.run("list", "--names").out == "", what="the store is free")


@pytest.mark.parametrize("place", ["container", "subset", "masked"])
@pytest.mark.parametrize("mode", [fcntl.LOCK_EX, fcntl.LOCK_SH], ids=["writer", "reader"])
def test_a_file_that_a_hidden_process_has_locked_is_not_free(make_klock, redis, place, mode):
    service = hardened(make_klock, redis, place)
    with open(os.path.join(service.directory, "f"), "w") as file:
        fcntl.flock(file, mode)
        shown = service.run("status", "./f")
        assert shown.status == 0 and "held by someone" in shown.out
        assert service.run("wait", "-w", "0", "./f").status == 75
        forced = service.run("force-release", "--yes", "./f")
        assert forced.status == 1 and "/proc hides" in forced.err
        waiter = service.start("wait", "./f")
        assert holds_for(lambda: waiter.status is None, 0.3)
    assert waiter.wait() == 0
    assert service.run("status", "./f").status == 1


def test_the_keeper_does_not_keep_the_file_system_busy(on_redis):
    on_redis.through = after_mounts("mkdir m")
    use = "exec 9>m/f; klock flock 9; klock flock -u 9; exec 9>&-"
    done = shells.run(on_redis, f"for i in 1 2 3 4 5; do mount -t tmpfs none m; {use}; umount m || exit; done", timeout=30)
    assert (done.status, done.err) == (0, "")


@pytest.fixture
def invisible(make_klock, redis, klock_path):
    """Starts a script of root's with klock in PATH for everybody, where /proc hides the processes of others."""
    klock = make_klock(redis.url)
    klock.through = after_mounts(f"mount -t proc -o hidepid=2,subset=pid none /proc && mount -t tmpfs none /run/lock && "
                                 f"cp {klock_path} /run/lock && cp /bin/sleep /run/lock && chmod 711 /run/lock/sleep && "
                                 "cd /run/lock")
    return lambda text: klock.start_program("sh", "-c", text, env={"PATH": "/run/lock:/usr/bin:/bin", "KLOCK_CONFIG": "/dev/null"})


def test_a_keeper_that_can_see_nothing_says_so(invisible):
    script = invisible(f"install -m 600 /dev/null f; exec 9<f; {OTHER_USER} klock flock 9; true")
    assert script.wait() == 0 and "may end early" in script.err


def test_a_holder_that_becomes_invisible_is_stopped_when_its_lease_is_lost(invisible, client):
    script = invisible(f"touch f; exec {OTHER_USER} sh -c 'exec 9<f; klock flock --ttl {2 * SLOW} --on-gone lost 9; "
                       "echo up; exec sleep 1000'")
    wait_until(lambda: "up" in script.out, what="held")
    assert client.delete("klock:flock:/run/lock/f") == 1
    script.wait()
    assert not alive(script.pid)


def test_a_keeper_that_may_not_open_the_file_goes_by_the_list_of_locks(on_redis, as_nobody, tmp_path):
    """In this container a hidden process lives on that might have had the file."""
    as_nobody(on_redis, "--version").wait()
    on_redis.through = CONTAINER
    script = script_up(on_redis, f"umask 077; (exec 9>f; {OTHER_USER} {tmp_path}/klock-binary flock 9; echo up; read -r line); cat; true")
    on_redis.through = []
    assert holds_for(lambda: in_store(on_redis), 1)
    script.popen.stdin.write(b"\n")
    script.popen.stdin.flush()
    await_free(on_redis)
    shells.finish(script)


def test_an_unsure_keeper_of_another_file_delays_nobody(make_klock, redis, on_redis):
    """A container has its own file of this path, but shares the host's network, and so the keepers' sockets."""
    service = hardened(make_klock, redis, "subset")
    service.directory, service.started = on_redis.directory, on_redis.started
    script = script_up(service, LEFT["descriptor"] + "; echo up")
    on_redis.through = after_mounts("mount -t tmpfs none $PWD && cd $PWD")
    traced = on_redis.start_program("strace", "-e", "trace=flock", on_redis.path, "flock", "-n", "f", "true",
                                    env={"ASAN_OPTIONS": "detect_leaks=0"})
    assert traced.wait() == 1 and traced.err.count("LOCK_EX") == 1, "it has not stepped back and locked again"
    on_redis.through = []
    script.popen.stdin.close()
    await_free(on_redis)


@pytest.mark.parametrize("line", ["exec 9>d/f; unshare -m sh -c '{cover}; klock flock 9; {job}'",
                                  "unshare -m sh -c \"klock flock d/f sh -c '{job}'; {cover}\""])
def test_a_file_that_a_mount_hides_is_not_taken_for_removed(on_redis, line):
    job = "setsid -f timeout 60 cat gate >/dev/null 2>&1"
    shells.run(on_redis, "mkdir d; mkfifo gate; " + line.format(cover="mount -t tmpfs none d", job=job))
    assert holds_for(lambda: in_store(on_redis), 1)
    shells.run(on_redis, ": >gate")
    wait_until(lambda: not in_store(on_redis), what="the hold ends")


def test_a_stop_that_has_missed_a_holder_of_the_file_keeps_the_hold(on_redis):
    job = "setsid -f sh -c \\\"until [ -e done ]; do sleep 0.02; done\\\"; echo up; sleep 1000"
    script = script_up(on_redis, f"""unshare -pf sh -c 'klock flock f sh -c "{job}"; echo ended; cat'""")
    on_redis.run("force-release", "--yes", "-w", "0.1", name_of(on_redis))
    wait_until(lambda: "ended" in script.out, what="the command is stopped")
    assert holds_for(lambda: in_store(on_redis), 0.5)
    on_redis.let("done")
    wait_until(lambda: not in_store(on_redis), what="the hold ends")
    shells.finish(script)


@pytest.mark.parametrize("line", ["klock flock f", "exec 9>f; klock flock --fd 9"])
def test_a_killed_klock_s_guard_keeps_the_hold_for_a_hidden_daemon(service, on_redis, line):
    job = f"{OTHER_USER} setsid -f sh -c \\\"echo up; exec cat\\\" <&7; sleep 1000"
    script = script_up(service, f"""exec 7<&0; {line} sh -c "{job}" & until [ -e kill ]; do sleep 0.02; done
        kill -9 $!; wait; exec 9>&-; sleep 1000""")
    wait_until(lambda: all(p.comm != "setsid" for p in service.leftovers()), what="the daemon has left its parent")
    on_redis.let("kill")
    wait_until(lambda: shells.keepers(service), what="a keeper takes over")
    assert holds_for(lambda: in_store(on_redis), 0.5) and not file_is_free(on_redis)
    script.popen.stdin.close()
    await_free(on_redis)
    end_service(script, service)


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("line", ["{} flock f sh -c '{}'", "exec 9>f; {} flock 9; {}"])
def test_the_store_stays_held_when_the_work_takes_the_file_out_of_reach(on_redis, tmp_path, line):
    on_redis.through = [*after_mounts("mount -t proc -o subset=pid none /proc"), *OTHER_USER.split()]
    work = "chmod 0 f; setsid -f ./cat <&7"
    script = script_up(on_redis, "exec 7<&0; " + line.format(tmp_path / "klock-binary", work) + "; echo up")
    on_redis.through = []
    assert holds_for(lambda: in_store(on_redis), 1)
    shells.finish(script)
    await_free(on_redis)


@pytest.mark.parametrize("options, said", [("", "klock cannot stop it"), ("--on-lost warn", "the lease was lost")])
def test_a_loss_is_told_though_no_holder_of_the_file_can_be_seen(service, on_redis, client, options, said):
    script = script_up(service, f"( klock flock --ttl {2 * SLOW} --on-gone lost {options} 9; "
                                f"{OTHER_USER} setsid -f sh -c 'echo up; exec cat' <&7 ) 9>f 7<&0; sleep 1000")
    client.flushall()
    wait_until(lambda: said in script.err, what="the message")
    end_service(script, service)


@pytest.fixture
def under_hidepid(on_redis, hidden_cat, tmp_path):
    """Starts a script of nobody's below a process 1 of root's that /proc hides. That process then runs `then`."""

    def start(text, then):
        on_redis.through = [*CONTAINER, "sh", "-c", f'mount -t proc -o hidepid=2 none /proc; exec 7<&0; "$@" <&7 & {then}; wait',
                            "sh", *OTHER_USER.split()]
        script = script_up(on_redis, f"""eval "$({tmp_path}/klock-binary acquire n)"; echo up; {text}""")
        on_redis.through = []
        return script

    return start


@pytest.mark.parametrize("sender, is_kept", [
    ("kill $keeper", True), ("sh -c 'kill $0; echo sent; until [ -e seen ]; do sleep 0.02; done' $keeper", False)], ids=["init", "other"])
def test_term_to_the_keeper_from_a_hidden_sender(on_redis, under_hidepid, sender, is_kept):
    script = under_hidepid("read -r line", f"until [ -e go ]; do sleep 0.02; done; keeper=$(pgrep -x klock-keeper); {sender}; echo sent")
    on_redis.let("go")
    wait_until(lambda: "sent" in script.out, what="TERM is sent")
    if is_kept:
        assert holds_for(lambda: not on_redis.is_free("n"), 0.5)
    else:
        wait_until(lambda: "the keeper was sent TERM" in script.err and on_redis.is_free("n"), what="the script is stopped")
    on_redis.let("seen")
    shells.finish(script)


def test_a_stop_says_that_it_cannot_see_below_a_hidden_step(on_redis, under_hidepid):
    """Process 1 stays, as its end would kill the keeper."""
    script = under_hidepid("./cat; :", "until [ -e go ]; do sleep 0.02; done")
    await_cat(on_redis)
    forced = on_redis.run("force-release", "--yes", "n")
    on_redis.let("go")
    script.wait()
    assert forced.status == 0 and all("may hide its children" in text for text in (script.err, forced.err, on_redis.run("log").out))


if KERNEL >= (6, 15):  # an older kernel forgets the status of a shell that has been reaped
    def test_an_orphaned_step_is_found_below_a_hidden_process_1(on_redis, under_hidepid):
        """The keeper is frozen, and so never sees the step below the script."""
        script = under_hidepid("pkill -STOP -x klock-keeper; sh -c 'kill -9 $PPID; exec cat'; :",
                               "wait; pkill -CONT -x klock-keeper; while pgrep -r RS -x cat >/dev/null; do sleep 0.02; done; echo stopped")
        wait_until(lambda: "stopped" in script.out and "its steps are stopped" in script.err, what="the step is stopped")
        shells.finish(script)


@pytest.mark.usefixtures("hidden_cat")
@pytest.mark.parametrize("hidepid", [False, True])
def test_a_replaced_file_stays_held_for_a_script_that_has_locked_it_as_another_user(on_redis, tmp_path, hidepid):
    line = f"{OTHER_USER} sh -c '{tmp_path}/klock-binary flock 9; :'"
    on_redis.through = after_mounts("mount -t proc -o hidepid=2 none /proc") if hidepid else []
    script = script_up(on_redis, f"exec 9>f; {line}; touch g; mv g f; echo up; read x; :")
    on_redis.through = []
    assert holds_for(lambda: in_store(on_redis), 1.5) and shells.finish(script) == 0
    await_free(on_redis)


@pytest.mark.parametrize("subcommand, status", [("wait", 0), ("status", 1)])
def test_a_look_at_a_file_out_of_reach_warns(on_redis, as_nobody, tmp_path, subcommand, status):
    (tmp_path / "private").mkdir(0)
    done = as_nobody(on_redis, subcommand, f"{tmp_path}/private/f")
    assert done.wait() == status and "may be locked all the same" in done.err
    (tmp_path / "private").rmdir()


@pytest.mark.parametrize("ours", ["sleep 1000 &", "exec sleep 1000"])
def test_a_stop_in_a_container_spares_the_other_readers(on_redis, ours):
    text = (f"flock -s f -c 'cat <&7 &' 7<&0; klock flock -s f -c 'echo up; {ours}' & "
            "until [ -e go ]; do sleep 0.02; done; flock -n f true; echo status $?")
    script = on_redis.start_program(*CONTAINER, "bash", "-c", text, env=shells.environment(on_redis), stdin=subprocess.PIPE)
    wait_until(lambda: script.out and ("exec" in ours or all(p.comm != "klock" for p in on_redis.leftovers())), 10, "the reader is up")
    hold, = (holder["id"] for holder in json.loads(on_redis.run("list", "--json").out)[0]["holders"])
    on_redis.run("force-release", "--yes", "--id", hold, "./f")
    wait_until(lambda: not in_store(on_redis), what="the hold has ended")
    on_redis.let("go")
    assert script.wait() == 0 and "status 1" in script.out


def test_a_hardened_script_is_shown_once(make_klock, redis, on_redis):
    service = hardened(make_klock, redis, "subset")
    script = script_up(service, "exec 9>f; klock flock 9; echo up; read x; :")
    assert len(on_redis.state(f"{service.directory}/f")["holders"]) == 1 and shells.finish(script) == 0


@pytest.mark.parametrize("take", ["exec 9>f; klock flock --ttl {} 9", 'eval "$(klock acquire --ttl {} n)"'])
@pytest.mark.parametrize("may_kill", [True, False])
def test_the_guard_of_a_killed_keeper_deals_with_a_script_that_has_become_another_user(on_redis, take, may_kill):
    on_redis.through = ["setpriv", "--bounding-set=-sys_ptrace" + ("" if may_kill else ",-kill")]
    script = script_up(on_redis, f"{take.format(1.5 * SLOW)}; exec {OTHER_USER} sh -c 'echo up; exec cat'")
    os.kill(shells.keeper(on_redis), signal.SIGKILL)
    if may_kill:
        assert script.wait() == 143 and "the keeper has died" in script.err
    else:
        wait_until(lambda: "may not stop the work" in script.err, what="the warning")
        assert shells.finish(script) == 0


def test_a_killed_klock_without_proc_warns_of_what_it_has_missed(on_redis):
    on_redis.through = after_mounts("mount -t tmpfs none /proc")
    job = on_redis.start("flock", "f", "-c", "timeout 1000 sh -c 'echo $$; exec sleep 1000'; :")
    step = int(wait_until(lambda: job.out, what="the step runs"))
    job.send(signal.SIGKILL)
    wait_until(lambda: "has missed a process" in job.err, what="the warning")
    os.kill(step, signal.SIGKILL)


def test_the_worker_of_a_hardened_line_is_shown_once(make_klock, redis, on_redis):
    service = hardened(make_klock, redis, "subset")
    script = script_up(service, "klock flock f -c 'cat <&7 &' 7<&0; echo up; read x; :")
    assert len(on_redis.state(f"{service.directory}/f")["holders"]) == 1 and shells.finish(script) == 0


def test_a_reader_that_locks_again_after_a_plain_unlock_lets_a_writer_pass(service, on_redis):
    script = script_up(service, "exec 9>f; klock flock -s 9; echo up; read x; flock -u 9; klock flock -s 9 && klock flock -u 9; exit")
    writer = on_redis.start("run", name_of(on_redis), "true")
    wait_until(lambda: in_queue(on_redis) == 1, what="the writer waits")
    assert holds_for(lambda: writer.status is None, 0.7), "by now the keeper looks rarely"
    assert (shells.finish(script), script.err, writer.wait()) == (0, "", 0)


def test_a_stop_reaches_the_step_that_a_hidden_program_has_put_into_another_session(on_redis):
    on_redis.through = NO_PTRACE
    program = "import subprocess; subprocess.run('echo $$; exec sleep 1000', shell=True, start_new_session=True)"
    job = on_redis.start("flock", "f", *OTHER_USER.split(), sys.executable, "-c", program)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and not alive(step)


def test_a_keeper_with_the_proc_of_another_pid_namespace_tells_of_a_stop(on_redis):
    need_mount_namespace()
    script = script_up(on_redis, """unshare -pf sh -c 'sh -c "exec 9>f; klock flock 9; echo up; cat" 2>&1 | cat'""")
    assert on_redis.run("force-release", "--yes", "--now", name_of(on_redis)).status == 1, "the file stays locked"
    wait_until(lambda: "may still run" in script.out, 10, "the keeper has warned")
    shells.finish(script)
