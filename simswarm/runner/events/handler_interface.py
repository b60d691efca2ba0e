"""The values that the handlers of actions (`handlers/`) receive and return.

    Occurrence ──> handler.prepare ──> PreparedAction ──> apply ──> AppliedAction

There are two steps because the trace names an event before its consequences: the executor writes
the `event` record from the `PreparedAction`, and only then lets `apply` change the world. Only
`join`, `push` and `registry` change the world in the first step.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from simswarm.runner.events.client import ClientRequest
from simswarm.runner.state.event_log import Command
from simswarm.runner.state.events import format_occurrence_id
from simswarm.scenario.model import Event

ZERO_ENDS_NO_FAULT = (
    "faults add up, so a fault without any effect doesn't end the active one: "
    "give that event a `for`, or end a network fault with `heal`"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Occurrence:
    """One of the times that an event fires."""

    number: int
    """The index of the event among the scenario's events."""
    count: int
    """The number of times that the event has fired, including this time."""
    event: Event
    respond: Callable[[object], None]
    """Passes the response to a command, call or request to whoever has injected the event."""
    turn: tuple[str, ...] | None = None
    """For an event with `each(…)`, the node whose turn it is; none if the target matches none."""

    @property
    def id(self) -> str | None:
        """The id by which expectations refer to this occurrence; None if the event has no id."""
        return None if self.event.id is None else format_occurrence_id(self.event.id, self.count)


class NoEffect(Enum):
    """The ways in which an action can change nothing at all."""

    FAILED = auto()
    """The action had nothing to act on. This leaves the run undecided."""
    NOTHING_TO_END = auto()
    """The action ends faults, and none was active. Only a caller who injects the event is told."""
    SATISFIED = auto()
    """The action needed no change: it is a `note`, or its fault was active already."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AppliedAction:
    """The result of an action: the changed nodes, its delayed effects, and how to undo it."""

    nodes: tuple[str, ...] = ()
    """The nodes that the action has changed, which the record of its undoing names."""
    skipped_nodes: Sequence[str] = ()
    """The targets that a crash or pause has left alone, because they weren't running."""
    undo: Callable[[], object] | None = None
    """Reverts the action when the event's `for` expires."""
    failures: Sequence[str] = ()
    """The parts of the action that have failed. Each is a warning, and leaves the run undecided."""
    is_active: Callable[[], bool] | None = None
    """Returns True while the fault lasts. A fault that ends at once has had no effect."""
    pending: Callable[[], str] | None = None
    """Explains why a delayed effect hasn't occurred yet; returns an empty string once it has."""
    unobserved: Callable[[], str] | None = None
    """Like `pending`, but it counts only at the end of the run."""
    procedure: Command | None = None
    """The progress of a procedure that the action has started, and that must complete."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PreparedAction:
    """An action that is ready to be applied, and the ways in which it falls short of its event."""

    targets: tuple[str, ...] = ()
    """The nodes or switches that the action's targets have resolved to."""
    text: str = ""
    """The description in the trace; by default the action's key and the targets."""
    service: str | None = None
    """The service of the container that the action targets."""
    remarks: Sequence[str] = ()
    """The ways in which the action does less than it says. They become one warning."""
    missed: str = ""
    """The reason why the action misses one of its targets, which leaves the run undecided."""
    no_effect: NoEffect | None = None
    """Set if the action changes nothing at all."""
    no_effect_reason: str = ""
    """The reason for `no_effect`; by default the remarks."""
    apply: Callable[[], AppliedAction] = AppliedAction
    """Changes the world. By default, it changes nothing."""
    commands: Sequence[ClientRequest] = ()
    """The docker commands to send after `apply`. They must succeed for the event to take effect."""
