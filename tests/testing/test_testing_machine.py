"""The state machine finds planted bugs, shrinks the failure and prints it as a scenario."""

from __future__ import annotations

from types import MappingProxyType

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import invariant, rule, run_state_machine_as_test

import simswarm
from simswarm.hunt.mutants import planted
from simswarm.runner.interactive import NotConverged
from simswarm.swarm.manager.orchestrator import replicated
from simswarm.swarm.raft import quorum
from simswarm.testing import SwarmMachine
from simswarm.testing.cluster import ClusterUnderTest
from simswarm.testing.failures import get_runs
from simswarm.testing.machine import CONTINUE_FLAGS

QUICK = settings(
    max_examples=40,
    stateful_step_count=10,
    deadline=None,
    database=None,
    derandomize=True,
    report_multiple_bugs=False,
    phases=[Phase.generate, Phase.shrink],
)


class Small(SwarmMachine):
    """Fewer rules on a smaller swarm, so that shrinking takes seconds."""

    workers = 1
    settle = "90s"
    update = rollback = remove = drain = activate = pause = resume = None


class Tiny(Small):
    managers = 1


def failure(machine, quick=QUICK):
    with pytest.raises(AssertionError) as failed:
        run_state_machine_as_test(machine, settings=quick)
    notes = "\n".join(failed.value.__notes__)
    text = notes.split("falsifying scenario:\n", 1)[1].split("\nFailing test case", 1)[0]
    return failed.value, text


def events(text):
    return [line for line in text.splitlines() if line.startswith("- {at:")]


@pytest.mark.slow
def test_a_correct_swarm_passes_and_the_scenarios_of_the_machine_reproduce_it():
    reproduced = []

    class Replayed(SwarmMachine):
        def teardown(self):
            super().teardown()
            if len(reproduced) < 15:
                reproduced.append(self.swarm.replay(self.scenario_text())[1])

    run_state_machine_as_test(Replayed, settings=QUICK)
    assert reproduced == [True] * 15


@pytest.mark.soak
def test_a_correct_swarm_passes_long_runs():
    longer = settings(QUICK, max_examples=1500, stateful_step_count=30, derandomize=False)
    run_state_machine_as_test(SwarmMachine, settings=longer)


def test_a_forced_update_replaces_tasks_that_swarm_forgets():
    machine = Tiny()
    machine.swarm = ClusterUnderTest(machine.managers, machine.workers, seed=0)
    machine.do(drain=machine.nodes)
    machine.do(docker=f"service create --name web --replicas 2 {CONTINUE_FLAGS} app:1")
    machine.advance("5s")
    machine.do(update={"service": "web", "image": "app:2"})
    machine.advance("5s")
    machine.do(rollback="web")
    machine.do(activate=machine.nodes)
    with pytest.raises(NotConverged, match="web 1/2"):
        machine.swarm.advance("10m", until="converged")
    machine.teardown()
    assert "force: true" in machine.scenario_text()


@pytest.mark.slow
def test_an_orchestrator_that_replaces_nothing_is_found_and_shrunk(monkeypatch):
    class Crashing(Tiny):
        scale = partition = heal = None

    monkeypatch.setattr(replicated, "is_ended_or_lost", lambda task, node: False)
    error, text = failure(Crashing, settings(QUICK, max_examples=200))
    assert "not converged: web 0/1" in str(error)
    assert len(events(text)) == 3  # a service, its node goes down, and comes back
    assert "--replicas 1" in text
    again = simswarm.run(text)
    assert again.verdict == "fail"
    assert [expectation.verdict for expectation in again.expectations] == ["fail"]
    monkeypatch.undo()
    assert simswarm.run(text).verdict == "pass"


@pytest.mark.soak
def test_candidates_that_count_themselves_several_times_are_caught(monkeypatch):
    monkeypatch.setattr(quorum, "vote_result", lambda *_: quorum.VoteResult.WON)
    error, text = failure(Small)
    assert simswarm.run(text).verdict == "fail"
    broken = {one.name for one in simswarm.run(text).invariants if one.violations}
    assert str(error).split(":", 1)[0] in broken
    assert len(events(text)) <= 2


