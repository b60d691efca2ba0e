"""Tracks the requests that clients send to simulated or live nodes, and their timeouts.

Invariants:
    I1. The caller is notified exactly once of how its call ended: with a response, or with None if
        the node was down, crashed, or the call timed out. The callback never runs inside `call` or
        inside a node's step.
    I2. A call that has timed out or was cancelled is cancelled at the node, too.

A client is modelled as holding a connection to its node's socket, which breaks when the node dies.
The request types are defined in `wire/control.py`, and retries in `runner/events/client.py`.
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
from simswarm.worlds.sim.kernel import QueuePosition, SimEnvironment

ResponseDecoder = Callable[[bytes], Any]
"""A function that decodes a reply frame."""
CLIENT = Identity("client")
OnReply = Callable[[Result | None], None]
_MESSAGE_TYPES: frozenset[type] = frozenset(get_args(codec.Message))
"""The valid message classes, stored as a set because a lookup is faster than `isinstance`."""


class Machine(Protocol):
    """The interface of a simulated or live machine whose node accepts client calls."""

    name: str
    config: NodeConfig
    paused: bool
    boot_number: int

    @property
    def up(self) -> bool:
        """True if the node is running or paused."""
        ...

    def pause(self) -> None: ...
    def freeze(self) -> None: ...
    def resume(self) -> None: ...
    def call(self, call: Call) -> None: ...
    def cancel_call(self, id: int) -> None: ...


class _PendingCall(Struct, frozen=True):
    # not a `Value`: the garbage collector doesn't see those, and this is part of a cycle
    host: Machine
    frame: bytes
    on_reply: OnReply


def _encode_and_verify(request: Value) -> bytes:
    """Encode a request, and verify that the frame can be decoded again.

    A node responds to an undecodable request with an error. Failed commands are normal under fault
    injection, so a bug in the wire format would go unnoticed unless it aborts the run here.
    """
    frame = codec.encode(request)
    if type(request) in _MESSAGE_TYPES:  # Clients in hunts use their own message format.
        try:
            codec.decode(frame)
        except RemoteProtocolError as error:
            kind = type(request).__name__
            raise AssertionError(f"can't decode the encoded {kind}: {error.message}") from None
    return frame


class Calls:
    """Tracks the client requests that are waiting for a reply from a node."""

    def __init__(self, env: SimEnvironment, read: ResponseDecoder = codec.decode) -> None:
        self._env = env
        self._read = read
        self._open: dict[int, _PendingCall] = {}
        self._deadlines: dict[Duration, deque[tuple[QueuePosition, int]]] = {}
        """The deadlines of calls, grouped by timeout, oldest first.

        Only the first of each group is in the kernel's queue. At 200 calls per second, the
        deadlines of completed calls would otherwise make that queue 40 times as long.
        """
        self._last_id = 0

    def call(self, host: Machine, request: Value, on_reply: OnReply, timeout: Duration) -> int:
        """Send a request to a node, and return an id with which the call can be cancelled."""
        self._last_id += 1
        id = self._last_id
        self._open[id] = _PendingCall(host, _encode_and_verify(request), on_reply)
        self._env.call_in(0, self._deliver_request, id)
        place = self._env.reserve(timeout)
        if timeout not in self._deadlines:
            self._deadlines[timeout] = deque()
            self._env.call_reserved(place, self._on_timeout, timeout)
        self._deadlines[timeout].append((place, id))
        return id

    def list_pending_with_timeout(self, timeout: Duration) -> tuple[int, ...]:
        """Return the ids of the open calls with this timeout, oldest first."""
        return tuple(id for _, id in self._deadlines.get(timeout, ()) if id in self._open)

    def cancel(self, id: int) -> None:
        """Cancel a call without invoking its callback."""
        call = self._open.pop(id, None)
        if call is not None:
            call.host.cancel_call(id)

    def replied(self, reply: Reply) -> None:
        self._env.call_in(0, self._deliver_reply, reply)

    def on_node_lost(self, name: str, delay: Duration = 0) -> None:
        """Fail the pending calls to a node that went down; callers are notified after `delay`."""
        for id, call in self._open.items():
            if call.host.name == name:
                self._env.call_in(delay, self.fail, id)

    def _deliver_request(self, id: int) -> None:
        call = self._open.get(id)
        if call is None:
            return
        if call.host.up:
            call.host.call(Call(id, CLIENT, call.frame))
        else:
            self.fail(id)

    def _deliver_reply(self, reply: Reply) -> None:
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
        """Fail a pending call by invoking its callback with None."""
        call = self._open.pop(id, None)
        if call is not None:
            call.on_reply(None)
