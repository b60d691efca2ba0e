"""The experiments of the papers run at small sizes, resume, and can disagree."""

from statistics import fmean

import pytest

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.gossip.timing import compute_suspicion_timeouts
from simswarm.worlds.sim.digest import Digest
from tools.benchmarks.gossip import Group, Swarm, replay
from tools.papers import demers, elections, lifeguard
from tools.papers.__main__ import main


@pytest.mark.parametrize(
    "command",
    [
        "swim --members 6 --trials 5",
        "demers --sites 50 --trials 3",
        "lifeguard --members 8 -C 1 -D 6000 -I 64 --seconds 10 --threshold 9000",
        "lifeguard --members 8 -C 2 --alpha 2 4 --configs lifeguard --only threshold",
        "networkdb --nodes 10 --trials 1 --samples 5",
        "raft --timeouts 150-300 --trials 5",
        "refloated --timeouts 150-155 --candidate 23-46 --backoff --trials 5",
    ],
)
@pytest.mark.slow
def test_a_second_call_prints_the_same_without_running_anything(command, tmp_path, capsys):
    arguments = [*command.split(), "--journal", str(tmp_path), "--out", str(tmp_path)]
    assert main(arguments) == 0
    first = capsys.readouterr()
    assert main(arguments) == 0
    assert first.err
    assert capsys.readouterr() == (first.out, "")
    assert (tmp_path / f"{arguments[0]}.md").read_text() == first.out


def test_a_wrong_algorithm_differs_from_the_paper(tmp_path, capsys, monkeypatch):
    command = (
        f"demers --variants pull-feedback-counter -k 1 --trials 5 --fresh --journal {tmp_path}"
    )
    main(command.split())
    assert "**differs**" not in capsys.readouterr().out
    right = demers.epidemic
    monkeypatch.setattr(demers, "epidemic", lambda variant, k, *rest: right(variant, k + 1, *rest))
    main(command.split())
    assert "**differs**" in capsys.readouterr().out


def test_lifeguard_prevents_most_false_positives():
    (plain, *_), (guarded, *_) = (
        lifeguard.interval(lifeguard.Setup(config, 16, 5, 6), 2, 16384, 64, 60, 0)
        for config in ("swim", "lifeguard")
    )
    assert plain > 2 * guarded


def test_lifeguard_waits_for_three_confirmations_whatever_alpha_is():
    timeouts = compute_suspicion_timeouts(10, lifeguard.Setup("lifeguard", 10, 2, 4).tuning)
    assert (len(timeouts), timeouts[0], timeouts[-1]) == (4, 8 * SECOND, 2 * SECOND)


def test_equal_election_timeouts_drift_apart():
    assert elections.downtime(elections.RAFT.setup, (150, 150), 0) > 1000


def test_the_shortest_timeouts_elect_as_fast_as_in_the_raft_paper():
    times = [elections.downtime(elections.RAFT.setup, (12, 24), seed) for seed in range(200)]
    assert fmean(times) == pytest.approx(elections.RAFT.published[12, 24][-1], rel=0.15)


@pytest.mark.slow
def test_elections_with_a_narrow_range_take_as_long_as_in_raft_refloated():
    paper, timeout = elections.REFLOATED, (150, 155)
    times = [elections.downtime(paper.setup, timeout, seed) for seed in range(300)]
    assert fmean(times) == pytest.approx(paper.published[timeout][-1], rel=0.15)


def test_the_benchmark_of_gossip_measures_groups_and_swarms():
    for subject in (Group(10, 5), Swarm(3)):
        cost = subject.cost(1)
        assert cost.total > cost.syncs


def test_the_floor_of_the_benchmark_hashes_the_steps_that_gossip_needs():
    group = Group(100, 100)
    # Each node: five ticks with three packets each, a ping and an ack; and a few syncs.
    assert 100 * (5 * 3 + 2) <= group.messages <= 100 * (5 * 3 + 2) + 20
    assert 100 * (5 + 1) <= group.timers <= 100 * (5 + 2) + 20
    digest = Digest()
    for step in group.steps:
        digest.add(step)
    assert replay(group.steps, 100).value == digest.value
