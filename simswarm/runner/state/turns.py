"""Records how far each `crash: each(…)` has come. `runner/turns/` takes the turns."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.swarm.base.time import Instant


class Loss(NamedTuple):
    """The loss of a service's node, as the limits with one list of `unless_down` see it."""

    service: str
    accepted: tuple[str, ...] = ()
    """The services whose outage would hide the loss from those limits."""


class Turn(NamedTuple):
    """The crash of one node."""

    at: Instant
    node: str


@dataclass(slots=True, eq=False)
class TurnProgress:
    """The turns of an event whose trigger has fired."""

    begun: list[Turn] = field(default_factory=list)
    ended_at: Instant | None = None
    """The time at which the last turn was over."""
    hidden: list[Loss] = field(default_factory=list)
    """The losses that were given up, because an accepted outage has hidden every try."""

    @property
    def is_under_way(self) -> bool:
        """True until the last turn is over."""
        return self.ended_at is None
