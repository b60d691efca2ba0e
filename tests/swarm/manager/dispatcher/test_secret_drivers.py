"""Secrets from a driver: the rules of swarmkit's TestAssignmentsSecretDriver, and their timing."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.engine import CallSecretDriver, Done, EngineOutcome, Failed, SecretPayload
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import NodeState, Secret, TaskState
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignSecretOrConfig,
    AssignTask,
    ReleaseSecretOrConfig,
)
from tests.swarm.manager.dispatcher.harness import (
    DispatcherHarness,
    build_node,
    build_task_with_secrets,
)

PENDING, ASSIGNED, FAILED = TaskState.PENDING, TaskState.ASSIGNED, TaskState.FAILED
STORED = Secret("s0", SecretOrConfigSpec("stored", b"x"))
PROVIDED = Secret("s1", SecretOrConfigSpec("pw", driver="vault"))


def opened(*tasks) -> DispatcherHarness:
    harness = DispatcherHarness(build_node("w1"), STORED, PROVIDED, *tasks)
    harness.open_assignments("w1", harness.register("w1"))
    return harness


def answer(harness: DispatcherHarness, outcome: EngineOutcome) -> CallSecretDriver:
    id = min(harness.commands)
    command = harness.commands.pop(id)
    harness.dispatcher.on_result(id, outcome)
    harness.drain()
    return command


def provided(data: bytes = b"horse", *, reusable: bool = True) -> Done:
    return Done(provided=SecretPayload(data, reusable))


def sent(harness: DispatcherHarness) -> list[str]:
    """Ids of secrets with their payload, of tasks, and (-) of secrets taken back."""
    harness.run(SECOND)
    found = []
    for message in harness.take(Assignments):
        for change in message.changes:
            match change:
                case AssignSecretOrConfig(item):
                    found.append(f"{item.id}={item.spec.data.decode()}")
                case ReleaseSecretOrConfig(_, id):
                    found.append(f"-{id}")
                case AssignTask(task):
                    found.append(task.id)
    return found


def test_dis14_a_driver_is_asked_when_its_secret_is_to_be_sent():
    harness = opened(build_task_with_secrets("t1", ASSIGNED, "s0", "s1"))
    assert sent(harness) == [], "not even the complete set"
    assert answer(harness, provided()) == CallSecretDriver("vault", "pw", "web", "web.1.t1")
    assert sent(harness) == ["s0=x", "s1=horse", "t1"]


def test_dis14_a_driver_is_asked_for_every_task():
    harness = opened(
        build_task_with_secrets("t1", ASSIGNED, "s1"), build_task_with_secrets("t2", PENDING, "s1")
    )
    answer(harness, provided())
    harness.put(build_task_with_secrets("t2", ASSIGNED, "s1"))
    assert sent(harness) == ["s1=horse", "t1"]
    answer(harness, provided(b"battery"))
    assert sent(harness) == ["s1=battery", "t2"]


def test_dis14_a_do_not_reuse_payload_belongs_to_one_task():
    harness = opened(
        build_task_with_secrets("t1", ASSIGNED, "s1"), build_task_with_secrets("t2", ASSIGNED, "s1")
    )
    answer(harness, provided(b"a", reusable=False))
    assert sent(harness) == []
    answer(harness, provided(b"b", reusable=False))
    assert sent(harness) == ["s1.t1=a", "s1.t2=b", "t1", "t2"]
    harness.put(build_task_with_secrets("t1", FAILED, "s1"))
    assert sent(harness) == ["-s1.t1"]


@pytest.mark.parametrize("outcome", [Failed("no"), provided(b""), provided(bytes(500 * 1024))])
def test_dis14_a_secret_that_the_driver_does_not_provide_is_left_out(outcome):
    harness = opened(build_task_with_secrets("t1", ASSIGNED, "s1"))
    answer(harness, outcome)
    assert sent(harness) == ["t1"]


def test_a_task_that_ended_during_the_driver_call_gets_no_secret():
    harness = opened(build_task_with_secrets("t1", PENDING, "s1"))
    harness.take()
    harness.put(build_task_with_secrets("t1", ASSIGNED, "s1"))
    assert sent(harness) == []
    harness.put(build_task_with_secrets("t1", FAILED, "s1"))
    answer(harness, provided())
    assert "s1=horse" not in sent(harness)


def test_a_response_for_an_earlier_session_changes_nothing():
    harness = opened(build_task_with_secrets("t1", ASSIGNED, "s1"))
    harness.open_assignments("w1", harness.register("w1"))
    assert len(harness.commands) == 2
    answer(harness, provided(b"old"))
    assert sent(harness) == []
    answer(harness, provided(b"new"))
    assert sent(harness) == ["s1=new", "t1"]


def test_a_response_for_an_expired_session_sends_nothing():
    harness = opened(build_task_with_secrets("t1", ASSIGNED, "s1"))
    harness.run(20 * SECOND)
    assert harness.node("w1").status.state is NodeState.DOWN
    answer(harness, provided())
    assert sent(harness) == []


def test_a_former_leader_abandons_its_driver_calls():
    harness = opened(build_task_with_secrets("t1", ASSIGNED, "s1"))
    harness.lose_leadership(Unavailable("lost"))
    assert harness.commands == {}
