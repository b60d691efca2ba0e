"""The input events that a swarm node handles, and the side effects that it requests.

    input ──> Node.step(input, now) ──> [effect, …]

A node's code does no I/O. Its components record effects in the node's `Outbox`. After the step a
driver, simulated or live, performs them, and reports their results as inputs. A new kind of input
or effect needs code in both drivers.

Invariants:
    I1. An effect with `after=token` is performed once that write is durable. A crash before that
        drops it.
    I2. Streams are FIFO per (target, channel); a waiting or large message on one channel never
        delays another channel. Datagrams may be lost, duplicated and reordered. The messages of
        `GOSSIP_STREAM` are independent of each other, and so may be reordered too.
    I3. At most `STREAM_QUEUE_LIMIT` messages wait for a peer. One more breaks the stream, which is
        reported as `PeerLost`.
    I4. Timers use `now.mono` only. Setting a timer again replaces its deadline.
    I5. Messages are passed on as encoded frames, so nodes never share mutable objects.
    I6. Timers, writes and engine commands contain the name of the component that requested them,
        and the node passes their results to that component.

Frames are encoded in `wire/codec.py`, and engine commands are defined in `base/engine.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from typing import NamedTuple, Protocol, TypeAlias, TypeVar

from simswarm.swarm.base.engine import (
    ContainerEventPayload,
    EngineCommand,
    EngineOutcome,
    LocalSubnets,
)
from simswarm.swarm.base.time import Duration, Instant, Now
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value

Address: TypeAlias = str
"""The address of a node, which is its name (`m1`). Live runs map it to a socket."""
Token: TypeAlias = int
"""The sequence number of a disk write since the node's last boot; 0 means no write."""

STREAM_QUEUE_LIMIT = 4096
"""Maximum number of messages that wait for one peer on one channel.
Source: swarmkit manager/state/raft/transport/peer.go."""
NO_SPACE = "No space left on device"
"""The end of the error of a write that failed because the disk is full."""


class Channel(IntEnum):
    """The network channels between two nodes. All except those in `DATAGRAMS` are streams."""

    CONSENSUS = 0
    """Raft appends, votes and heartbeats."""
    HEARTBEAT = 1
    """Heartbeats of the dispatcher, and those of Raft in tests of Raft alone."""
    CONTROL = 2
    """Sessions, assignments, status, control API."""
    BULK = 3
    """Snapshots."""
    DATAGRAM = 4
    """Raft messages, in tests that run Raft over an unreliable transport."""
    CALLS = 5
    """Clients' calls that a manager forwards to the leader. An unreachable peer doesn't break this
    stream; calls that have waited for too long are dropped without notice."""
    GOSSIP = 6
    """Datagrams of gossip."""
    GOSSIP_STREAM = 7
    """Exchanges of gossip over TCP. Each message has a connection of its own."""
    RELAY = 8
    """Agents' messages and certificate requests that a manager forwards to the leader."""


DATAGRAMS = (Channel.DATAGRAM, Channel.GOSSIP)
"""The channels that may lose, duplicate and reorder messages."""


class Identity(Value, frozen=True):
    """The identity of a peer, as verified by the driver. Fields are empty until it is verified."""

    name: str
    node_id: str = ""
    role: str = ""
    """`manager` or `worker`."""
    cluster_id: str = ""


class TimerKey(NamedTuple):
    """The key of a timer: its owning component, leadership epoch and name.

    The epoch is 0 for timers that don't depend on leadership.
    """

    owner: str
    epoch: int
    name: str


# ── inputs: world → node ─────────────────────────────────────────────────────────────────────


class Deliver(Value, frozen=True, tag="deliver"):
    """An input: a frame received from a peer."""

    source: Address
    identity: Identity
    frame: bytes


class PeerLost(Value, frozen=True, tag="peer-lost"):
    """An input event: the connection to a peer broke, and its queued messages were lost."""

    target: Address
    channel: Channel


class SendTimedOut(Value, frozen=True, tag="send-timed-out"):
    """An input event: a Raft message timed out on a slow link, but may still be delivered."""

    target: Address
    is_snapshot: bool
    is_persistent: bool
    """True if the link is so slow that even the smallest message would time out."""


class TimerFired(Value, frozen=True, tag="timer"):
    """A timer's deadline has passed."""

    key: TimerKey


class Written(Value, frozen=True, tag="written"):
    """An input event: a disk write has become durable, or has failed with `error`."""

    token: Token
    error: str | None = None
    owner: str = ""
    """The name of the component that requested the write."""


