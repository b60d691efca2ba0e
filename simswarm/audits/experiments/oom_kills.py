"""Summarizes the out-of-memory (OOM) kills of a run."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from simswarm.swarm.base.trace.containers import ContainerOutOfMemory


class OomKill(NamedTuple):
    """A container that the kernel has killed for lack of memory."""

    service: str
    node: str
    is_at_limit: bool
    """True if the container has exceeded its own limit; False if the node was full."""
    used: int
    """The bytes that the container needs."""
    available: int
    """The container's limit or the node's memory, in bytes."""
    needed: int
    """The bytes that all containers on the full node need, including this one."""


def list_oom_kills(records: Iterable[ContainerOutOfMemory]) -> tuple[OomKill, ...]:
    """Return the first OOM kill of each service among the `memory.kill` records of a run."""
    kills: dict[str, OomKill] = {}
    for record in records:
        if record.service not in kills:
            others = (int(entry.rpartition("=")[2]) for entry in record.neighbours or ())
            kills[record.service] = OomKill(
                service=record.service,
                node=record.node,
                is_at_limit=record.cause == "limit",
                used=record.used,
                available=record.limit,
                needed=record.used + sum(others),
            )
    return tuple(kills.values())
