"""Describe the events that each layer of the page draws, and run the clock to the next one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, get_args

from simswarm.docker.units import strip_image_digest
from simswarm.play.playground import Playground
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace import TraceRecord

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


def _name_task(record: TraceRecord, node: str) -> str:
    """Name a task with its image, because the old and the new task of an update share a slot."""
    image = strip_image_digest(record.get("image"))
    return f"{record.get('service')}.{record.get('slot') or node} ({image})"


def _describe_record(record: TraceRecord, layer: Layer) -> Iterator[str]:
    """Yield the description of a trace record if the layer draws it."""
    node = record.node
    match layer, record.kind:
        case _, "event":
            yield str(record.get("text"))
        case "tasks", "task.state" if record.get("from") != record.get("to"):
            yield f"task {_name_task(record, record.get('assigned'))} is {record.get('to')}"
        case "tasks", "engine.container" if record.get("action") in ("start", "die"):
            yield f"container of {_name_task(record, node)} on {node}: {record.get('action')}"
        case "tasks", "node.state":
            yield f"the managers see {record.get('subject')} as {record.get('to')}"
        case "raft", "raft.role":
            yield f"{node} is {record.get('role')} in term {record.get('term')}"
        case "gossip", "gossip.member":
            yield f"{node} sees {record.get('subject')} as {record.get('to')}"
        case "requests", "traffic.response":
            outcome = record.get("error") or f"{record.get('answerer')} responds"
            yield f"request at {node}: {outcome}"
