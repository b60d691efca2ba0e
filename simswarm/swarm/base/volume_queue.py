"""A queue that calls volume plugins for one volume at a time, with a timeout and retries.

    put(id) ──> due ──> get_volume_commands(id): command, … ──> on_results ──> done(failed)
                 ^                                                            │
                 └── after 0.2, 0.4, 0.8 … s, at most 10 min ─────────────────┘

The commands for a volume are determined when it is dequeued, so they reflect its latest state.
Adding a volume again resets its number of attempts.

Invariants:
    I1. At most one command is in flight.
    I2. The client must call `done` once after each `on_results`; until then no other volume is
        processed.

Source: swarmkit volumequeue/queue.go, manager/csi/manager.go (CSIRPCTimeout), agent/csi/volumes.go.
If several volumes are due, Swarm takes any of them; here it is the one that has waited longest.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.engine import CallVolumePlugin, EngineOutcome, Failed
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration
from simswarm.swarm.base.trace.nodes import VolumePluginAsked

TIME_LIMIT: Duration = 15 * SECOND
"""The timeout for all commands of one attempt on a volume."""
RETRY_BASE: Duration = 100 * MILLISECOND
RETRY_MAX: Duration = 10 * MINUTE
TIMEOUT_ERROR = "context deadline exceeded"

_LIMIT = "limit"
_RETRY = "retry/"

PluginResult = tuple[CallVolumePlugin, EngineOutcome]


class VolumeClient(Protocol):
    """The user of a `VolumeQueue`, which supplies plugin commands and handles their results."""

    def get_volume_commands(self, id: str) -> Sequence[CallVolumePlugin]:
        """Return the plugin calls that are currently required for a volume."""

    def on_results(self, id: str, results: tuple[PluginResult, ...]) -> None:
        """Handle the results of all plugin calls for a volume.

        The implementation must call `VolumeQueue.done`, either immediately or later.
        """


@dataclass(slots=True, eq=False, repr=False)
class VolumeQueue:
    """A work queue of the volumes for which a manager or agent must call CSI plugins."""

    _out: Outbox
    _owner: str
    """The `owner` of timers and engine commands."""
    _epoch: int
    _client: VolumeClient
    _due: dict[str, int] = field(default_factory=dict)
    """Volumes that are ready to be processed, with their numbers of failed attempts."""
    _retrying: dict[str, int] = field(default_factory=dict)
    """Volumes that wait for a retry, with their numbers of failed attempts."""
    _id: str = ""
    """The volume that is being processed; empty if there is none."""
    _failed_attempts: int = 0
    _remaining_commands: list[CallVolumePlugin] = field(default_factory=list)
    _results: list[PluginResult] = field(default_factory=list)
    _command: int = 0

    def put(self, id: str) -> None:
        """Enqueue a volume that may require plugin calls."""
        self._schedule_volume(id, 0)
        self._process_next_volume()

    def done(self, *, failed: bool) -> None:
        """Finish processing the current volume.

        If `failed` is True, the volume is retried with exponential backoff.
        """
        id = self._id
        self._id = ""
        if id and failed:
            self._schedule_volume(id, self._failed_attempts + 1)
        self._process_next_volume()

    def on_result(self, id: int, outcome: EngineOutcome) -> None:
        """Handle the result of a plugin call, and start the next call."""
        if id == self._command:
            self._command = 0
            self._results.append((self._remaining_commands.pop(0), outcome))
            self._run_next_command()

    def on_timer(self, name: str) -> None:
        """Handle a retry timer, or the timeout of the current attempt."""
        if name == _LIMIT:
            self._out.cancel_engine(self._command)
            self._command = 0
            self._results += [
                (command, Failed(TIMEOUT_ERROR)) for command in self._remaining_commands
            ]
            self._remaining_commands.clear()
            self._run_next_command()
            return
        id = name.removeprefix(_RETRY)
        failed_attempts = self._retrying.pop(id, None)
        if failed_attempts is not None:
            self._due[id] = failed_attempts
            self._process_next_volume()

    def observe(
        self, command: CallVolumePlugin, outcome: EngineOutcome, node_name: str | None
    ) -> str:
        """Record a plugin's result in the trace. Return its error message, or "" on success."""
        error = outcome.error if isinstance(outcome, Failed) else ""
        self._out.observe(
            VolumePluginAsked(
                volume=command.volume,
                plugin=command.plugin,
                action=command.operation,
                subject=node_name,
                message=error,
            )
        )
        return error

    def stop(self) -> None:
        """Cancel the running command and all timers, and empty the queue."""
        for id in self._retrying:
            self._out.cancel_timer(self._build_timer_key(_RETRY + id))
        if self._command:
            self._out.cancel_engine(self._command)
            self._out.cancel_timer(self._build_timer_key(_LIMIT))
        self._id = ""
        self._command = 0
        self._due.clear()
        self._retrying.clear()

    def _schedule_volume(self, id: str, failed_attempts: int) -> None:
        if self._retrying.pop(id, None) is not None:
            self._out.cancel_timer(self._build_timer_key(_RETRY + id))
        self._due.pop(id, None)
        if failed_attempts:
            self._retrying[id] = failed_attempts
            self._out.set_timer(
                self._build_timer_key(_RETRY + id), min(RETRY_BASE << failed_attempts, RETRY_MAX)
            )
        else:
            self._due[id] = failed_attempts

    def _process_next_volume(self) -> None:
        while self._due and not self._id:
            id = next(iter(self._due))
            failed_attempts = self._due.pop(id)
            self._remaining_commands = list(self._client.get_volume_commands(id))
            if self._remaining_commands:
                self._id = id
                self._failed_attempts = failed_attempts
                self._results = []
                self._out.set_timer(self._build_timer_key(_LIMIT), TIME_LIMIT)
                self._run_next_command()

    def _run_next_command(self) -> None:
        if self._remaining_commands:
            self._command = self._out.run_engine(self._remaining_commands[0], self._owner)
        else:
            self._out.cancel_timer(self._build_timer_key(_LIMIT))
            self._client.on_results(self._id, tuple(self._results))

    def _build_timer_key(self, name: str) -> TimerKey:
        return TimerKey(self._owner, self._epoch, name)
