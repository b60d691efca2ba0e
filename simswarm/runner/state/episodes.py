"""Divides a run into episodes, each of which begins with an outage or with another change.

The episodes are the columns of the table of sites and outages (`expectations/site_losses.py`).

Invariants:
    I1. An episode lasts until the next one begins, so a failed request belongs to at most one.
    I2. A repair or a random fault begins no episode, and neither does any event during a turn.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.runner.state.turns import TurnProgress
from simswarm.scenario.model import Event, actions
from simswarm.swarm.base.time import Instant


class Episode(NamedTuple):
    """The time from an event until the next one."""

    start: Instant
    event: Event
    nodes: tuple[str, ...]
    """The nodes that the event has targeted."""

    @property
    def is_outage(self) -> bool:
        """True if the event is a fault, or takes the tasks off a node."""
        action = self.event.action
        return action.properties.is_fault or isinstance(action, actions.Drain | actions.Leave)


class Episodes:
    """The episodes of a run so far."""

    def __init__(self) -> None:
        self.begun: list[Episode] = []
        self._turns: TurnProgress | None = None
        """The progress of the event with `each(…)` that has fired last."""

    def add(self, episode: Episode, turns: TurnProgress | None) -> None:
        """Record an event that has changed the swarm; `turns` is its progress, if it has any."""
        event = episode.event
        is_repair = isinstance(event.action, actions.Restart | actions.Resume | actions.Heal)
        is_within_turn = self._turns is not None and self._turns.is_under_way
        if turns is None and (is_repair or event.is_generated or is_within_turn):
            return
        self._turns = turns
        if self.begun and self.begun[-1].start == episode.start:
            earlier = self.begun.pop()
            if earlier.event.verb == event.verb:
                episode = earlier._replace(nodes=(*earlier.nodes, *episode.nodes))
            elif earlier.is_outage:
                episode = earlier
        self.begun.append(episode)
