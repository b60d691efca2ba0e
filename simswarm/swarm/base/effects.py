"""The inputs that a node reacts to, and the effects that it requests.

    input ──> Node.step(input, now) ──> [effect, …]

A node's code does no I/O. Its components record effects in the node's `Outbox`. After the step a
driver, simulated or live, performs them, and reports their results as inputs. A new kind of input
or effect needs code in both drivers.

Invariants:
    I1. An effect with `after=token` is performed once that write is durable. A crash before that
        drops it.
    I2. Streams are FIFO per (target, channel); a waiting or large message on one channel never
        delays another channel. Datagrams may be lost, duplicated and reordered.
    I3. At most `STREAM_QUEUE_LIMIT` messages wait for a peer. One more breaks the stream, which is
        reported as `PeerLost`.
    I4. Timers use `now.mono` only. Setting a timer again replaces its deadline.
    I5. Messages are passed on as encoded frames, so nodes never share mutable objects.
    I6. Timers, writes and engine commands contain the name of the component that requested them,
        and the node passes their results to that component.

Not here: the frames themselves (`wire/codec.py`), engine commands (`base/engine.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from typing import NamedTuple, Protocol, TypeAlias, TypeVar

from simswarm.swarm.base.engine import EngineCommand, EngineOccurrence, Outcome
from simswarm.swarm.base.time import Duration, Instant, Now
from simswarm.swarm.base.values import Value

Address: TypeAlias = str
"""The address of a node, which is its name (`m1`). Live runs map it to a socket."""
Token: TypeAlias = int
"""The number of a write since the node's last boot. 0 stands for no write."""
Field: TypeAlias = str | int | float | bool | tuple[str | int | float, ...] | None

STREAM_QUEUE_LIMIT = 4096
"""Maximum number of messages that wait for one peer on one channel.
Source: swarmkit manager/state/raft/transport/peer.go."""


class Channel(IntEnum):
    """The channels between two nodes. All but those in `DATAGRAMS` are streams."""

    CONSENSUS = 0
    """Raft appends and votes."""
    HEARTBEAT = 1
    """Heartbeats of Raft and of the dispatcher."""
    CONTROL = 2
    """Sessions, assignments, status, control API."""
    BULK = 3
    """Snapshots."""
    DATAGRAM = 4
    """Raft's messages where it is tested without streams."""
    CALLS = 5
    """Clients' calls that a manager forwards to the leader. An unreachable peer doesn't break this
    stream; calls that have waited for too long are dropped without notice."""
    GOSSIP = 6
    """Datagrams of gossip."""
    GOSSIP_STREAM = 7
    """Exchanges of full state between gossiping nodes."""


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
    """Identifies a timer: its component, epoch of leadership (0 if it needs none), and name."""

    owner: str
    epoch: int
    name: str


# ── inputs: world → node ─────────────────────────────────────────────────────────────────────


class Deliver(Value, frozen=True, tag="deliver"):
    """A frame from a peer."""

    source: Address
    identity: Identity
    frame: bytes


class PeerLost(Value, frozen=True, tag="peer-lost"):
    """The stream to or from a peer broke; its queued messages are lost."""

    target: Address
    channel: Channel


class SendTimedOut(Value, frozen=True, tag="send-timed-out"):
    """A Raft message got no response in time, because the link is slow. It may still arrive."""

    target: Address
    is_snapshot: bool
    is_persistent: bool
    """True if the smallest message would time out, too."""


class TimerFired(Value, frozen=True, tag="timer"):
    """A timer's deadline has passed."""

    key: TimerKey


class Written(Value, frozen=True, tag="written"):
    """A write is durable, or failed."""

    token: Token
    error: str | None = None
    owner: str = ""
    """The `owner` of the `Write`."""


class EngineResult(Value, frozen=True, tag="engine-result"):
    """The outcome of an engine command."""

    id: int
    outcome: Outcome
    owner: str = ""
    """The `owner` of the `RunEngine`."""


class EngineEvent(Value, frozen=True, tag="engine-event"):
    """An event of a container that no command caused."""

    occurrence: EngineOccurrence


class Posted(Value, frozen=True, tag="posted"):
    """The response to a `Post`."""

    id: int
    body: bytes = b""
    """The response's body, truncated to `max_response_bytes` bytes."""
    status: int = 0
    """The HTTP status; 0 if no request was sent."""
    error: str = ""
    """The reason if there is no response."""


class Call(Value, frozen=True, tag="call"):
    """A client's request: an encoded `wire.control` request."""

    id: int
    identity: Identity
    frame: bytes


class CallCancelled(Value, frozen=True, tag="call-cancelled"):
    """The client closed its connection, so it needs no answer."""

    id: int


