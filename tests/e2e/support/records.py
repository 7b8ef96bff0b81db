# SPDX-License-Identifier: MIT
"""What `klock jobs` says."""
import json


def jobs(klock, *patterns):
    """The jobs by their names."""
    done = klock.run("jobs", "--json", *patterns)
    assert (done.status, done.err) == (0, "")
    return {job["name"]: job for job in json.loads(done.out)}


def story(klock, name="n"):
    """The job's state, and then its results from the oldest on."""
    job = jobs(klock)[name]
    return [job["state"], *(run["result"] for run in reversed(job["runs"]))]


def pause(klock, name="n", time="1h"):
    done = klock.run("pause", name, "--for", time, "-m", "wrong prices")
    assert done.status == 0, done.err
