"""The story of a managers-only run tells what happened to the Raft group and its network."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.app import run as run_cli
from simswarm.runner.results.run import Run


def run_events(*events: str) -> Run:
    return simswarm.run(
        "simswarm: 1\n"
        "cluster: {managers: 3, workers: 0, raft: {tick: 50ms, election_tick: 4}}\n"
        f"events: [{', '.join(events)}]\n"
        "x-hunt: {fault_phase: 1s, clients: 1, spares: 1}\n"
    )


def tell(*events: str) -> list[str]:
    return [line.text for line in run_events(*events)._story_lines()]


@pytest.mark.parametrize(
    ("actions", "expected"),
    [
        (["add, target: m4"], ["m4 joins the Raft group as a voter: 4 voters"]),
        (
            ["learn, target: m4"],
            ["m4 joins the Raft group as a learner: 3 voters", "m4 is promoted: 4 voters"],
        ),
        (
            ["demote, target: m2"],
            ["m2 has no vote in the new configuration: 2 voters", "m2 is promoted: 3 voters"],
        ),
        (["remove, target: m2"], ["m2 leaves the Raft group: 2 voters"]),
        (
            ["replace, target: m2, by: m4"],
            [
                "m2 has no vote in the new configuration: 3 voters",
                "m4 joins the Raft group as a voter: 3 voters",
                "m2 leaves the Raft group: 3 voters",
            ],
        ),
        (["add, target: m4", "learn, target: m4"], ["m4 joins the Raft group"]),
    ],
)
def test_a_membership_change_is_told_with_the_number_of_voters(actions, expected):
    lines = tell(*(f"{{at: 600ms, raft: {{do: {action}}}}}" for action in actions))
    assert [line for line in lines if line.endswith("voters") or "joins" in line] == expected


def test_the_network_heals_only_after_a_network_fault():
    assert "the network heals" not in tell("{at: 600ms, crash: m1}")
    assert tell("{at: 600ms, partition: m1}").count("the network heals") == 1
    assert tell("{at: 600ms, partition: m1, for: 100ms}").count("the network heals") == 1


def test_the_footer_does_not_recommend_sweep(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.yaml").write_text(run_events("{at: 600ms, crash: m1}").lock())
    assert run_cli(["run", "a.yaml"]) == 0
    output = capsys.readouterr().out
    assert "again     simswarm run a.yaml" in output
    assert "sweep" not in output
