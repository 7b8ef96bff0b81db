# SPDX-License-Identifier: MIT
"""The local store on FUSE. Needs root."""
import os
import signal
import subprocess

import pytest
from support import shells
from support.proc import alive, wait_until


@pytest.fixture
def mount(tmp_path):
    """mount(program, options...) -> a directory that the program serves, in a mount namespace of its own."""
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        pytest.skip("needs root, and FUSE")
    servers = []

    def make(*words):
        for name in ("lower", "upper", "work", "view"):
            (tmp_path / name).mkdir()
        servers.append(subprocess.Popen(["unshare", "--mount", *words, "-f", "view"], cwd=tmp_path))
        view = f"{tmp_path}/view"

        def is_mounted():
            with open(f"/proc/{servers[-1].pid}/mountinfo", encoding="utf-8") as mounts:
                return view in mounts.read()

        wait_until(is_mounted, what="mounted")
        return view, ["nsenter", f"--target={servers[-1].pid}", "--mount", "--root"]

    yield make
    for server in servers:
        server.kill()
        server.wait()


def test_a_message_into_a_file_system_that_hangs_does_not_hold_up_a_stop(mount, on_local):
    view, on_local.through = mount("bindfs", "lower")
    server = int(on_local.through[1].removeprefix("--target="))
    script = shells.start(on_local, f'eval "$(klock acquire n)"; sleep 1000 & echo $!; exec 2>{view}/log; echo up; wait')
    wait_until(lambda: "up" in script.out, what="held")
    os.kill(server, signal.SIGSTOP)
    try:
        on_local.through = []
        assert on_local.run("force-release", "--yes", "-w", "0", "n").status in (0, 75)
        wait_until(lambda: not alive(int(script.out.split()[0])), what="the step is stopped")
    finally:
        os.kill(server, signal.SIGCONT)
    assert script.wait() == 143


def test_a_script_on_a_file_system_that_hangs_does_not_hold_up_the_guard(mount, on_local, tmp_path):
    view, on_local.through = mount("bindfs", "-o", "attr_timeout=0,entry_timeout=0", "lower")
    server = int(on_local.through[1].removeprefix("--target="))
    (tmp_path / "lower/job").write_text(f"trap true EXIT; sleep 1000 & echo $!; kill -STOP {server}; wait\n")
    job = on_local.start("run", "--max-hold", "2s", "n", "bash", f"{view}/job")
    try:
        step = int(wait_until(lambda: job.out, what="the step runs"))
        wait_until(lambda: not alive(step), what="the step is stopped")
    finally:
        os.kill(server, signal.SIGCONT)
    assert job.wait() == 124


def test_a_second_view_of_files_is_refused(mount, make_klock, tmp_path):
    view, enter = mount("bindfs", "lower")
    for directory in (view, f"{view}/new"):
        klock = make_klock(f"local:{directory}")
        klock.through = enter
        done = klock.run("run", "n", "echo", "ran")
        assert (done.status, done.out) == (77, "") and "FUSE" in done.err
        assert "FUSE" in klock.run("doctor").out
    assert not os.listdir(tmp_path / "lower")


def test_the_root_of_a_rootless_container_will_do(mount, make_klock):
    view, enter = mount("fuse-overlayfs", "-o", "lowerdir=lower,upperdir=upper,workdir=work")
    klock = make_klock(f"local:{view}")
    klock.through = enter
    klock.hold("n")
    assert klock.run("run", "-n", "n", "true").status == 75


def test_the_default_store_is_used_wherever_it_lies(mount, make_klock):
    view, enter = mount("bindfs", "lower")
    subprocess.run([*enter, "sh", "-c", f"mount --bind {view} /run/lock && mount -t tmpfs none /var/lib"], check=True)
    klock = make_klock()
    klock.through = enter
    klock.hold("n")
    assert klock.run("run", "-n", "n", "true").status == 75
