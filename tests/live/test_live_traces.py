"""Traces of node processes: written, read while they grow, merged into one."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.swarm.base.effects import WriteMode
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.live import RoundTripsMeasured
from simswarm.swarm.base.trace.nodes import NodeLeft, NodeStopping
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.model.objects import Node, Service
from simswarm.swarm.model.specs import ContainerSpec, NodeSpec, ServiceSpec, TaskSpec
from simswarm.swarm.raft import Role
from simswarm.swarm.store import Change, Created, Deleted, Updated
from simswarm.worlds.live.traces import (
    Applied,
    Observed,
    RaftActivityEntry,
    TraceReader,
    TraceWriter,
    Watermark,
)
from simswarm.worlds.live.watch import RaftActivity, RaftBootEvent, RaftStepEvent, RaftWriteEvent
from tests.records import make_record

SERVICE = Service("s1", ServiceSpec("web", TaskSpec(ContainerSpec("a:1"))))
NODE = Node("n1", NodeSpec("m1"))
CHANGES: tuple[Change, ...] = (Created(SERVICE), Updated(NODE, NODE), Deleted(SERVICE))
EVENT, CALL, EXPECT = (make_record(0, "", kind) for kind in ("event", "call", "expect"))


def test_written_records_are_read_back_in_order_and_with_their_types(tmp_path: Path) -> None:
    writer, reader = TraceWriter(tmp_path / "trace"), TraceReader(tmp_path / "trace")
    records = [
        EventFired(id=None, action="crash", targets=("x", "y"), text='ü"\n', undone=True),
        RoundTripsMeasured(target="m2", seconds=(0.5,), lost=1),
    ]
    seen: list[RaftActivity] = [
        RaftBootEvent((b"1", b"\xff")),
        RaftWriteEvent(WriteMode.APPEND, (b"\x00",)),
        RaftStepEvent(7, Role.LEADER, 2),
    ]
    for record in records:
        writer.add(Observed(5, record))
    writer.add(Applied(6, 17, CHANGES))
    for one in seen:
        writer.add(RaftActivityEntry(7, one))
    assert reader.read() == []
    writer.flush()
    assert reader.read() == [
        *[Observed(5, record) for record in records],
        Applied(6, 17, CHANGES),
        *[RaftActivityEntry(7, one) for one in seen],
    ]
    assert reader.read() == []
    reader.close()
    writer.close()


def test_a_half_written_line_waits_for_its_rest(tmp_path: Path) -> None:
    path = tmp_path / "trace"
    reader = TraceReader(path)
    assert reader.read() == []  # not even there yet
    line = b'["observed",1,{"kind":"node.left"}]\n'
    with path.open("ab", buffering=0) as file:
        file.write(line + line[:10])
        assert reader.read() == [Observed(1, NodeLeft())]
        assert reader.read() == []
        file.write(line[10:])
        assert reader.read() == [Observed(1, NodeLeft())]
    reader.close()


@pytest.mark.parametrize(
    "text",
    [b"nonsense", b"{}", b"[]", b'["reached"]', b'["raft",1,"!"]', b'["observed",1,{"kind":"a"}]'],
)
def test_an_invalid_trace_is_refused(tmp_path: Path, text: bytes) -> None:
    path = tmp_path / "trace"
    path.write_bytes(text + b"\n")
    reader = TraceReader(path)
    with pytest.raises(RemoteProtocolError, match="malformed trace line"):
        reader.read()
    reader.close()


class Sink:
    """Collects what a live world passes on."""

    def __init__(self, world: LiveWorld) -> None:
        self.log: list[Any] = []
        world.add_observer(self)
        world.on_applied = lambda manager, changes, index: self.log.append((manager, index))
        world.on_raft = lambda manager, seen: self.log.append((manager, seen))

    def on_record(self, record: TraceRecord) -> None:
        self.log.append((record.t_ns, record.node, record.kind))


@pytest.fixture
def world(tmp_path: Path) -> Iterator[LiveWorld]:
    """A live swarm without nodes."""
    state = StateFolder("empty", tmp_path)
    state.create("none")
    world = LiveWorld(state)
    yield world
    world.close()


def test_records_of_several_nodes_are_merged_by_time(world: LiveWorld) -> None:
    sink, now = Sink(world), world.now
    world.mark_origin()
    world.add_entry("m1", Observed(now + 10, EVENT))
    world.add_entry("m2", Observed(now + 5, CALL))
    world.add_entry("m2", Applied(now + 11, 3, CHANGES))
    world.add_entry("m3", Observed(now + 12, EXPECT))
    world.add_entry("m1", RaftActivityEntry(now + 13, RaftStepEvent(1, Role.FOLLOWER, 1)))
    world.env.run(until=now + 14)
    assert sink.log == [
        (5, "m2", "call"),
        (10, "m1", "event"),
        ("m2", 3),
        (12, "m3", "expect"),
        ("m1", RaftStepEvent(1, Role.FOLLOWER, 1)),
    ]


def test_a_command_ends_at_the_observed_time_and_a_fault_at_the_machines(world: LiveWorld) -> None:
    sink = Sink(world)
    world.mark_origin()
    world.observe("m1", make_record(0, "", "process.crash"))
    world.observe("m1", CALL)
    world.env.run(until=world.now + 60 * SECOND)
    (ended, _, first), (crashed, _, second) = sink.log
    assert (first, second) == ("call", "process.crash")
    assert ended == 0 < crashed


def test_a_record_that_comes_late_does_not_turn_time_back(world: LiveWorld) -> None:
    sink, now = Sink(world), world.now
    world.mark_origin()
    world.add_entry("m1", Observed(now + 20, CALL))
    world.env.run(until=now + 21)
    world.add_entry("m2", Observed(now + 10, EVENT))
    world.env.run(until=now + 22)
    assert sink.log == [(20, "m1", "call"), (21, "m2", "event")]


def test_records_before_the_origin_get_negative_times_when_it_is_known(world: LiveWorld) -> None:
    sink, now = Sink(world), world.now
    world.add_entry("m1", Observed(now + 10, CALL))
    world.env.run(until=now + 30)
    assert sink.log == []
    world.mark_origin()
    assert sink.log == [(-20, "m1", "call")]


def test_ctrl_c_between_two_steps_of_the_event_loop_does_not_hang(
    world: LiveWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    run_handle = asyncio.Handle._run

    def interrupted(handle: asyncio.Handle) -> None:
        monkeypatch.undo()
        signal.raise_signal(signal.SIGINT)  # The loop has just taken a task's first step.
        run_handle(handle)

    monkeypatch.setattr(asyncio.Handle, "_run", interrupted)
    with pytest.raises(KeyboardInterrupt):
        world.run(world.now + 3600 * SECOND)
    assert asyncio.all_tasks(world._loop) == set(), "`close` would wait for this task for ever"


def test_a_line_that_a_crash_cut_short_is_skipped(tmp_path: Path) -> None:
    path = tmp_path / "trace"
    whole, torn = (
        b'["observed",1,{"kind":"node.left"}]\n',
        b'["observed",2,{"kind":"no',
    )
    path.write_bytes(whole + torn)
    reader = TraceReader(path)
    assert reader.read() == [Observed(1, NodeLeft())]
    assert reader.ends_mid_line
    writer = TraceWriter(path)  # the next process of this node
    writer.add(Observed(3, NodeStopping(containers=2)))
    writer.add(Watermark(4))
    writer.close()
    assert reader.read() == [Observed(3, NodeStopping(containers=2)), Watermark(4)]
    assert not reader.ends_mid_line
    reader.close()


def test_a_trace_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    path = tmp_path / "trace"
    writer = TraceWriter(path)
    with open("/dev/full", "wb") as full:
        os.dup2(full.fileno(), writer._descriptor)
    writer.add(Observed(1, NodeLeft()))
    with pytest.raises(OSError, match="No space left on device") as caught:
        writer.flush()
    assert caught.value.filename == str(path)
