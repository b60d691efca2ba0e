"""Nodes keep working when a malicious member sends arbitrary messages.

One node replays real messages with mutated contents: other numbers, other names, and parts of other
messages. Such messages reach deeper code than random bytes would.
"""

from __future__ import annotations

from functools import cache
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Deliver, Identity, Send
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.specs import ContainerSpec, Replicated, ServiceSpec, TaskSpec
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.access import ACCESS, Access
from simswarm.swarm.wire.control import CreateService, ListNodes, NodeList
from tests.swarm.node.swarm import Machine, Swarm
from tests.swarm.wire.values import values

MOMENT = 6 * SECOND


class Overheard(Swarm):
    """A swarm that remembers what was said in it."""

    def __init__(self) -> None:
        self.said: dict[bytes, Any] = {}
        super().__init__(managers=3, workers=1)

    def _send(self, machine: Machine, send: Send) -> None:
        self.said.setdefault(send.frame, codec.decode(send.frame))
        super()._send(machine, send)


def working(swarm: Swarm) -> Swarm:
    """With a service, at the moment at which somebody turns hostile."""
    swarm.run(3 * SECOND)
    task = TaskSpec(ContainerSpec("web:1"))
    swarm.call("m1", CreateService(ServiceSpec("web", task, Replicated(3))))
    swarm.run(MOMENT - swarm.now)
    return swarm


@cache
def overheard() -> dict[str, list[Any]]:
    """Type → the messages of that type that a working swarm has sent."""
    by_kind: dict[str, list[Any]] = {}
    swarm = Overheard()
    for message in working(swarm).said.values():
        by_kind.setdefault(type(message).__name__, []).append(message)
    return by_kind


def kinds(*accesses: Access) -> list[type]:
    return [kind for kind, access in ACCESS.items() if access in accesses]


@st.composite
def twisted(draw: st.DrawFn, message: Any) -> Any:
    """The same message, but for one thing somewhere in it."""
    fields = msgspec.structs.fields(type(message))
    if not fields:
        return message
    field = draw(st.sampled_from(fields))
    now = getattr(message, field.name)
    return msgspec.structs.replace(message, **{field.name: draw(other(now, field.type))})


def other(now: Any, kind: Any) -> st.SearchStrategy[Any]:
    choices = [values(kind)]
    if isinstance(now, msgspec.Struct):
        choices += [twisted(now)] * 3
    elif type(now) is int:
        choices.append(st.integers(max(-(2**63), now - 2), min(2**64 - 1, now + 2)))
    elif isinstance(now, tuple) and now and isinstance(now[0], msgspec.Struct):
        one = st.sampled_from(now).flatmap(twisted)
        choices += [one.map(lambda item: (*now, item)), one.map(lambda item: (item,))]
    elif isinstance(now, bytes) and now:
        choices.append(st.integers(0, len(now) - 1).map(lambda end: now[:end]))
    return st.one_of(choices)


@st.composite
def hostile(draw: st.DrawFn, allowed: list[type]) -> bytes:
    kind = draw(st.sampled_from(allowed))
    known = overheard().get(kind.__name__)
    message = draw(st.sampled_from(known)) if known else draw(values(kind))
    for _ in range(draw(st.integers(0, 3))):
        message = draw(twisted(message))
    return codec.encode(message)


def said_by(swarm: Swarm, source: str, target: str, frames: list[bytes]) -> None:
    node = swarm.node(source)
    own = node.credentials
    assert own is not None
    who = Identity(source, own.node_id, own.role.name.lower(), own.cluster_id)
    for frame in frames:
        swarm.inject(target, Deliver(source, who, frame))
        swarm.run(SECOND // 4)


FAST = settings(
    max_examples=25,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
)
OF_WORKERS, OF_MANAGERS = kinds(Access.ANYONE, Access.MEMBER), kinds(Access.MANAGER)


@pytest.mark.slow
@FAST
@given(st.lists(hostile(OF_WORKERS), min_size=1, max_size=8))
def test_a_hostile_worker_harms_no_manager(frames):
    swarm = working(Swarm(managers=3, workers=1))
    said_by(swarm, "w1", "m1", frames)
    assert isinstance(swarm.call("m1", ListNodes()), NodeList)
    assert not any(machine.halted for machine in swarm.machines.values())


@pytest.mark.slow
@FAST
@given(st.lists(hostile(OF_MANAGERS), min_size=1, max_size=8))
def test_a_hostile_manager_crashes_no_worker(frames):
    swarm = working(Swarm(managers=3, workers=1))
    said_by(swarm, "m2", "w1", frames)
    assert not swarm["w1"].halted
