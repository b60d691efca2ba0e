"""A test can't pass if one of its swarm's actions never took effect."""

from xml.etree import ElementTree

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import ScenarioError

pytest_plugins = ["pytester"]


@pytest.mark.parametrize(
    ("action", "reason"),
    [
        ({"partition": [["m1", "w1"]]}, "the partition has no effect"),
        ({"crash": {"target": "m1", "at_effect": 100_000}}, "never reached effect"),
        ({"pause": "w1"}, "w1 is down"),
        ({"crash": "random(workers)"}, "every target was down already"),
        ({"drain": "m1"}, "had not finished"),
        ({"docker": "network create -d overlay x"}, "had not finished"),
    ],
)
@pytest.mark.parametrize("may_fail", [False, True])
@pytest.mark.slow
def test_an_action_without_effect_is_reported_unless_it_may_fail(action, reason, may_fail):
    swarm = Cluster(1, 1)
    swarm.crash("w1")
    swarm.act(**action, may_fail=may_fail)
    messages = swarm.find_ineffective_actions().values()
    assert [reason in message for message in messages] == ([] if may_fail else [True])


@pytest.mark.parametrize(("seconds", "count"), [(0, 1), (0.01, 0)])
def test_a_fault_that_is_undone_before_time_passes_is_reported(seconds, count):
    swarm = Cluster(1, 1)
    swarm.pause("w1")
    if seconds:
        swarm.advance(seconds)
    swarm.resume("w1")
    swarm.advance(1)

    reasons = swarm.find_ineffective_actions().values()

    assert ["at the same instant" in reason for reason in reasons] == [True] * count


def test_caught_failures_needless_repairs_and_a_final_fault_are_not_reported():
    swarm = Cluster(1, 1)
    with pytest.raises(CommandFailed):
        swarm.docker("service rm missing")
    swarm.act(demote="m1")
    with pytest.raises(CommandFailed):
        swarm.advance(1)
    swarm.heal()
    swarm.restart("all")
    swarm.crash("m1")
    with pytest.raises(CommandFailed):
        swarm.drain("w1")
    swarm.crash("w1")
    assert swarm.find_ineffective_actions() == {}


@given(workers=st.sampled_from([0, 1]))
@settings(database=None, deadline=None)
def test_a_fault_may_miss_in_some_hypothesis_examples(new_swarm, workers):
    new_swarm(1, workers).partition("m1")


MISSES = "def test_it(new_swarm): new_swarm(1, 0).partition('m1')"

ALWAYS_MISSES = """
from hypothesis import given, settings, strategies as st

@given(seed=st.integers(0, 9))
@settings(max_examples=3, deadline=None, database=None)
def test_it(new_swarm, seed):
    new_swarm(1, 0, seed).partition("m1")
"""


MACHINE_MISSES = """
from hypothesis import settings
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test
from simswarm.testing import SETTINGS

def test_it(new_swarm):
    class Machine(RuleBasedStateMachine):
        def __init__(self):
            super().__init__()
            self.swarm = new_swarm(1, 0)

        @rule()
        def cut(self):
            self.swarm.partition("m1")

    # A random example sometimes ends before its first rule.
    few = settings(SETTINGS, max_examples=3, stateful_step_count=3, derandomize=True)
    run_state_machine_as_test(Machine, settings=few)
"""


EARLY_VIOLATION = """
from hypothesis import given, settings, strategies as st
from simswarm.swarm.raft.raft import Raft

CORRECT = Raft.send_durable

@given(seed=st.integers(0, 9))
@settings(max_examples=2, deadline=None, database=None, derandomize=True)
def test_it(new_swarm, seed):
    Raft.send_durable = Raft.send if seed == 0 else CORRECT
    new_swarm(3, 0, seed).advance(5)
"""


@pytest.mark.slow
def test_the_plugin_fails_tests_with_an_ineffective_fault_or_an_earlier_violation(pytester):
    in_no_example = ["event 1 (partition) had no effect in any example; *"]
    cases = {
        "test_plain": (MISSES, ["*may_fail=True*", "event 1 (partition): *has no effect*"]),
        "test_given": (ALWAYS_MISSES, in_no_example),
        "test_machine": (MACHINE_MISSES, in_no_example),
        "test_violation": (EARLY_VIOLATION, ["*the swarm violated an invariant*"]),
    }
    pytester.makepyfile(**{module: source for module, (source, _) in cases.items()})
    pytester.runpytest_subprocess("--junitxml=report.xml").assert_outcomes(failed=len(cases))
    for test in ElementTree.parse(pytester.path / "report.xml").iter("testcase"):
        _, lines = cases[test.get("classname").partition(".")[0]]
        pytest.LineMatcher(test.findtext("failure").splitlines()).fnmatch_lines(lines)


def test_the_argument_mutant_is_refused_with_a_hint(new_swarm):
    with pytest.raises(ScenarioError, match=r"'x-mutant' to simulate"):
        new_swarm(mutant="R20")
