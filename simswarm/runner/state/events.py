"""The times of events, the events that did nothing, and the stacks that aren't deployed.

Invariants:
    I1. A time once known never changes: an event that fires again keeps its first one.

Not here: how moments are written (`scenario/grammar/moments.py`), what failed deploys
mean for expectations (`runner/expectations/monitor.py`).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.docker.compose.model import Config
from simswarm.docker.compose.stacks import StackName, declared_secrets_and_configs, scoped
from simswarm.scenario.grammar.moments import (
    NEMESIS,
    AfterEvent,
    At,
    AtEnd,
    Between,
    Finally,
    Moment,
    Throughout,
    Window,
)
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.secrets_configs import KINDS


class Deployment(Value, frozen=True):
    """The stack or single service that a command deploys."""

    words: str
    """Its description in messages, such as `the stack 'shop'`."""
    stack: str
    """Its name; empty where services keep the names that they have in the file."""
    services: tuple[str, ...]
    secrets_and_configs: tuple[str, ...] = ()
    """Names of its secrets and configs."""
    is_stack: bool = True
    """True for a whole stack, False for a single service."""
    is_awaited: bool = False
    """One of several stacks of the scenario itself: the swarm has not converged without it."""

    def has_service(self, name: str) -> bool:
        """True if a service belongs to it, perhaps from an earlier version of the file."""
        is_prefixed = self.stack != "" and name.startswith(scoped(self.stack, ""))
        return is_prefixed or name in self.services

    def replaces(self, other: Deployment) -> bool:
        """True if this deploys the same stack as another command."""
        if self.stack or other.stack:
            return self.stack == other.stack
        return self == other or any(name in other.services for name in self.services)


def stack_deployment(stack: StackName, config: Config) -> Deployment:
    """Describe the deployment of a stack."""
    return Deployment(
        f"the stack '{stack}'" if stack else "the stack",
        stack or "",
        tuple(scoped(stack or None, service.name) for service in config.services),
        tuple(
            declared.name or scoped(stack or None, key)
            for kind in KINDS
            for key, declared in declared_secrets_and_configs(config, kind).items()
        ),
    )


def unprefixed_deployment(name: str, config: Config) -> Deployment:
    """Describe the deployment of a scenario's `stack`, whose services get no name prefix."""
    unnamed = stack_deployment(None, config)
    return replace(unnamed, words=f"the stack '{name}'", is_awaited=True) if name else unnamed


@dataclass(slots=True, eq=False)
class ActionResults:
    """Events and deployments without effect. A later success removes an earlier failure."""

    idle: dict[str, str] = field(default_factory=dict)
    """Events that did nothing, by id, with the reason."""
    refused: dict[str, None] = field(default_factory=dict)
    """The events in `idle` whose commands failed."""
    not_deployed: dict[Deployment, str] = field(default_factory=dict)
    """Deployment → docker's error message."""
    unfinished: dict[str, str] = field(default_factory=dict)
    """Events that take time (`patch`) and haven't come to their end, by id, with the reason."""
    has_events: bool = False
    """True once any event has fired."""
    _effective: dict[str, None] = field(default_factory=dict)
    """Ids of events that had an effect at least once."""
    _succeeded: dict[str, None] = field(default_factory=dict)
    """Ids of events whose command succeeded at least once."""

    def awaited(self) -> list[str]:
        """Name the scenario's own stacks that are not deployed yet, though others may be."""
        return [deployment.words for deployment in self.not_deployed if deployment.is_awaited]

    def record_event(self, event: str | None, idle: str) -> None:
        """Note that an event has acted; or, if `idle` gives a reason, that it did nothing."""
        self.has_events = True
        if event is None:
            return
        if not idle:
            self._effective[event] = None
            self.idle.pop(event, None)
        elif event not in self._effective:
            self.idle[event] = idle

    def record_command(self, event: str | None, refusal: str) -> None:
        """Note how an event's command ended; `refusal`: why it did nothing, else empty."""
        if event is None:
            return
        if not refusal:
            self._succeeded[event] = None
            self.idle.pop(event, None)
            self.refused.pop(event, None)
        elif event not in self._succeeded:
            self.idle[event] = "; ".join(refusal.splitlines())
            self.refused[event] = None

    def record_deployment(self, deployment: Deployment, error: str) -> None:
        """Note how a deploy ended; `error` is empty if it succeeded."""
        for known in [failed for failed in self.not_deployed if deployment.replaces(failed)]:
            del self.not_deployed[known]
        if error:
            self.not_deployed[deployment] = " ".join(error.split())


