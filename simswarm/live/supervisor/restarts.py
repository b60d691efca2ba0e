"""Schedule restarts of dead nodes with exponential backoff."""

from __future__ import annotations

from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant

FIRST_DELAY: Duration = 500 * MILLISECOND
LONGEST_DELAY: Duration = 30 * SECOND
RESET_AFTER: Duration = MINUTE
"""The time without a crash after which the backoff is reset to `FIRST_DELAY`."""


class Restarts:
    """The pending restarts of nodes, with each node's backoff delay."""

    def __init__(self) -> None:
        self._due: dict[str, Instant] = {}
        self._delays: dict[str, tuple[Instant, Duration]] = {}
        """By node: the time of its last planned restart, and the delay before it."""

    def plan(self, name: str, now: Instant) -> Duration:
        """Schedule the restart of a node that has died or failed to start; return the delay."""
        last, delay = self._delays.get(name, (0, 0))
        starts_over = not delay or now - last >= RESET_AFTER
        delay = FIRST_DELAY if starts_over else min(2 * delay, LONGEST_DELAY)
        self._due[name] = now + delay
        self._delays[name] = (now + delay, delay)
        return delay

    def cancel(self, name: str) -> None:
        """Cancel a restart, because the node was started or stopped by a user."""
        self._due.pop(name, None)

    def is_scheduled(self, name: str) -> bool:
        """Return True if a restart of this node is scheduled."""
        return name in self._due

    def take_due(self, now: Instant) -> list[str]:
        """Return the nodes whose restart is due, and remove them from the schedule."""
        due = [name for name, at in self._due.items() if at <= now]
        for name in due:
            del self._due[name]
        return due
