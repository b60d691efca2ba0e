"""No benchmark case needs 20 % more Python calls per event than `results/calls.json` says."""

from __future__ import annotations

import subprocess
import sys

import pytest

from simswarm.swarm.raft import RawNode
from tools.benchmarks.calls import CASES, calls_per_event, regressions
from tools.benchmarks.running import ROOT


@pytest.mark.slow
def test_calls_per_event_stay_within_the_committed_figures():
    command = [sys.executable, "-m", "tools.benchmarks.calls"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_counts_repeat_and_needless_calls_are_noticed(monkeypatch):
    def count() -> dict[str, float]:
        return {"raft-core": calls_per_event(CASES["raft-core"]())}

    before, has_ready = count(), RawNode.has_ready
    assert count() == before
    assert regressions(before, before) == []
    monkeypatch.setattr(RawNode, "has_ready", lambda node: max(map(has_ready, [node] * 4)))
    assert regressions(count(), before) == ["raft-core"]
