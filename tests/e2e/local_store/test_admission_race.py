# SPDX-License-Identifier: MIT
"""A newcomer that races with a forced release never holds a removed lock file."""
from support.proc import SLOW, wait_until


def test_the_file_is_removed_before_the_newcomer_has_read_its_record(on_local, local_directory, tmp_path):
    assert on_local.run("acquire", "--for", "1h", "n").status == 0
    (path,), trace = local_directory.glob("*.lock"), tmp_path / "trace"
    pause = f"inject=pread64:delay_enter={int(1e6 * SLOW)}:when=1"
    run = on_local.start_program("strace", "-qq", "-o", str(trace), "-P", str(path), "-e", pause,
                                 on_local.path, "run", "n", "test", "-e", str(path))
    wait_until(lambda: trace.exists() and "pread64" in trace.read_text(), what="it pauses before the read")
    assert on_local.run("force-release", "--yes", "--now", "n").status == 0
    assert (run.wait(), run.err) == (0, "")
