"""The fuzzer raises no alarm for our Raft, and reports a failure so that it can be repeated."""

from __future__ import annotations

import secrets
import signal
from collections import Counter
from itertools import islice

import pytest

from simswarm.swarm.raft import InstallSnapshot, Log, RawNode, TimeoutNow
from tests.searches import sizes
from tests.swarm.raft.search import runs
from tests.swarm.raft.search.__main__ import main
from tests.swarm.raft.search.group import Group


def assert_no_failure(seed, count):
    if failure := runs.find_failure(islice(runs.generate_seeds(seed), count)):
        pytest.fail(str(runs.shrink(failure)), pytrace=False)


def test_a_few_runs_obey_every_law():
    assert_no_failure(seed=0, count=30)


@pytest.mark.slow
@pytest.mark.parametrize("count", sizes(500))
@pytest.mark.parametrize("seed", range(1, 7))
def test_runs_with_fixed_seeds_obey_every_law(seed, count):
    assert_no_failure(seed, count)


def test_a_deposed_leader_that_missed_an_addition_does_not_stall_the_group():
    assert_no_failure(seed=360345321956, count=1)


@pytest.mark.soak
@pytest.mark.parametrize("part", range(4))
def test_runs_with_new_seeds_obey_every_law(part):
    assert_no_failure(secrets.randbits(40), count=12_500)


def count_features(group):
    """Return 1 for each feature that has occurred in a run, and 0 for the others."""
    history = group.history
    indexes = [index for entries in history.entries.values() for index in entries]
    kinds = {type(packet.message) for packet in group.network.sent}
    features = {
        "three leaders": len(history.elections) >= 3,
        "ten commits": history.commit >= 10,
        "replaced entry": len(set(indexes)) < len(indexes),
        "crash": any(line.startswith("crash") for line in group.story),
        "new member": len(group.hosts) > len(group.settings.raft.members),
        "joint configuration": any(commit.membership.outgoing for commit in history.commits),
        "learner": any(commit.membership.learners for commit in history.commits),
        "sent snapshot": InstallSnapshot in kinds,
        "transfer": TimeoutNow in kinds,
        "served read": bool(history.served_reads),
    }
    return {name: int(has_occurred) for name, has_occurred in features.items()}


@pytest.mark.slow
def test_each_feature_of_raft_occurs_in_at_least_five_percent_of_the_runs():
    counts = Counter()
    for seed in range(200):
        plan = runs.draw_plan(seed)
        group = Group(plan.settings, seed)
        runs.play(plan, group)
        counts.update(count_features(group))
    assert min(counts.values()) >= 10, counts


def test_neighboring_seeds_share_no_run():
    first, second = (set(islice(runs.generate_seeds(seed), 1000)) for seed in (1, 2))
    assert len(first | second) == 2000


def test_the_command_exits_with_0_without_a_failure(capsys):
    assert main(["--seed", "1", "--seconds", "0"]) == 0
    assert capsys.readouterr().out.startswith("No failure up to run 1,")


@pytest.mark.slow
def test_the_printed_command_repeats_a_failure(monkeypatch, capsys):
    monkeypatch.setattr(Log, "is_up_to_date", lambda log, index, term: index >= log.last_index)
    assert main(["--seed", "8", "--seconds", "60"]) == 1  # This seed finds the bug early.
    heading, *report = capsys.readouterr().out.splitlines()
    assert not heading.startswith("Run 1 ")
    assert report[0] == "Violated law: deserved votes are granted"
    assert any(line.startswith("  campaign on m") for line in report)

    assert main(report[-1].removeprefix(f"Repeat with: {runs.COMMAND}").split()) == 1
    assert capsys.readouterr().out.splitlines()[1:] == report


def test_an_exception_is_a_failure_that_shrinks_to_its_cause(monkeypatch):
    monkeypatch.setattr(RawNode, "report_unreachable", lambda node, peer: 1 / 0)
    failure = runs.find_failure(range(100))
    shrunk = runs.shrink(failure)
    assert shrunk.law == "no call raises an exception (ZeroDivisionError in <lambda>)"
    assert len(shrunk.plan.events) <= 2 < len(failure.plan.events)
    assert "Traceback" in str(shrunk)


@pytest.mark.skipif(not hasattr(signal, "setitimer"), reason="needs a timer for CPU time")
def test_an_endless_loop_is_a_failure_with_its_location(monkeypatch):
    def loop_forever(node):
        while True:
            pass

    monkeypatch.setattr(RawNode, "campaign", loop_forever)
    monkeypatch.setattr(runs, "CPU_LIMIT", 0.1)
    failure = runs.run(runs.draw_plan(0))
    assert failure.law == "every call returns"
    assert "in loop_forever" in str(failure)
