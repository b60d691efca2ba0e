"""Clients' calls to nodes, simulated or live.

Invariants:
    I1. The caller is told exactly once how its call ended: with an answer, or with None if the node
        was down, went down, or the time was up. It is never told within `call` or a node's step.
    I2. A call that has timed out or was cancelled is cancelled at the node, too.

Source: a client keeps a connection to its node's socket, which breaks when the node dies. Not here:
the requests (`wire/control.py`), retries (`runner/client.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, Protocol, get_args

from msgspec import Struct

from simswarm.swarm.base.effects import Call, Identity, Reply
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import Result
from simswarm.worlds.sim.kernel import Place, SimEnvironment

ReadAnswer = Callable[[bytes], Any]
"""Decodes the frame of a reply."""
CLIENT = Identity("client")
OnReply = Callable[[Result | None], None]
_MESSAGE_TYPES: frozenset[type] = frozenset(get_args(codec.Message))
"""A set, because `isinstance` would try every class of the union in turn."""


class Machine(Protocol):
    """A machine with its node, simulated or live."""

    name: str
    config: NodeConfig
    paused: bool
    boot_number: int

    @property
    def up(self) -> bool:
        """True if the node is running or paused."""
        ...

    def pause(self) -> None: ...
    def resume(self) -> None: ...
    def call(self, call: Call) -> None: ...
    def cancel_call(self, id: int) -> None: ...


class _Open(Struct, frozen=True):
    # not a `Value`: the garbage collector doesn't see those, and this is part of a cycle
    host: Machine
    frame: bytes
    on_reply: OnReply


def _checked_frame(request: Value) -> bytes:
    """Encode a request. A node would answer one that it can't decode with an error, and a failed
    command is ordinary among faults: so a broken wire format has to end the run here."""
    frame = codec.encode(request)
    if type(request) in _MESSAGE_TYPES:  # the clients of hunts have their own format
        try:
            codec.decode(frame)
        except RemoteProtocolError as error:
            kind = type(request).__name__
            raise AssertionError(f"no node can decode this {kind}: {error.message}") from None
    return frame


class Calls:
    """The open calls of a world."""

    def __init__(self, env: SimEnvironment, read: ReadAnswer = codec.decode) -> None:
        self._env = env
        self._read = read
        self._open: dict[int, _Open] = {}
        self._deadlines: dict[Duration, deque[tuple[Place, int]]] = {}
        """The calls with each timeout, oldest first. Only the first one is in the kernel's queue,
        which answered calls would make 40 times as long at 200 calls a second."""
        self._last = 0

    def call(self, host: Machine, request: Value, on_reply: OnReply, timeout: Duration) -> int:
        """Send a request to a node; returns the id with which the call can be cancelled."""
        self._last += 1
        id = self._last
        self._open[id] = _Open(host, _checked_frame(request), on_reply)
        self._env.call_in(0, self._begin, id)
        place = self._env.reserve(timeout)
        if timeout not in self._deadlines:
            self._deadlines[timeout] = deque()
            self._env.call_reserved(place, self._on_timeout, timeout)
        self._deadlines[timeout].append((place, id))
        return id

    def open_with(self, timeout: Duration) -> tuple[int, ...]:
        """Return the ids of the open calls with this timeout, oldest first."""
        return tuple(id for _, id in self._deadlines.get(timeout, ()) if id in self._open)

    def cancel(self, id: int) -> None:
        """Cancel a call; its caller won't be told anything."""
        call = self._open.pop(id, None)
        if call is not None:
            call.host.cancel_call(id)

    def replied(self, reply: Reply) -> None:
        self._env.call_in(0, self._answer, reply)

    def node_lost(self, name: str, delay: Duration = 0) -> None:
        """Fail the open calls to a node that went down; their callers are told after `delay`."""
        for id, call in self._open.items():
            if call.host.name == name:
                self._env.call_in(delay, self.fail, id)

    def _begin(self, id: int) -> None:
        call = self._open.get(id)
        if call is None:
            return
        if call.host.up:
            call.host.call(Call(id, CLIENT, call.frame))
        else:
            self.fail(id)

    def _answer(self, reply: Reply) -> None:
        call = self._open.get(reply.call)
        if call is None:
            return
        if reply.last:
            del self._open[reply.call]
        call.on_reply(self._read(reply.frame))

    def _on_timeout(self, timeout: Duration) -> None:
        deadlines = self._deadlines[timeout]
        _, id = deadlines.popleft()
        while deadlines and deadlines[0][1] not in self._open:
            deadlines.popleft()
        if deadlines:
            self._env.call_reserved(deadlines[0][0], self._on_timeout, timeout)
        else:
            del self._deadlines[timeout]
        call = self._open.get(id)
        if call is not None:
            call.host.cancel_call(id)
            self.fail(id)

    def fail(self, id: int) -> None:
        """Tell the caller that an open call has no answer."""
        call = self._open.pop(id, None)
        if call is not None:
            call.on_reply(None)
