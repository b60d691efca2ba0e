"""Runs and sweeps say when the managers end without a quorum."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.sweeps.notes import describe_run


@pytest.mark.parametrize(
    ("managers", "fault", "reason"),
    [
        (2, "crash: leader", "1 of 2 managers is working (a leader needs 2)"),
        (2, "partition: leader", "2 of 2 managers are working, but none reaches a majority"),
        (2, "crash: leader, for: 1s", None),
        (3, "crash: leader", None),
    ],
)
def test_a_lost_quorum_is_a_note_of_the_run_and_of_a_sweep(managers, fault, reason):
    run = simswarm.run(f"""
simswarm: 1
cluster: {{managers: {managers}, workers: 0}}
events: [{{at: 1s, {fault}}}]
until: 60s
""")
    expected = [f"no quorum at the end: {reason}"] if reason else []
    for notes in (run.result["warnings"], describe_run(run)):
        assert [note for note in notes if note.startswith("no quorum")] == expected
