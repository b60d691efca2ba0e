"""A handwritten plan passes in the lab only if its faults have happened."""

from __future__ import annotations

import pytest

from simswarm import lab
from simswarm.swarm.base.errors import InvalidSpec

NODE = lab.adapt_raft(lab.VERSIONS["ada-corrected"])
TEXT = """simswarm: 1
cluster: {managers: 3, workers: 0, raft: {tick: 50ms, election_tick: 4}}
events: [{%s}]
x-hunt: {fault_phase: 1s}
"""


@pytest.mark.parametrize(
    ("event", "reason"),
    [("at: 3s, crash: all", "the fault phase ends"), ("at: 1ms, crash: leader", "no leader")],
)
def test_a_run_whose_fault_never_happens_is_unchecked(event, reason):
    with pytest.warns(UserWarning, match=reason):
        outcome = lab.run_plan(NODE, lab.read_plan(TEXT % event))
    assert outcome.verdict == "unchecked"
    assert reason in outcome.message


@pytest.mark.parametrize("event", ["at: 1ms, crash: m1", "at: 1ms, crash: leader, may_fail: true"])
def test_a_run_passes_if_its_fault_happens_or_may_fail(event):
    assert lab.run_plan(NODE, lab.read_plan(TEXT % event)).verdict == "passed"


@pytest.mark.parametrize(
    "action",
    [
        "link: {from: all, to: all, drop: AppendEntries}",
        "replay: {message: RequestVote, delay: 1s}",
    ],
)
def test_a_fault_for_one_type_of_message_is_refused(action):
    with pytest.raises(InvalidSpec, match="can't recognize the types"):
        lab.read_plan(TEXT % f"at: 0s, {action}")
