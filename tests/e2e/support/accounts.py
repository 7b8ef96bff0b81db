# SPDX-License-Identifier: MIT
"""For tests of /var/lib/klock.all and of the state directories of a Host."""
import copy
import json
import os

from .hosts import become

ACCOUNTS = "/var/lib/klock.all"


def state_of(uid):
    return f"/var/lib/work/home{uid}/.local/state/klock"


def with_env(user, **variables):
    """The same user in another environment. None unsets a variable."""
    other = copy.copy(user)
    other.env = {name: value for name, value in {**user.env, **variables}.items() if value is not None}
    return other


def account(host, uid, home="/usr"):
    """Any user of the host. By default, the home belongs to root."""
    user = with_env(host.root, HOME=home)
    user.through = [*host.root.through, *become(uid)]
    return user


def does(user, *words, status=0):
    done = user.run(*words)
    assert done.status == status, done.out + done.err
    return done


def rows(user, *words):
    """The states of the jobs, by their users and names. The user of one's own job is None."""
    return {(job.get("user"), job["name"]): job["state"] for job in json.loads(does(user, "jobs", "--json", *words).out)}


def announced(host, uid):
    entry = host.path(f"{ACCOUNTS}/{uid}")
    return sorted(os.readlink(path) for path in entry.iterdir() if path.is_symlink()) if entry.exists() else []
