"""Reads each manager's Raft timer from a running session, for the bars on the nodes' cards."""

from __future__ import annotations

from dataclasses import dataclass

from simswarm.serve.session import Session
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.node import Node


@dataclass(frozen=True)
class ElectionTimer:
    """A manager's election timer; for a leader, its heartbeat timer."""

    node: str
    role: str
    """The Raft role, as in the trace: `follower`, `precandidate`, `candidate` or `leader`."""
    remaining: float
    """The seconds until the timer expires, unless a message resets it."""
    period: float
    """The full length of the timer in seconds. An election timeout is drawn at random."""


def read_election_timers(session: Session) -> list[ElectionTimer]:
    """Return the timers that are running now, without modifying the simulation.

    Managers that are down, paused or not voters have no running timer.
    """
    timers = []
    for host in session.world.hosts.values():
        manager = host.node.manager if isinstance(host.node, Node) else None
        if manager is None or host.paused:
            continue
        consensus = manager.replica.consensus
        timer = consensus.read_timer(host.clock.mono(session.world.now))
        if timer is not None:
            role = consensus.raw.raft.role.name.lower()
            timers.append(
                ElectionTimer(host.name, role, timer.remaining / SECOND, timer.period / SECOND)
            )
    return timers