class EngineResult(Value, frozen=True, tag="engine-result"):
    """An input event with the result of a command sent to the container engine."""

    id: int
    outcome: EngineOutcome
    owner: str = ""
    """The name of the component that requested the command."""


class EngineEvent(Value, frozen=True, tag="engine-event"):
    """An engine event, such as a container's exit, that is not the result of a command."""

    occurrence: ContainerEventPayload | LocalSubnets


class Posted(Value, frozen=True, tag="posted"):
    """An input event with the response to an HTTPS request that was sent with `Post`."""

    id: int
    body: bytes = b""
    """The response's body, truncated to `max_response_bytes` bytes."""
    status: int = 0
    """The HTTP status; 0 if no request was sent."""
    error: str = ""
    """The error message if no response was received."""


class Call(Value, frozen=True, tag="call"):
    """An input event: a client's control API request, as an encoded `wire.control` message."""

    id: int
    identity: Identity
    frame: bytes


class CallCancelled(Value, frozen=True, tag="call-cancelled"):
    """An input event: a client closed its connection, so its request needs no response."""

    id: int


class Shutdown(Value, frozen=True, tag="shutdown"):
    """An input event that tells the node to shut down gracefully."""


Input = (
    Deliver
    | PeerLost
    | SendTimedOut
    | TimerFired
    | Written
    | EngineResult
    | EngineEvent
    | Posted
    | Call
    | CallCancelled
    | Shutdown
)


# ── effects: node → world ────────────────────────────────────────────────────────────────────


class Send(Value, frozen=True, tag="send"):
    """Send a frame to a peer."""

    target: Address
    frame: bytes
    channel: Channel
    after: Token = 0


class Reply(Value, frozen=True, tag="reply"):
    """An effect that sends an encoded control API response to a client.

    `last` is False if more responses to the same request will follow.
    """

    call: int
    frame: bytes
    last: bool = True
    after: Token = 0


class SetTimer(Value, frozen=True, tag="set-timer"):
    """An effect that sets a timer to fire when the node's monotonic clock reaches `at`.

    It replaces any earlier deadline of the same timer.
    """

    key: TimerKey
    at: Instant


class CancelTimer(Value, frozen=True, tag="cancel-timer"):
    """Cancel a timer; does nothing if it isn't set."""

    key: TimerKey


class WriteMode(IntEnum):
    """The kind of change that a write makes to its file."""

    APPEND = 0
    REPLACE = 1
    """Replace the file atomically: after a crash it has the old or the new content."""
    REMOVE = 2


class Write(Value, frozen=True, tag="write"):
    """An effect that writes records durably to a file.

    The driver reports completion with a `Written` event that has the same token.
    """

    file: str
    mode: WriteMode
    records: tuple[bytes, ...]
    token: Token
    owner: str = ""
    """The component that waits for `Written`; empty if none does."""


class RunEngine(Value, frozen=True, tag="run-engine"):
    """An effect that sends a command to the container engine.

    The result arrives as an `EngineResult` event with the same id.
    """

    id: int
    command: EngineCommand
    owner: str = ""
    """The component that waits for the result."""


class CancelEngine(Value, frozen=True, tag="cancel-engine"):
    """An effect that cancels a running container engine command.

    No `EngineResult` will follow. Changes that the command has already made are not undone.
    """

    id: int


class Post(Value, frozen=True, tag="post"):
    """An effect that sends an HTTPS request to a server outside the swarm.

    The response arrives as a `Posted` event with the same id.

    The client certificate is that of the last `UseCredentials`.
    """

    id: int
    url: str
    body: bytes
    """The request body. If it is empty, the driver only opens a connection."""
    trust: bytes
    """The root certificates that verify the server, in PEM."""
    timeout: Duration
    """Time limit for the whole request."""
    max_response_bytes: int
    """Maximum number of bytes of the response to read."""


class UseCredentials(Value, frozen=True, tag="use-credentials"):
    """An effect that sets the node's TLS certificate, private key and trusted root CAs.

    The certificate is empty if the node has none yet but knows the roots.
    """

    certificate: bytes
    """The certificate and its intermediates, in PEM."""
    key: bytes
    """The private key in the format of `pki/keys.py`."""
    trust: bytes
    """The root certificates, in PEM."""

    def __repr__(self) -> str:
        return "UseCredentials(…)"  # Keys must not appear in logs.


class Observe(Value, frozen=True, tag="observe"):
    """An effect that adds a record to the trace."""

    record: TraceRecord


