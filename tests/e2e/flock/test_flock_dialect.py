# SPDX-License-Identifier: MIT
"""`klock flock` reads a line as flock(1) does: both get the same lines here."""
import pathlib
import re

import pytest
from support import shells
from support.flock import name_of

LINES = r"""
flock f echo 'a b' -n -- -c
flock -nxE0 f true
flock --nonb --excl --conf=3 f sh -c 'exit 7'
flock --nb -e f --command 'echo $0; exit 126'
flock --nonblocking --shared . -c 'exit 127'
flock -w .007 f true; flock --timeout=1e-1 f true; flock --wait 0 f true; flock --t 1. f true
flock -w 99999999999 f true
flock -s -x -n -w 5 -- -f true && ls ./-f
flock 9 true && ls 9
flock -F f echo no fork
flock f sh -c 'kill $$'; echo $?
flock f sh -c 'ls -l /proc/$$/fd/3 | grep -c /f$'
flock -o f sh -c 'ls -l /proc/$$/fd/ 2>/dev/null | grep -c /f$'
echo text >f; flock f cat f
ln -sf missing link; flock link ls missing; rm missing
echo in | flock f cat
echo in | flock 0
flock -u f echo not locked; flock --u 9 9>f
flock f ./missing
flock f /
flock f -n true
flock f -- true
flock no/such/directory true
flock '' true
flock 9
flock 0 <&-
flock
flock f
flock -n
flock -w
flock -c true f
flock f -c
flock f -c echo b
flock -w soon f true
flock -w 5s f true
flock -E 256 f true
flock -E -1 f true
exec 8>f 9>f; /usr/bin/flock 8; flock -n -E +3 ' 9'; flock -n -E " 1$?" +9
flock -oF f true
flock --no f true
flock --shared=1 f true
flock -Z f true
exec 8>f; /usr/bin/flock 8; flock -n f echo no
exec 8>f; /usr/bin/flock 8; flock -w .01 -E 123 -s f echo no
exec 8>f; /usr/bin/flock 8; flock -n -w 1000 -E 0 f echo no
exec 8>f; /usr/bin/flock 8; flock -n f ./missing
exec 8>f; /usr/bin/flock -s 8; flock -sn f echo yes; flock --no-fork -n f echo no
exec 8>f 4<>f; /usr/bin/flock -s 8; flock --nonblocking --conflict-exit-code 123 4
exec 9>f; flock -n 9 && flock -n 9 && flock -u 9 && flock -w 0 f echo again
exec 9<f; flock -s 9 && flock -xn 9 && flock -sn 9 && flock -sn f echo changed twice
exec {fd}<.; flock -n $fd && ! /usr/bin/flock -n . true
exec 9>f; flock 9; flock f echo second 9>&- & echo first; flock -u 9; wait
exec 9>f; flock 9; ( flock f echo second; true ) & echo first; flock -u 9; wait
exec 8>f; /usr/bin/flock 8; flock --verbose -w .01 f true 2>&1 | grep -v ^klock:
trap '' CHLD; flock f grep SigIgn /proc/self/status
flock --verbose f true | sed -E 's/[0-9]+\.[0-9]{6}/N/'
""".strip().splitlines()


@pytest.mark.deep
def test_lines_end_as_with_flock(store):
    def outcome(line):
        done = shells.run(store, line)
        return done.status, done.out, done.err != ""

    for line in LINES:
        assert outcome(re.sub(r"(?<!/)\bflock\b", "klock flock", line)) == outcome(line), line


@pytest.mark.parametrize("words", ["--fcntl f true", "--start 1 f true", "--len=2 f true", "--key k f true", "--fd 9",
                                   "--fd x true", "-w -1 f true", "-w nan f true"])
def test_refused(on_local, words):
    done = on_local.run("flock", *words.split())
    assert done.status == 64 and done.err.startswith("klock: ")
    assert not pathlib.Path(on_local.directory, "f").exists()


def test_a_command_on_a_descriptor(store):
    done = shells.run(store, """exec 10<>f
        klock flock --close --fd 10 --command 'klock flock -n --fd 10 true'; echo $?
        klock flock --fd 10 -c 'klock flock -n --fd 10 true'; echo $?
        klock flock -u 10; klock list --names
        klock flock --fd 10 klock flock -n --fd 10 echo nested; klock list --names | wc -l""")
    assert done.out.split() == ["65", "0", "nested", "1"] and done.err.count("\n") == 1


def test_a_link_named_flock(store):
    done = shells.run(store, """ln -s "$(command -v klock)" flock; ./flock -n f klock list --names
        exec 9>f; ./flock 9 && ./flock -n 9 && klock list --names; ./flock -n -E 7 f true; exit""")
    assert (done.status, done.out.split(), done.err) == (7, [name_of(store)] * 2, "")


def test_verbose_names_the_holder(store):
    done = shells.run(store, "exec 8>f; flock 8; klock flock --verbose -n f true; exit")
    assert done.err.startswith("flock: failed to get lock\n")
    assert done.status == 1 and "failed to get lock: held by" in done.err and f"pid {done.pid} (bash)" in done.err


def test_only_settings_of_store_lease_and_stopping_count(on_redis, tmp_path):
    config = tmp_path / "klock.toml"
    config.write_text('nonblock = true\nconflict-exit-code = 0\nmin-hold = "1h"\nmax-hold = "1ms"\nmax-waiters = 0\n'
                      'verbose = true\noutcome-file = "outcome"\nttl = "1h"\n')
    done = shells.run(on_redis, "klock flock f -c 'klock flock -n f true; echo $?; klock -q status f' && klock flock -n f true",
                      env={"KLOCK_CONFIG": str(config)})
    assert (done.status, done.err) == (0, "") and done.out.startswith("1\n") and re.search("(59m.*|1h.*) left", done.out)
    assert not pathlib.Path(on_redis.directory, "outcome").exists()


@pytest.mark.parametrize("words", ["--url {} flock -n", "flock -n --url {}"])
def test_another_store_for_one_line(on_redis, local_directory, words):
    done = shells.run(on_redis, f"klock {words.format(f'local:{local_directory}')} f klock list --names")
    assert (done.status, done.out, done.err) == (0, "", "")
