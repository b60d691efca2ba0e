"""The control loops (controllers) that run on the leader.

    dispatcher · certificate authority · allocator · scheduler · orchestrators of replicated
    services, jobs and global services · reaper · constraint enforcer · role manager ·
    root rotator · key manager; if the engine has cluster volumes: volume enforcer, volume plugins

A loop queues work when objects change, and writes through `Store.update`. A new leader's loops
first check everything in the store, so they need nothing from their predecessors. Their timers are
`TimerKey(loop.owner, epoch, name)`; the manager drops timers of earlier epochs.

The order of the loops is fixed, so that runs can be repeated. No loop may depend on it, because in
Swarm each loop is a goroutine of its own.

Source: swarmkit manager/manager.go (becomeLeader).
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.manager.ca.rotation import KeyManager, RootRotator
from simswarm.swarm.manager.ca.server import CertificateAuthority
from simswarm.swarm.manager.dispatcher.dispatcher import Dispatcher
from simswarm.swarm.manager.orchestrator.enforcers import ConstraintEnforcer, VolumeEnforcer
from simswarm.swarm.manager.orchestrator.global_services import GlobalOrchestrator
from simswarm.swarm.manager.orchestrator.jobs import JobsOrchestrator
from simswarm.swarm.manager.orchestrator.reaper import TaskReaper
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.manager.raft_membership import RaftMembership, RoleManager
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.manager.volume_plugins import VolumePlugins
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership


class LeaderLoops(NamedTuple):
    """The control loops that run during one term as leader. Tests may omit some."""

    dispatcher: Dispatcher
    authority: CertificateAuthority | None = None
    others: tuple[ControlLoop, ...] = ()

    @property
    def in_order(self) -> tuple[ControlLoop, ...]:
        """All control loops, in the order in which they are notified of store changes."""
        first = (self.dispatcher,) if self.authority is None else (self.dispatcher, self.authority)
        return (*first, *self.others)


def create_leader_loops(
    leadership: Leadership,
    dispatcher: Dispatcher,
    authority: CertificateAuthority,
    membership: RaftMembership,
) -> LeaderLoops:
    """Create the control loops of a manager that has become leader."""
    others = [
        Allocator(leadership),
        Scheduler(leadership),
        ReplicatedOrchestrator(leadership),
        JobsOrchestrator(leadership),
        GlobalOrchestrator(leadership),
        TaskReaper(leadership),
        ConstraintEnforcer(leadership),
        RoleManager(leadership, membership),
        RootRotator(leadership),
        KeyManager(leadership),
    ]
    if leadership.rules.cluster_volumes:
        others += [VolumeEnforcer(leadership), VolumePlugins(leadership)]
    return LeaderLoops(dispatcher, authority, tuple(others))
