# SPDX-License-Identifier: MIT
"""With the default settings, work survives 90 seconds without the server, whenever the outage begins."""
import time

from support import shells
from support.proc import holds_for, wait_until

STEP = "echo up; until test -e go; do sleep 1; done"
WORK = {"run": f"klock run n -c '{STEP}'", "acquire": f'lock=$(klock acquire s) && eval "$lock" || exit; {STEP}',
        "flock": f"exec 9>f; klock flock 9 || exit; {STEP}"}


def restart(server):
    server.client().shutdown(save=True)
    server.popen.wait()
    return server.start


def crash(server):
    server.kill()
    return server.start


def freeze(server):
    server.freeze()
    return server.thaw


def is_about_to_renew(client):
    return 0 < client.pttl("klock:n") < 111_000


def test_the_defaults_outlast_a_restart_a_crash_and_a_silence(make_klock, make_redis):
    sites = []
    for outage in restart, crash, freeze:
        server = make_redis()
        klock = make_klock(server.url)
        assert klock.run("run", "n", "true").status == 0 and server.client().save()
        sites.append((outage, server, klock, [shells.start(klock, text) for text in WORK.values()]))
    jobs = [job for *_, of_site in sites for job in of_site]
    wait_until(lambda: all("up" in job.out for job in jobs), what="all work runs")
    wait_until(lambda: is_about_to_renew(sites[0][1].client()), timeout=15, what="the worst moment")
    ends = [outage(server) for outage, server, *_ in sites]
    back = time.monotonic() + 90
    wait_until(lambda: time.monotonic() >= back or any(job.status is not None for job in jobs), timeout=100, pause=0.5)
    for end in ends:
        end()
    wait_until(lambda: all("renewed again" in job.err for job in jobs), timeout=10, what="all leases are renewed")
    assert holds_for(lambda: all(job.status is None for job in jobs), 1)
    for _, _, klock, _ in sites:
        assert len(klock.run("list", "--names").out.split()) == len(WORK)
        klock.let("go")
    assert [job.wait() for job in jobs] == [0] * len(jobs)