@pytest.mark.usefixtures("raft_mutants")
def test_a_violation_is_reported_before_the_lack_of_convergence_that_it_causes():
    with planted("E22"):
        machine = Small()
        machine.swarm = ClusterUnderTest(machine.managers, machine.workers, seed=0)
        machine.do(partition=[["m2"]])
        machine.do(docker="service create --name web app:1")
        machine.advance("60s")
        with pytest.raises(AssertionError, match=r"^leader completeness"):
            machine.teardown()


@pytest.mark.slow
def test_the_state_machine_is_deterministic(monkeypatch):
    seen = []

    class Watched(SwarmMachine):
        def teardown(self):
            super().teardown()
            seen.append((self.scenario_text(), self.swarm.digest))

    quick = settings(QUICK, max_examples=10)
    run_state_machine_as_test(Watched, settings=quick)
    first = list(seen)
    seen.clear()
    run_state_machine_as_test(Watched, settings=quick)
    assert seen == first
    assert len({text for text, _ in seen}) > 5


@pytest.mark.slow
def test_rules_and_invariants_can_be_added():
    class Promising(Tiny):
        @rule()
        def two(self):
            self.do(docker="service create --name two --replicas 2 app:1")

        @invariant()
        def never_two(self):
            assert "two" not in self.swarm.services

    error, _text = failure(Promising)
    assert "two" in str(error)
    assert isinstance(get_runs()[-1], Promising)
    assert "name two" in get_runs()[-1].scenario_text("it", None)
    assert "expect" not in get_runs()[-1].scenario_text("it", None)  # it ends where it failed


class Shop(SwarmMachine):
    managers, workers = 1, 1
    stack = MappingProxyType(
        {
            "services": {
                "shop": {
                    "image": "shop:${TAG}",
                    "deploy": {"replicas": 2, "placement": {"max_replicas_per_node": 1}},
                }
            }
        }
    )
    env = MappingProxyType({"TAG": "7"})


def test_a_stack_gets_its_replicas_back_at_the_end():
    machine = Shop()
    machine.form(seed=0)
    machine.scale(index=0, replicas=5)
    machine.update(index=0, image="app:2")
    machine.advance("15s")
    assert machine.swarm.services["shop"]["replicas"] == 5
    machine.teardown()
    assert machine.swarm.services["shop"]["running"] == 2
    assert {task.spec.container.image for task in machine.swarm.tasks()} == {"shop:7"}
    again, is_same = machine.swarm.replay(machine.scenario_text())
    assert (again.verdict, is_same) == ("pass", True)


@pytest.mark.slow
def test_a_correct_swarm_passes_with_a_stack():
    run_state_machine_as_test(Shop, settings=settings(QUICK, max_examples=15))


def test_a_run_without_a_fault_ends_with_a_crash_unless_that_rule_is_removed():
    class Fragile(Tiny):
        @invariant()
        def nothing_is_down(self):
            assert not self.down

    class Gentle(Fragile):
        crash = None

    only_formation = settings(QUICK, max_examples=1, stateful_step_count=1)
    assert "crash" in failure(Fragile, only_formation)[1]
    run_state_machine_as_test(Gentle, settings=only_formation)


@pytest.mark.parametrize(
    "fault",
    [
        {"crash": "managers"},
        {"pause": ["m1", "m2"]},
        {"link": {"from": "all", "to": "all", "loss": "100%"}},
    ],
)
@pytest.mark.slow
def test_the_faults_of_a_custom_rule_are_undone_at_the_end(fault):
    machine = Small()
    machine.form(seed=1)
    machine.do(**fault)
    machine.advance("30s")
    machine.teardown()
    assert machine.swarm.state["raft"]["leader"]
    assert all(node["up"] for node in machine.swarm.state["nodes"].values())


@pytest.mark.parametrize("undo", ["heal", "resume", "teardown"])
def test_a_fault_has_time_to_act_before_it_is_undone(undo):
    machine = SwarmMachine()
    machine.form(seed=1)
    if undo == "resume":
        machine.do(pause="m2")
        machine.resume(index=0)
    else:
        machine.do(link={"from": "m1", "loss": "20%"})
        getattr(machine, undo)()
    assert machine.swarm.find_ineffective_actions() == {}
