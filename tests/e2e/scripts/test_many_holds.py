# SPDX-License-Identifier: MIT
"""A shell that takes dozens of holds, or runs beside many other scripts."""
import pytest
from support import shells
from support.proc import wait_until


@pytest.mark.parametrize("options", ["", "--for 10m"])
def test_the_65th_hold_of_a_shell_gets_a_warning(on_local, options):
    script = shells.run(on_local, f'for i in $(seq 65); do eval "$(klock acquire {options} n$i)"; done', timeout=60)
    assert script.status == 0 and script.err.startswith("klock: n65: warning: KLOCK_HELD is full") and script.err.count("\n") == 1


def test_a_hold_without_a_keeper_keeps_its_token_among_ended_holds(store):
    script = shells.run(store, """turns() { for i in $(seq $1); do eval "$(klock acquire --for 10m n)"; klock release n; done; }
        turns 35; eval "$(klock acquire --for 10m long)"; turns 35; klock release long""", timeout=120)
    assert (script.status, script.err) == (0, "")


def test_the_tokens_of_other_locks_cost_no_connection(on_redis, client):
    script = shells.start(on_redis, """for name in outer $(seq 20); do eval "$(klock acquire --for 10m $name)"; done
        echo up; read line; klock check outer""")
    wait_until(lambda: "up" in script.out, timeout=20, what="it has its locks")
    before = client.info("stats")["total_connections_received"]
    assert shells.finish(script) == 0
    assert client.info("stats")["total_connections_received"] - before <= 2


def test_acquire_does_not_read_the_descriptors_of_unrelated_scripts(on_local):
    script = shells.run(on_local, """sleep 1000 & echo $!
        ASAN_OPTIONS=detect_leaks=0 sh -c 'lock=$(strace -D -e trace=%file klock acquire --for 1m n) || exit'
        status=$?; kill $!; exit $status""")
    assert script.status == 0 and f"/proc/{script.pid}/fd" in script.err
    assert f"/proc/{script.out.strip()}/" not in script.err


def test_a_stop_does_not_read_the_environments_of_other_scripts(on_local):
    script = shells.start(on_local, "ASAN_OPTIONS=detect_leaks=0 strace -f -o calls -e trace=openat"
                          " bash -c 'eval \"$(klock acquire n)\"; echo up; read -r x'; :")
    wait_until(lambda: "up" in script.out, what="held")
    before = set(shells.keepers(on_local))
    other = shells.hold(on_local, "other")
    (keeper,) = set(shells.keepers(on_local)) - before
    assert on_local.run("force-release", "--yes", "n").status == 0 and script.wait() == 0
    with open(f"{on_local.directory}/calls", encoding="utf-8") as file:
        calls = file.read()
    assert '"/proc/1/stat"' in calls, "the keeper has searched all processes"
    assert not any(f"/proc/{pid}/environ" in calls for pid in (other.pid, keeper))
    assert shells.finish(other) == 0


def test_a_release_beside_a_step_does_not_read_the_keepers_of_other_scripts(on_local):
    other = shells.hold(on_local, "other")
    (keeper,) = shells.keepers(on_local)
    script = shells.run(on_local, """eval "$(klock acquire n)"; sleep 1000 &
        ASAN_OPTIONS=detect_leaks=0 strace -e trace=%file,pidfd_send_signal,kill klock release n; status=$?; kill $!; exit $status""")
    assert script.status == 0 and on_local.is_free("n")
    assert "SIGTERM" in script.err, "the release has gone through the keeper"
    assert f"/proc/{keeper}/" not in script.err
    assert shells.finish(other) == 0
