#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""usage: tests/house/timeline_picture.py [--write]

The picture in klock-log(1) is what `klock log --timeline` prints for the night below; --write puts it there.
KLOCK names the binary; the default is build/dev/klock."""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import surfaces

PAGE = surfaces.ROOT / "man/klock-log.1.md"
PICTURE = re.compile(r"(?<= --timeline\n).*?(?=^```$)", re.M | re.S)
FIRST, SECOND, THIRD = ("db1", 4711), ("db2", 812), ("db3", 977)
NIGHT = [("03:00:00", "acquired", FIRST), ("03:12:04", "timed_out", SECOND), ("03:12:40", "forced", FIRST)]
NEXT = [("03:05:00", "waiting", THIRD), ("03:12:41", "acquired", THIRD), ("03:18:00", "released", THIRD)]


def picture():
    events = [{"time": f"2026-12-25T{time}.000000Z", "event": event, "name": "nightly", "key": "klock:nightly",
               "mode": "exclusive", "id": f"{pid:012x}", "user": "ann", "host": host, "pid": pid, "program": "import.sh"}
              for time, event, (host, pid) in sorted(NIGHT + NEXT)]
    with tempfile.TemporaryDirectory() as store:
        pathlib.Path(store, "events.log").write_text("".join(json.dumps(event, separators=(",", ":")) + "\n" for event in events))
        command = [os.environ.get("KLOCK", surfaces.ROOT / "build/dev/klock"), "log", "--timeline", "--until", "2026-12-25 03:20"]
        env = {"KLOCK_URL": f"local:{store}", "HOME": store, "TZ": "UTC", "COLUMNS": "90"}
        return subprocess.run(command, env=env, check=True, capture_output=True, text=True, timeout=30).stdout


def main():
    text, drawn = PAGE.read_text(), picture()
    (shown,) = PICTURE.findall(text)
    if "--write" in sys.argv:
        PAGE.write_text(PICTURE.sub(lambda _: drawn, text))
    elif shown != drawn:
        print(f"klock-log(1) should have (see --write):\n{drawn}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
