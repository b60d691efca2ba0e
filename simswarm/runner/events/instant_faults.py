"""Detects faults that another event ends at the instant at which they began.

No time passes during such a fault, so it can't have had an effect. The crash of a node is not
tracked, because the node loses its state even if it restarts at once.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.runner.state.event_log import Firing
from simswarm.scenario.model import Event
from simswarm.swarm.base.time import MICROSECOND, Duration, Instant

INSTANT: Duration = 100 * MICROSECOND
"""The longest time that counts as one instant. Injected events are nanoseconds apart."""


class InstantFaults:
    """The faults that began at the current instant, and are still active."""

    def __init__(self) -> None:
        self._faults: list[tuple[Firing, Callable[[], bool]]] = []

    def watch(self, firing: Firing, is_active: Callable[[], bool]) -> None:
        """Track a fault that has just been injected."""
        if is_active():
            self._faults.append((firing, is_active))

    def check_after(self, event: Event, now: Instant) -> None:
        """Mark the faults that began at `now`, and that `event` has just ended."""
        name = f"event '{event.id}'" if event.id else f"a {event.verb} event"
        reason = f"{name} ended the fault at the same instant, so it had no time to act"
        remaining = []
        for firing, is_active in self._faults:
            if firing.fault_began is None or now - firing.fault_began > INSTANT:
                continue
            if is_active():
                remaining.append((firing, is_active))
            else:
                firing.unobserved = lambda: reason
        self._faults = remaining
