"""A node gets a secret with the first task that needs it, and loses it after the last one."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.dispatcher.assignments import AssignmentStream
from simswarm.swarm.model.objects import Config, Secret, TaskState
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.store.tables import Tables
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignSecretOrConfig,
    AssignTask,
    ReleaseSecretOrConfig,
    RemoveTask,
)
from tests.swarm.manager.dispatcher.harness import (
    DispatcherHarness,
    build_node,
    build_task_with_secrets,
)

SECRETS = {id: Secret(id, SecretOrConfigSpec(f"n{id}", b"x")) for id in ("s1", "s2", "s3")}


def a_stream(*more):
    tables = Tables()
    for item in (*SECRETS.values(), *more):
        tables.table(type(item)).put(item)
    return AssignmentStream("s", tables, "id-w1")


def test_dis09_secrets_and_configs_come_before_the_task_that_needs_them():
    config = Config("c1", SecretOrConfigSpec("nc1", b"y"))
    stream = a_stream(config)
    task = build_task_with_secrets("t1", TaskState.ASSIGNED, "s1", configs=("c1",))
    assert stream.put(task)
    assert stream.build_message().changes == (
        AssignSecretOrConfig(SECRETS["s1"]),
        AssignSecretOrConfig(config),
        AssignTask(task),
    )


def test_a_missing_secret_is_left_out():
    stream = a_stream()
    task = build_task_with_secrets("t1", TaskState.ASSIGNED, "nosuch")
    stream.put(task)
    assert stream.build_message().changes == (AssignTask(task),)


def test_dis11_a_secret_is_removed_when_its_last_task_ends():
    stream = a_stream()
    stream.put(build_task_with_secrets("t1", TaskState.RUNNING, "s1"))
    stream.put(build_task_with_secrets("t2", TaskState.RUNNING, "s1"))
    stream.build_message()
    assert not stream.put(build_task_with_secrets("t1", TaskState.FAILED, "s1"))
    assert stream.put(build_task_with_secrets("t2", TaskState.FAILED, "s1"))
    assert stream.build_message().changes == (ReleaseSecretOrConfig("secret", "s1"),)


def test_dis10_a_further_task_brings_only_what_was_not_sent_before():
    stream = a_stream()
    stream.put(build_task_with_secrets("t1", TaskState.ASSIGNED, "s1"))
    stream.build_message()
    second = build_task_with_secrets("t2", TaskState.ASSIGNED, "s1", "s2")
    stream.put(second)
    assert stream.build_message().changes == (
        AssignSecretOrConfig(SECRETS["s2"]),
        AssignTask(second),
    )


def test_dis11_a_secret_that_is_changed_or_deleted_is_not_sent_again():
    secret = SECRETS["s1"]
    harness = DispatcherHarness(
        build_node("w1"), secret, build_task_with_secrets("t1", TaskState.RUNNING, "s1")
    )
    session = harness.register("w1")
    harness.open_assignments("w1", session)
    harness.take()
    harness.put(replace(secret, spec=replace(secret.spec, labels=(("a", "b"),))))
    harness.store.update(Gone("s1"))
    harness.drain()
    harness.run(SECOND)
    assert harness.take(Assignments) == []


class Gone(Value, frozen=True):
    """A write that deletes a secret."""

    id: str

    @property
    def name(self) -> str:
        return "test.gone"

    def __call__(self, tx) -> None:
        tx.delete(Secret, self.id)


def test_dis09_a_finished_task_brings_no_dependencies():
    stream = a_stream()
    task = build_task_with_secrets("t1", TaskState.FAILED, "s1")
    stream.put(task)
    assert stream.build_message().changes == (AssignTask(task),)


STATES = [state for state in TaskState if state >= TaskState.ASSIGNED]


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["t1", "t2", "t3"]),
            st.sampled_from([*STATES, None]),
            st.booleans(),
        ),
        max_size=40,
    )
)
def test_after_every_message_a_node_has_the_dependencies_of_its_live_tasks(steps):
    """Model: what a node has after all messages, against the tasks that it was sent."""
    wants = {"t1": ("s1", "s2"), "t2": ("s2",), "t3": ("s3", "s1")}
    stream = a_stream()
    store: dict[str, TaskState] = {}
    held: dict[str, Secret] = {}
    stream.build_message()
    for id, state, send in steps:
        if state is None:
            if store.pop(id, None) is not None:
                stream.remove(id)
        elif store.get(id, TaskState.NEW) <= state:
            store[id] = state
            stream.put(build_task_with_secrets(id, state, *wants[id]))
        if not send:
            continue
        for change in stream.build_message().changes:
            match change:
                case AssignSecretOrConfig(item):
                    held[item.id] = item
                case ReleaseSecretOrConfig(_, gone):
                    held.pop(gone, None)
                case AssignTask() | RemoveTask():
                    pass
        live = [one for one, its in store.items() if its <= TaskState.RUNNING]
        assert sorted(held) == sorted({secret for one in live for secret in wants[one]})