class Halt(Value, frozen=True, tag="halt"):
    """An effect that stops the node after a fatal error, as if the node had crashed."""

    reason: str


Effect = (
    Send
    | Reply
    | SetTimer
    | CancelTimer
    | Write
    | RunEngine
    | CancelEngine
    | Post
    | UseCredentials
    | Observe
    | Halt
)


Encode = Callable[[Value], bytes]
"""Encodes a message as a frame."""

T = TypeVar("T")


class Share(Protocol):
    """An interning function, which lets simulated nodes share equal immutable objects.

    This saves memory in a large simulated swarm (`sim/object_pool.py`).
    """

    def __call__(self, value: T) -> T: ...


def share_without_interning(value: T) -> T:
    """Return the value unchanged; the default `Share` function, which interns nothing."""
    return value


class Outbox:
    """Collects the effects that the components of one node request during a step.

    `now` is the time of the step. `encode` is a parameter because this package can't import the
    codec.
    """

    def __init__(self, encode: Encode, now: Now, share: Share = share_without_interning) -> None:
        self.now = now
        self.encode = encode
        self.share = share
        self._effects: list[Effect] = []
        self.files: dict[str, None] = {}
        """The names of all files on this node's disk, as a set in a fixed order."""
        self._token = 0
        self._engine_id = 0
        self._post_id = 0

    def send(self, target: Address, message: Value, channel: Channel, after: Token = 0) -> None:
        """Send a message to a peer, or to this node itself."""
        self._effects.append(Send(target, self.encode(message), channel, after))

    def send_frame(self, target: Address, frame: bytes, channel: Channel, after: Token = 0) -> None:
        """Send an encoded frame, for forwarding or for sending one message to many peers."""
        self._effects.append(Send(target, frame, channel, after))

    def reply(self, call: int, result: Value, *, last: bool = True, after: Token = 0) -> None:
        """Send a response to the client that made the request `call`."""
        self._effects.append(Reply(call, self.encode(result), last, after))

    def reply_frame(self, call: int, frame: bytes, *, last: bool = True) -> None:
        """Relay an already encoded response from another node to the requesting client."""
        self._effects.append(Reply(call, frame, last))

    def set_timer(self, key: TimerKey, delay: Duration) -> None:
        """Set the timer `key` to fire after `delay` nanoseconds on the monotonic clock."""
        self._effects.append(SetTimer(key, self.now.mono + delay))

    def cancel_timer(self, key: TimerKey) -> None:
        """Cancel a timer."""
        self._effects.append(CancelTimer(key))

    def write(
        self, file: str, mode: WriteMode, records: tuple[bytes, ...], owner: str = ""
    ) -> Token:
        """Request a disk write, and return a token that identifies it.

        The token appears in the `Written` event, and can be passed as `after` to delay a message
        until the write is durable.

        `owner` is the component that gets the `Written`.
        """
        self._token += 1
        if mode is WriteMode.REMOVE:
            self.files.pop(file, None)
        elif file not in self.files:
            self.files[file] = None
        self._effects.append(Write(file, mode, records, self._token, owner))
        return self._token

    def run_engine(self, command: EngineCommand, owner: str) -> int:
        """Request a container engine command, and return the command's id.

        The result is delivered to the component named `owner`.
        """
        self._engine_id += 1
        self._effects.append(RunEngine(self._engine_id, command, owner))
        return self._engine_id

    def cancel_engine(self, id: int) -> None:
        """Cancel an engine command."""
        self._effects.append(CancelEngine(id))

    def post(
        self, url: str, body: bytes, trust: bytes, *, timeout: Duration, max_response_bytes: int
    ) -> int:
        """Request an HTTPS call to a server outside the swarm, and return the request's id."""
        self._post_id += 1
        self._effects.append(Post(self._post_id, url, body, trust, timeout, max_response_bytes))
        return self._post_id

    def use_credentials(self, certificate: bytes, key: bytes, trust: bytes) -> None:
        """Set the node's TLS certificate, private key and trusted root certificates."""
        self._effects.append(UseCredentials(certificate, key, trust))

    def observe(self, record: TraceRecord) -> None:
        """Add a record to the trace."""
        self._effects.append(Observe(record))

    def halt(self, reason: str) -> None:
        """Stop this node, because it can't continue correctly."""
        self._effects.append(Halt(reason))

    def drain(self) -> list[Effect]:
        """Remove and return all recorded effects, in order."""
        drained = self._effects
        self._effects = []
        return drained