@dataclass(slots=True, eq=False)
class EventTimes:
    """The times at which each event first fired and was undone, and the end of the run."""

    fired: dict[str, Instant] = field(default_factory=dict)
    undone: dict[str, Instant] = field(default_factory=dict)
    undo_due: dict[str, Instant] = field(default_factory=dict)
    """The times at which events with `for` are to be undone, and the nemesis is to end."""
    began: Instant | None = None
    """The start of the random faults (`nemesis`). In `fired` and `undone`, the nemesis has the
    time at which they end."""
    end: Instant | None = None
    _procedures: dict[str, Instant | None] = field(default_factory=dict)
    """Events that take time (`patch`) → the time at which they were first complete, if they were.
    `after` counts from then."""

    def fire(self, id: str, at: Instant) -> None:
        """Record that an event fires."""
        self.fired.setdefault(id, at)

    def undo(self, id: str, at: Instant) -> None:
        """Record that an event was undone."""
        self.undone.setdefault(id, at)

    def start_procedure(self, id: str) -> None:
        """Record that an event which has just fired takes time."""
        self._procedures.setdefault(id, None)

    def complete_procedure(self, id: str, at: Instant) -> None:
        """Record that such an event is complete."""
        if self._procedures[id] is None:
            self._procedures[id] = at

    def happened(self, id: str) -> Instant | None:
        """Return the time from which `after: ID` counts; None while it is unknown."""
        return self._procedures.get(id, self.fired.get(id))

    def moment(self, moment: Moment | None) -> Instant | None:
        """Resolve a scenario's time, such as 5 s after an event; None while it is unknown.

        An omitted time means t = 0.
        """
        match moment:
            case None:
                return 0
            case At(at):
                return at
            case AfterEvent(id, delay):
                happened = self.happened(id)
                return None if happened is None else happened + delay
            case AtEnd():
                return self.end

    def window(self, window: Window | None) -> tuple[Instant | None, Instant | None]:
        """Return a window's start and end, each None while unknown. No window: the whole run."""
        match window:
            case None:
                return 0, self.end
            case Finally():
                return self.end, self.end
            case Between(start, end):
                return self.moment(start), self.moment(end)
            case Throughout(id):
                begin = self.began if id == NEMESIS else self.fired.get(id)
                return begin, self.undone.get(id, self.end)

    def planned_end(self, window: Window | None) -> Instant | None:
        """Return the end that a window has however long the run lasts; None if it has no such end,
        or its event hasn't fired."""
        match window:
            case Throughout(id):
                return self.undo_due.get(id)
            case Between(_, At() | AfterEvent() as end):
                return self.moment(end)
            case _:
                return None

    def ends_with_run(self, window: Window | None) -> bool:
        """True if a window lasts until the end of the run, as far as is known now."""
        match window:
            case None | Finally() | Between(_, AtEnd()):
                return True
            case Throughout(id):
                return id not in self.undone
            case _:
                return False

    def missing(self, part: Moment | Window | None) -> str | None:
        """Return the id of the event that a time or window still waits for, or None."""
        match part:
            case Throughout("nemesis"):
                return NEMESIS if self.began is None else None
            case AfterEvent(id):
                return id if self.happened(id) is None else None
            case Throughout(id):
                return None if id in self.fired else id
            case Between(start, end):
                return self.missing(start) or self.missing(end)
            case _:
                return None
