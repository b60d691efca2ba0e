"""Describe the events that each layer of the page draws, and run the clock to the next one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, get_args

from simswarm.docker.units import strip_image_digest
from simswarm.play.playground import Playground
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace import committed, consensus, containers, gossip, scenario, traffic
from simswarm.swarm.base.trace.record import TraceRecord

Layer = Literal["tasks", "raft", "gossip", "requests", "trust"]
STEP_LIMIT: Duration = 30 * SECOND
"""The longest step; it is longer than an election timeout."""


class EventReader:
    """A cursor over the events that the layers draw, which starts at the present."""

    def __init__(self, playground: Playground) -> None:
        self._playground = playground
        self._read_until = playground.session.now
        self._next_record = len(playground.session.world.trace)

    def read(self, layer: Layer | None) -> list[str]:
        """Describe a layer's events since the previous call; with None, all except for pings."""
        session = self._playground.session
        trace = session.world.trace
        events: list[str] = []
        if len(trace) > self._next_record:
            for record in trace[self._next_record :]:
                for shown in get_args(Layer) if layer is None else [layer]:
                    events += _describe_record(record, shown)
        histories = self._playground.layers
        if layer in ("raft", None):
            events += histories.raft.describe_events(after=self._read_until)
        if layer in ("trust", None):
            events += histories.trust.describe_events(after=self._read_until)
        if layer == "gossip":
            events += histories.gossip.describe_events(after=self._read_until)
        self._read_until = session.now
        self._next_record = len(trace)
        return list(dict.fromkeys(events))


async def step_to_next_event(playground: Playground, layer: Layer | None) -> None:
    """Pause the clock, and run to the next event of a layer, or until a lesson stops the clock.

    Afterwards, `playground.pause_reason` describes the event. For `layer`, see `EventReader.read`.
    """
    async with playground.replacing:  # The clock of a replaced session would never advance.
        session = playground.session
        playground.pause(reason=None)
        reader = EventReader(playground)
        end = session.now + STEP_LIMIT
        while playground.pause_reason is None:
            await session.advance(session.find_next_instant() - session.now)
            if events := reader.read(layer):
                playground.pause(events[0])
            elif session.now >= end:
                playground.pause(f"no event for {STEP_LIMIT // SECOND} s")


def _name_task(
    record: committed.TaskStateChanged | containers.ContainerChanged, node: str | None
) -> str:
    """Name a task with its image, because the old and the new task of an update share a slot."""
    image = strip_image_digest(record.image)
    return f"{record.service}.{record.slot or node} ({image})"


def _describe_record(record: TraceRecord, layer: Layer) -> Iterator[str]:
    """Yield the description of a trace record if the layer draws it."""
    node = record.node
    match layer, record:
        case _, scenario.EventFired():
            yield record.text
        case "tasks", committed.TaskStateChanged() if record.previous != record.to:
            yield f"task {_name_task(record, record.assigned)} is {record.to}"
        case "tasks", containers.ContainerChanged(action="start" | "die"):
            yield f"container of {_name_task(record, node)} on {node}: {record.action}"
        case "tasks", committed.NodeStateChanged():
            yield f"the managers see {record.subject} as {record.to}"
        case "raft", consensus.RaftRoleChanged():
            yield f"{node} is {record.role} in term {record.term}"
        case "gossip", gossip.MemberStateChanged():
            yield f"{node} sees {record.subject} as {record.to}"
        case "requests", traffic.ResponseReceived():
            outcome = record.error or f"{record.answerer} responds"
            yield f"request at {node}: {outcome}"
