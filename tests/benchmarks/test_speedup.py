"""Two trees run a command in turns, and each is charged with its own processes."""

from __future__ import annotations

import sys

import pytest

from benchmarks.speedup import Row, run_in_turns

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")

WORK = """
import os, time
if os.fork() == 0:  # it outlives its parent, as a fork server does
    while time.process_time() < {seconds}:
        pass
else:
    print('{{"name": "{name}"}}')
"""
ROW = Row("work", "-m work", lambda run, output: run._replace(work=output["name"]))


def tree(folder, name, seconds):
    (folder / name).mkdir()
    (folder / name / "work.py").write_text(WORK.format(name=name, seconds=seconds))
    return folder / name


def test_the_cpu_time_of_orphans_counts_for_their_tree(tmp_path):
    long, short = run_in_turns(ROW, [tree(tmp_path, "long", 1), tree(tmp_path, "short", 0)])
    assert (long.work, short.work) == ("long", "short")
    assert long.cpu >= 1
    assert short.cpu < long.cpu


def test_a_command_that_fails_gives_no_result(tmp_path):
    with pytest.raises(SystemExit, match="python -m work failed"):
        run_in_turns(ROW, [tmp_path])