class Shutdown(Value, frozen=True, tag="shutdown"):
    """The node must shut down cleanly."""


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
    """Answer a call with an encoded `wire.control` result; `last=False` if more results follow."""

    call: int
    frame: bytes
    last: bool = True
    after: Token = 0


class SetTimer(Value, frozen=True, tag="set-timer"):
    """Fire a timer when `now.mono` reaches `at`; replaces an earlier deadline of the same timer."""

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
    """Make records durable in a file; answered by `Written(token)`."""

    file: str
    mode: WriteMode
    records: tuple[bytes, ...]
    token: Token
    owner: str = ""
    """The component that waits for `Written`; empty if none does."""


class RunEngine(Value, frozen=True, tag="run-engine"):
    """Run a command of the container engine; answered by `EngineResult(id)`."""

    id: int
    command: EngineCommand
    owner: str = ""
    """The component that waits for the result."""


class CancelEngine(Value, frozen=True, tag="cancel-engine"):
    """Cancel a command. No `EngineResult` will follow, and its effects so far remain."""

    id: int


class Post(Value, frozen=True, tag="post"):
    """Send an HTTPS request to a server outside the swarm; answered by `Posted(id)`.

    The client certificate is that of the last `UseCredentials`.
    """

    id: int
    url: str
    body: bytes
    """If empty, only open a connection."""
    trust: bytes
    """The root certificates that verify the server, in PEM."""
    timeout: Duration
    """Time limit for the whole request."""
    max_response_bytes: int
    """Maximum number of bytes of the response to read."""


class UseCredentials(Value, frozen=True, tag="use-credentials"):
    """Present this certificate to peers from now on, and verify theirs with these roots.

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
    """A trace record: a dotted kind and its fields in a fixed order."""

    kind: str
    fields: tuple[tuple[str, Field], ...]


class Halt(Value, frozen=True, tag="halt"):
    """This node can't continue; the driver stops it as if it had crashed."""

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
    """Exchanges a value that a node will keep for an equal one that other nodes hold already.

    Only the nodes of a large simulated swarm have anything to share (`sim/object_pool.py`).
    """

    def __call__(self, value: T) -> T: ...


def share_nothing(value: T) -> T:
    """Return the value itself."""
    return value


class Outbox:
    """Collects the effects that the components of one node request during a step.

    `now` is the time of the step. `encode` is a parameter because this package can't import the
    codec.
    """

    def __init__(self, encode: Encode, now: Now, share: Share = share_nothing) -> None:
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
        """Answer a client's call."""
        self._effects.append(Reply(call, self.encode(result), last, after))

    def reply_frame(self, call: int, frame: bytes, *, last: bool = True) -> None:
        """Answer a client's call with an encoded result that another node has sent."""
        self._effects.append(Reply(call, frame, last))

    def set_timer(self, key: TimerKey, delay: Duration) -> None:
        """Fire `key` in `delay` nanoseconds of this node's monotonic clock."""
        self._effects.append(SetTimer(key, self.now.mono + delay))

    def cancel_timer(self, key: TimerKey) -> None:
        """Cancel a timer."""
        self._effects.append(CancelTimer(key))

    def write(
        self, file: str, mode: WriteMode, records: tuple[bytes, ...], owner: str = ""
    ) -> Token:
        """Write records, and return the token for `Written` and `after`.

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
        """Run an engine command, and return the id of its result, which `owner` gets."""
        self._engine_id += 1
        self._effects.append(RunEngine(self._engine_id, command, owner))
        return self._engine_id

    def cancel_engine(self, id: int) -> None:
        """Cancel an engine command."""
        self._effects.append(CancelEngine(id))

    def post(
        self, url: str, body: bytes, trust: bytes, *, timeout: Duration, max_response_bytes: int
    ) -> int:
        """Send a request to a server outside the swarm, and return the id of its response."""
        self._post_id += 1
        self._effects.append(Post(self._post_id, url, body, trust, timeout, max_response_bytes))
        return self._post_id

    def use_credentials(self, certificate: bytes, key: bytes, trust: bytes) -> None:
        """Present this certificate to peers, and verify theirs with these roots."""
        self._effects.append(UseCredentials(certificate, key, trust))

    def observe(self, kind: str, **fields: Field) -> None:
        """Add a record to the trace."""
        self._effects.append(Observe(kind, tuple(fields.items())))

    def halt(self, reason: str) -> None:
        """Stop this node, because it can't continue correctly."""
        self._effects.append(Halt(reason))

    def drain(self) -> list[Effect]:
        """Return all effects since the last call, in order."""
        drained = self._effects
        self._effects = []
        return drained
