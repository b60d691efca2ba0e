"""The facts and the score of a sequence of faults."""

from __future__ import annotations

import pytest

import simswarm
from tests.records import make_record
from tools import sequences
from tools.sequences import Step, extract_facts, is_reproduced


def record(seconds, node, kind, **fields):
    return make_record(seconds * 10**9, node, kind, fields)


def change_state(seconds, subject, old, new):
    return record(seconds, "m2", "node.state", subject=subject, to=new, **{"from": old})


TRACE = (
    record(0, "m1", "raft.role", role="leader"),
    record(10, "", "event", targets=("m1",)),
    record(10, "m1", "process.crash"),
    record(22, "m2", "raft.role", role="leader"),
    change_state(52, "m1", "unknown", "down"),
    change_state(53, "w1", "unknown", "down"),
    record(61, "m1", "process.restart"),
    record(63, "m1", "raft.role", role="follower"),
    change_state(65, "m1", "down", "ready"),
    record(80, "m2", "raft.role", role="follower"),
)


def test_a_step_has_only_the_facts_up_to_the_next_step():
    assert extract_facts(TRACE, 10, 60) == {
        "back_s": 0,
        "elections": 1,
        "leader_s": 12,
        "leaderless_s": 12,
        "down_s": 42,
        "ready_s": None,
        "others_down": 1,
    }


def test_the_time_until_ready_counts_from_the_start_of_the_manager():
    facts = extract_facts(TRACE, 60, 100)
    assert (facts["back_s"], facts["ready_s"]) == (3, 2)


def test_a_leader_that_is_never_replaced_counts_as_time_without_a_leader():
    facts = extract_facts(TRACE, 60, 100)
    assert (facts["elections"], facts["leaderless_s"]) == (0, 20)


@pytest.mark.parametrize(
    ("column", "recorded", "simulated", "expected"),
    [
        ("elections", 1, [0, 1], True),
        ("elections", 1, [0, 2], False),
        ("down_s", 15, [10, 20, None], True),
        ("down_s", 22, [10, 20], False),
        ("down_s", 15, [None], False),
        ("down_s", None, [10], False),
    ],
)
def test_a_fact_must_be_among_the_simulated_ones(column, recorded, simulated, expected):
    assert is_reproduced(column, recorded, simulated) == expected


def test_the_score_leaves_out_what_happened_on_neither_side():
    step = Step(10, "crash", 0, {"elections": 1, "down_s": None})
    _, verdicts = sequences.compare_steps([step], [[{"elections": 0, "down_s": None}]])
    assert verdicts == [False]


def test_a_simulated_outage_ends_at_the_recorded_time():
    path = sequences.RECORDINGS / "power-losses.yaml"
    steps = sequences.read_steps("power-losses")
    settings = sequences.build_outage_settings(simswarm.load_scenario(path), steps)
    returned, following = steps[1:3]
    trace = simswarm.run(path, 1, settings, until=following.at).trace
    facts = extract_facts(trace, returned.at, following.at)
    assert facts["back_s"] == pytest.approx(returned.back_s)
