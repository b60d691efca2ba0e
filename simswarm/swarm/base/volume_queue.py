"""Calls volume plugins for one volume at a time, with a time limit and retries.

    put(id) ──> due ──> volume_commands(id): command, … ──> on_answers ──> done(failed)
                 ^                                                            │
                 └── after 0.2, 0.4, 0.8 … s, at most 10 min ─────────────────┘

The commands for a volume are determined when its turn comes, so they reflect its latest state.
Adding a volume again resets its number of attempts.

Invariants:
    I1. At most one command is under way.
    I2. The client must call `done` once after each `on_answers`; until then no other volume's turn
        comes.

Source: swarmkit volumequeue/queue.go, manager/csi/manager.go (CSIRPCTimeout), agent/csi/volumes.go.
If several volumes are due, Swarm takes any of them; here it is the one that has waited longest.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.engine import CallVolumePlugin, Failed, Outcome
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration

TIME_LIMIT: Duration = 15 * SECOND
"""Time limit for all commands of one volume's turn together."""
RETRY_BASE: Duration = 100 * MILLISECOND
RETRY_MAX: Duration = 10 * MINUTE
TOO_LATE = "context deadline exceeded"

_LIMIT = "limit"
_RETRY = "retry/"

Answer = tuple[CallVolumePlugin, Outcome]


class VolumeClient(Protocol):
    """The manager's or agent's component that knows the volumes."""

    def volume_commands(self, id: str) -> Sequence[CallVolumePlugin]:
        """Return the commands that a volume needs now."""

    def on_answers(self, id: str, answers: tuple[Answer, ...]) -> None:
        """Called with the results of all commands. Call `VolumeQueue.done` then, or later."""


@dataclass(slots=True, eq=False, repr=False)
class VolumeQueue:
    """The volumes for which a manager or agent must call plugins."""

    _out: Outbox
    _owner: str
    """The `owner` of timers and engine commands."""
    _epoch: int
    _client: VolumeClient
    _due: dict[str, int] = field(default_factory=dict)
    """Volumes that wait for their turn, with their numbers of failed attempts."""
    _retrying: dict[str, int] = field(default_factory=dict)
    """Volumes that wait for a retry, with their numbers of failed attempts."""
    _id: str = ""
    """The volume whose turn it is; empty if there is none."""
    _tried: int = 0
    _left: list[CallVolumePlugin] = field(default_factory=list)
    _answers: list[Answer] = field(default_factory=list)
    _command: int = 0

    def put(self, id: str) -> None:
        """Add a volume that may need commands."""
        self._schedule(id, 0)
        self._next()

    def done(self, *, failed: bool) -> None:
        """End a volume's turn; with `failed`, it is retried later."""
        id, self._id = self._id, ""
        if id and failed:
            self._schedule(id, self._tried + 1)
        self._next()

    def on_result(self, id: int, outcome: Outcome) -> None:
        """Handle a plugin's answer."""
        if id == self._command:
            self._command = 0
            self._answers.append((self._left.pop(0), outcome))
            self._run_next()

    def on_timer(self, name: str) -> None:
        """Handle the time for a retry, or the time limit of the current turn."""
        if name == _LIMIT:
            self._out.cancel_engine(self._command)
            self._command = 0
            self._answers += [(command, Failed(TOO_LATE)) for command in self._left]
            self._left.clear()
            self._run_next()
            return
        id = name.removeprefix(_RETRY)
        tried = self._retrying.pop(id, None)
        if tried is not None:
            self._due[id] = tried
            self._next()

    def observe(self, command: CallVolumePlugin, outcome: Outcome, subject: str | None) -> str:
        """Record a plugin's answer in the trace. Returns the error, if there is one."""
        error = outcome.error if isinstance(outcome, Failed) else ""
        self._out.observe(
            "volume.plugin",
            volume=command.volume,
            plugin=command.plugin,
            action=command.operation,
            subject=subject,
            message=error,
        )
        return error

    def stop(self) -> None:
        """Cancel everything."""
        for id in self._retrying:
            self._out.cancel_timer(self._key(_RETRY + id))
        if self._command:
            self._out.cancel_engine(self._command)
            self._out.cancel_timer(self._key(_LIMIT))
        self._id, self._command = "", 0
        self._due.clear()
        self._retrying.clear()

    def _schedule(self, id: str, tried: int) -> None:
        if self._retrying.pop(id, None) is not None:
            self._out.cancel_timer(self._key(_RETRY + id))
        self._due.pop(id, None)
        if tried:
            self._retrying[id] = tried
            self._out.set_timer(self._key(_RETRY + id), min(RETRY_BASE << tried, RETRY_MAX))
        else:
            self._due[id] = tried

    def _next(self) -> None:
        while self._due and not self._id:
            id = next(iter(self._due))
            tried = self._due.pop(id)
            self._left = list(self._client.volume_commands(id))
            if self._left:
                self._id, self._tried = id, tried
                self._answers = []
                self._out.set_timer(self._key(_LIMIT), TIME_LIMIT)
                self._run_next()

    def _run_next(self) -> None:
        if self._left:
            self._command = self._out.run_engine(self._left[0], self._owner)
        else:
            self._out.cancel_timer(self._key(_LIMIT))
            self._client.on_answers(self._id, tuple(self._answers))

    def _key(self, name: str) -> TimerKey:
        return TimerKey(self._owner, self._epoch, name)
