"""The `traffic` of a live run."""

from __future__ import annotations

from simswarm.runner.traffic import TrafficRunner
from simswarm.swarm.base.errors import Unsupported


class LiveTraffic(TrafficRunner):
    """Refuses: the supervisor can't reach the hosts' LAN."""

    def __init__(self, *arguments: object) -> None:
        raise Unsupported("'traffic' can't be sent into hosts yet")
