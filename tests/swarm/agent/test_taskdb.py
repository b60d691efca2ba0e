"""The task database recovers a consistent state after any crash."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.agent.taskdb import TaskDatabase
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame, frame_file
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import TaskState as S
from simswarm.swarm.model.objects import TaskStatus
from tests.swarm.agent.harness import AgentHarness, build_task


def image(writes: list[Write]) -> bytes:
    records: list[bytes] = []
    for write in writes:
        records = (
            [*write.records] if write.mode is WriteMode.REPLACE else [*records, *write.records]
        )
    return frame_file(tuple(records))


def reopened(writes: list[Write]) -> dict:
    return TaskDatabase(AgentHarness().out, image(writes)).tasks


def test_agt05_tasks_and_statuses_come_back():
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    database.put(build_task("t1"))
    database.put(build_task("t2"))
    database.put_status("t1", TaskStatus(S.RUNNING, 5, "started"))
    database.flush()
    database.drop("t2")
    database.flush()
    harness.drain()
    assert reopened(harness.writes) == {
        "t1": replace(build_task("t1"), status=TaskStatus(S.RUNNING, 5, "started"))
    }


def test_one_step_is_one_write_with_the_latest_of_each():
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    database.put(build_task("t1"))
    for state in (S.ACCEPTED, S.PREPARING):
        database.put_status("t1", TaskStatus(state))
    database.flush()
    database.flush()
    harness.drain()
    (write,) = harness.writes
    assert (write.file, write.mode, len(write.records)) == ("tasks", WriteMode.APPEND, 2)


def test_token_is_the_newest_write_until_it_is_durable():
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    database.put(build_task("t1"))
    database.flush()
    first = database.token
    database.put_status("t1", TaskStatus(S.ACCEPTED))
    database.flush()
    second = database.token
    database.on_written(first)
    assert database.token == second != 0
    database.on_written(second)
    assert database.token == 0


def test_status_of_an_unknown_task_is_not_recorded():
    database = TaskDatabase(AgentHarness().out, b"")
    assert not database.put_status("t1", TaskStatus(S.RUNNING))


def test_file_full_of_old_records_is_replaced():
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    for number in range(2000):
        database.put(build_task("t1"))
        database.put_status("t1", TaskStatus(S.RUNNING, number))
        database.flush()
    harness.drain()
    replaced = [write for write in harness.writes if write.mode is WriteMode.REPLACE]
    assert 5 < len(replaced) < 30
    assert all(len(write.records) == 1 for write in replaced)
    assert reopened(harness.writes)["t1"].status.timestamp == 1999


def test_record_of_an_unknown_kind_is_corruption():
    with pytest.raises(StorageCorrupt, match="tasks: record of an unknown kind"):
        TaskDatabase(AgentHarness().out, frame_file((b"\x91\x63",)))


def test_bad_checksum_before_good_records_is_corruption():
    content = bytearray(frame_file((b"a", b"b")))
    content[9] ^= 1
    with pytest.raises(StorageCorrupt, match="tasks: record 1"):
        TaskDatabase(AgentHarness().out, bytes(content))


OPERATIONS = st.lists(
    st.tuples(
        st.sampled_from(["put", "status", "drop", "flush"]),
        st.sampled_from(["t1", "t2", "t3"]),
        st.integers(0, 9),
    ),
    max_size=60,
)


@given(OPERATIONS, st.integers(0, 200))
def test_every_prefix_of_the_writes_recovers_an_earlier_state(operations, cut):
    """A crash at any byte of the last write: the recovered set is one that was current after some
    record, and with nothing cut off it is the newest."""
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    held = [{}]
    for kind, id, number in [*operations, ("flush", "", 0)]:
        match kind:
            case "put":
                status = database.tasks[id].status if id in database.tasks else TaskStatus(S.NEW)
                database.put(replace(build_task(id), slot=number, status=status))
            case "status":
                database.put_status(id, TaskStatus(S.RUNNING, number))
            case "drop":
                database.drop(id)
            case "flush":
                database.flush()
                held.append(dict(database.tasks))
    harness.drain()
    assert reopened(harness.writes) == held[-1]
    content = image(harness.writes)
    boundaries = [image(harness.writes[:count]) for count in range(len(harness.writes) + 1)]
    torn = content[: max(1, len(content) - cut)]
    tasks = TaskDatabase(AgentHarness().out, torn).tasks
    if torn in boundaries:
        assert tasks in held
    assert all(task.id == id for id, task in tasks.items())


def test_torn_tail_is_cut_off():
    harness = AgentHarness()
    database = TaskDatabase(harness.out, b"")
    database.put(build_task("t1"))
    database.flush()
    harness.drain()
    torn = image(harness.writes) + frame(b"half a record")[:-3]
    assert list(TaskDatabase(AgentHarness().out, torn).tasks) == ["t1"]
