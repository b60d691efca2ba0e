"""Recognizes the elections that a manager causes after its return from an outage."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.consensus import RaftReconnected, RaftRoleChanged


class Delay(NamedTuple):
    """The period in which a connection awaited its next retry, although its outage had ended."""

    begin: Instant
    end: Instant


class Reconnections:
    """Relates the managers' campaigns to the delays of their connections."""

    def __init__(self) -> None:
        self._delays: dict[tuple[str, str], Delay] = {}
        """Source and target → the latest delay of that connection."""
        self._campaigns: dict[str, Instant] = {}
        """Candidate → the time at which it ceased to be a follower."""

    def on_role_change(self, record: RaftRoleChanged) -> None:
        """Track since when a manager has been campaigning."""
        if record.role == "candidate":
            self._campaigns.setdefault(record.node, record.t_ns)
        else:
            self._campaigns.pop(record.node, None)

    def on_reconnected(self, record: RaftReconnected) -> Delay:
        """Store and return the delay of a connection."""
        delay = Delay(record.t_ns - round(record.delay * SECOND), record.t_ns)
        self._delays[record.node, record.subject] = delay
        return delay

    def is_deposed_by_returning_manager(self, record: RaftRoleChanged) -> bool:
        """Return True if a leader steps down for a campaign that its own backoff has caused."""
        if not (candidate := record.subject):
            return False
        delay = self._delays.get((record.node, candidate))
        since = self._campaigns.get(candidate)
        return delay is not None and since is not None and delay.begin <= since <= delay.end
