"""Secrets from a driver: the rules of swarmkit's TestAssignmentsSecretDriver, and their timing."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.engine import CallSecretDriver, Done, EngineOutcome, Failed, SecretPayload
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import Secret, TaskState
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignSecretOrConfig,
    AssignTask,
    ReleaseSecretOrConfig,
)
from tests.swarm.manager.dispatcher.harness import Bench, a_node, a_user

PENDING, ASSIGNED, FAILED = TaskState.PENDING, TaskState.ASSIGNED, TaskState.FAILED
STORED = Secret("s0", SecretOrConfigSpec("stored", b"x"))
PROVIDED = Secret("s1", SecretOrConfigSpec("pw", driver="vault"))


def opened(*tasks) -> Bench:
    bench = Bench(a_node("w1"), STORED, PROVIDED, *tasks)
    bench.open_assignments("w1", bench.register("w1"))
    return bench


def answer(bench: Bench, outcome: EngineOutcome) -> CallSecretDriver:
    id = min(bench.commands)
    command = bench.commands.pop(id)
    bench.dispatcher.on_result(id, outcome)
    bench.drain()
    return command


def provided(data: bytes = b"horse", *, reusable: bool = True) -> Done:
    return Done(provided=SecretPayload(data, reusable))


def sent(bench: Bench) -> list[str]:
    """Ids of secrets with their payload, of tasks, and (-) of secrets taken back."""
    bench.run(SECOND)
    found = []
    for message in bench.take(Assignments):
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
    bench = opened(a_user("t1", ASSIGNED, "s0", "s1"))
    assert sent(bench) == [], "not even the complete set"
    assert answer(bench, provided()) == CallSecretDriver("vault", "pw", "web", "web.1.t1")
    assert sent(bench) == ["s0=x", "s1=horse", "t1"]


def test_dis14_a_driver_is_asked_for_every_task():
    bench = opened(a_user("t1", ASSIGNED, "s1"), a_user("t2", PENDING, "s1"))
    answer(bench, provided())
    bench.put(a_user("t2", ASSIGNED, "s1"))
    assert sent(bench) == ["s1=horse", "t1"]
    answer(bench, provided(b"battery"))
    assert sent(bench) == ["s1=battery", "t2"]


def test_dis14_a_do_not_reuse_payload_belongs_to_one_task():
    bench = opened(a_user("t1", ASSIGNED, "s1"), a_user("t2", ASSIGNED, "s1"))
    answer(bench, provided(b"a", reusable=False))
    assert sent(bench) == []
    answer(bench, provided(b"b", reusable=False))
    assert sent(bench) == ["s1.t1=a", "s1.t2=b", "t1", "t2"]
    bench.put(a_user("t1", FAILED, "s1"))
    assert sent(bench) == ["-s1.t1"]


@pytest.mark.parametrize("outcome", [Failed("no"), provided(b""), provided(bytes(500 * 1024))])
def test_dis14_a_secret_that_the_driver_does_not_provide_is_left_out(outcome):
    bench = opened(a_user("t1", ASSIGNED, "s1"))
    answer(bench, outcome)
    assert sent(bench) == ["t1"]


def test_a_task_that_ended_during_the_driver_call_gets_no_secret():
    bench = opened(a_user("t1", PENDING, "s1"))
    bench.take()
    bench.put(a_user("t1", ASSIGNED, "s1"))
    assert sent(bench) == []
    bench.put(a_user("t1", FAILED, "s1"))
    answer(bench, provided())
    assert "s1=horse" not in sent(bench)


def test_a_response_for_an_earlier_session_changes_nothing():
    bench = opened(a_user("t1", ASSIGNED, "s1"))
    bench.open_assignments("w1", bench.register("w1"))
    assert len(bench.commands) == 2
    answer(bench, provided(b"old"))
    assert sent(bench) == []
    answer(bench, provided(b"new"))
    assert sent(bench) == ["s1=new", "t1"]


def test_a_former_leader_abandons_its_driver_calls():
    bench = opened(a_user("t1", ASSIGNED, "s1"))
    bench.lose_leadership(Unavailable("lost"))
    assert bench.commands == {}
