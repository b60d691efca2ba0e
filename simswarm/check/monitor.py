"""Observes a world in every run and passes its events to all invariants.

    World ──on_boot, on_step──> Monitor ──> RaftSafety, DurableBeforeAcknowledged, RaftRules
      └── stores ──taps──> CommittedStream ──> CommittedHistory ──> invariants of tasks, nodes, …

Invariants:
    I1. The monitor never changes anything: a run has the same digest with and without it.
    I2. A checker that raises an exception is marked `stopped`; the others continue.
    I3. The invariants describe one swarm. If a second one is created, all are marked `stopped`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from simswarm.check.invariant import Announce, Invariant, notify, stop
from simswarm.check.raft.durability import PROMISE_TAGS, DurableBeforeAcknowledged
from simswarm.check.raft.rules import FollowedMember, RaftRules
from simswarm.check.raft.safety import FollowedLog, RaftSafety, record_heads
from simswarm.check.swarm import nodes, orchestration, placement, replacement, replicas, updates
from simswarm.check.swarm.addresses import AddressesAreReleased, AddressesAreUnique
from simswarm.check.swarm.balance import TasksAreSpreadEvenly
from simswarm.check.swarm.committed import CommittedStream
from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.check.swarm.deadlines import LeaderStalls
from simswarm.check.swarm.jobs import JobsStayWithinLimits
from simswarm.check.swarm.tasks import OneLiveTaskPerSlot, StatesOnlyMoveForward
from simswarm.check.swarm.trust import FROM_LEADER, MEMBERS_ONLY, SESSION, Trust
from simswarm.check.swarm.volumes import VolumesOnlyWhereNeeded
from simswarm.swarm.base.effects import Deliver, Effect, Input, Send, Write, Written
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.node import Node
from simswarm.swarm.node.swarm_lifecycle import SwarmLifecycle
from simswarm.swarm.raft import RaftID
from simswarm.swarm.raft.messages import AppendEntriesReply
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.raftmember.wal import WriteAheadLog
from simswarm.swarm.store import Change
from simswarm.swarm.wire.codec import tag_of, tags, term_of
from simswarm.swarm.wire.dispatcher import Assignments
from simswarm.worlds.sim.driver import Host

_ASSIGNMENTS, _ACKNOWLEDGEMENT = tags(Assignments, AppendEntriesReply)
_FOR_AGENTS = frozenset((_ASSIGNMENTS, SESSION))


@dataclass(slots=True)
class _Member:
    """A running manager, with its Raft member and the records of its log."""

    name: str
    lifecycle: SwarmLifecycle
    manager: Manager
    raft: Raft
    log: FollowedLog
    followed: FollowedMember
    wal: WriteAheadLog
    leads: bool = False


class Monitor:
    """Observes a world for all invariants."""

    gossip: tuple[Invariant, ...] = ()
    """The invariants of a `GossipMonitor`, if nodes gossip."""

    outcome: tuple[Invariant, ...] = ()
    """The checks by outcome, if the scenario asks for them."""

    _swarm = ""
    """The id of the swarm that `stream` follows."""

    on_new_swarm: Callable[[], None] | None = None
    """Called when `stream` turns to a new swarm, because all managers have left the old one."""

    def __init__(self, clock: Callable[[], Instant], announce: Announce) -> None:
        """`clock`: nanoseconds since the swarm was up; `announce`: called for every violation."""
        self._clock = clock
        self.stream = CommittedStream()
        self.raft = RaftSafety(clock)
        self.durability = DurableBeforeAcknowledged(clock)
        self.rules = RaftRules(self.raft, self.durability)
        self._durable_entries: dict[str, int] = {}
        """Number of entries that were durable when a manager went down."""
        self._members: dict[str, _Member] = {}
        """The running managers, by node name."""
        self._ended_members: dict[str, str] = {}
        """Node that still runs → its stopped manager, whose last writes release their messages."""
        self._leader: _Member | None = None
        """The manager that was elected last, while it is up and leads."""
        self._first: dict[str, RaftID] = {}
        """The first Raft id of each node that was ever a manager."""
        self._managers: dict[str, object] = {}
        """The last known manager object of each node; a node creates one when it is promoted."""
        self.stalls = LeaderStalls(clock)
        history = self._history = CommittedHistory(clock, self.raft.elections, self.stalls)
        self._deadlines = history.deadlines
        given = AddressesAreUnique(history)
        self.loops = nodes.OnlyLeaderRunsControlLoops(history)
        self.runs_once = nodes.ContainersStartOnce(history)
        self.forgetting = nodes.NodesForgetDeletedTasks(history)
        self.disks = nodes.NodesRefuseOnlyDamagedDisks(history)
        self.timed = (
            replacement.ReplacementsDoNotStartEarly(history),
            replacement.RestartsFollowPolicy(history),
            updates.UpdatesRespectParallelism(history),
            updates.UpdatesTolerateFailures(history),
            orchestration.DownNodesMissedHeartbeats(history),
        )
        """Invariants that depend on exact times or on the present leader."""
        self.tasks = self._task_invariants(given)
        self.secrecy = nodes.SecretsOnlyWhereNeeded(history)
        self.trust = Trust(history)
        self.released = AddressesAreReleased(given)
        self._interested: dict[frozenset[type], list[HistoryInvariant]] = {}
        """The invariants that follow changes of these kinds of objects."""
        self.stream.on_each(self.on_applied)
        self._is_stopped = False
        self.stream.on_first(self.on_committed)
        for invariant in self.invariants:
            invariant.announce = announce

    def _task_invariants(self, given: AddressesAreUnique) -> tuple[HistoryInvariant, ...]:
        history = self._history
        return (
            StatesOnlyMoveForward(history),
            OneLiveTaskPerSlot(history),
            JobsStayWithinLimits(history, self.raft.most_wins),
            placement.NodeResources(history),
            placement.ConstraintsHold(history),
            placement.TasksGoToEligibleNodes(history),
            TasksAreSpreadEvenly(history),
            orchestration.TasksKeepNodeAndSpec(history),
            orchestration.VersionsOnlyIncrease(history),
            orchestration.RunningTasksAreNotDeleted(history),
            orchestration.ScaleDownPrefersUnassignedTasks(history),
            replacement.NoReplacementWithoutReason(history),
            updates.UpdateStatesChangeInOrder(history),
            orchestration.HistoryLimitIsRespected(history),
            orchestration.CertificatesAreRenewedInBatches(history),
            replacement.EndedTasksAreRestarted(history),
            given,
            self.runs_once,
            placement.PendingTasksAreScheduled(history),
            orchestration.UnavailableNodesLoseTheirTasks(history),
            *self.timed,
            replicas.EndedTasksAreReaped(history),
            VolumesOnlyWhereNeeded(history),
            replicas.ServicesHaveDesiredTasks(history),
            replicas.DelayedTasksAreStarted(history),
        )

    @property
    def invariants(self) -> tuple[Invariant, ...]:
        """All invariants, in the order of the results."""
        watching = (self.forgetting, self.secrecy, *self.trust.invariants, self.released)
        return (*self._consensus, *self.tasks, *watching, self.disks, *self.gossip, *self.outcome)

    @property
    def inside(self) -> tuple[Invariant, ...]:
        """Invariants that live runs can't check: they need every message, the memory of a manager,
        or exact times."""
        seeing = (self.durability, *self.rules.invariants, self.secrecy, self.loops)
        nodes = (self.runs_once, self.forgetting, *self.trust.invariants, self.released)
        return (*seeing, *nodes, self.disks, *self.timed)

    @property
    def _consensus(self) -> tuple[Invariant, ...]:
        return (*self.raft.invariants, self.durability, *self.rules.invariants, self.loops)

    @property
    def history(self) -> CommittedHistory:
        """The committed objects, by node and by slot."""
        return self._history

    @property
    def committed_lost(self) -> int:
        """Number of committed entries that were lost."""
        return self.raft.committed_lost

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Follow a node that has booted from a disk with these contents."""
        self.trust.booted(host)
        if isinstance(host.node, Node):
            self.disks.booted(is_restart=host.boot_number > 1)
        self._attach(host, effects)

    def _attach(self, host: Host, effects: list[Effect]) -> None:
        """Follow a manager that has just started."""
        node = host.node
        if not isinstance(node, Node):
            return
        manager = self._managers[host.name] = node.manager
        if manager is None or not self._follows(host):
            return
        self.stream.attach(host.name, manager.store)
        if self._is_stopped or self.durability.stopped:
            return
        replica = manager.replica
        raft = replica.consensus.raw.raft
        name, wal = self.member_name(host.name, raft.id), replica.consensus.wal
        try:
            records = replica.consensus.recovered
            heads = record_heads(records)
            log = self.raft.booted(name, records, heads)
            self.durability.booted(name, records, heads)
            followed = self.rules.booted(name, raft, self._durable_entries.get(name, 0))
            member = _Member(name, node.lifecycle, manager, raft, log, followed, wal)
            self._members[host.name] = member
            self._performed(host, member, effects, 0)
            self.raft.stepped(name, raft)
            self.rules.observe(followed)
        except Exception as error:
            self._stop_consensus(error)

    def _follows(self, host: Host) -> bool:
        """Return True if a manager belongs to the Raft group that is followed."""
        credentials = getattr(host.node, "credentials", None)
        swarm = self._swarm if credentials is None else credentials.cluster_id
        if self._swarm not in ("", swarm):
            self._is_stopped = True
            self._members.clear()
            for invariant in self.invariants:
                invariant.stopped = invariant.stopped or f"{host.name} has created a second swarm"
                invariant.muted = True
            if not self.stream.start_over():
                return False
            if self.on_new_swarm is not None:
                self.on_new_swarm()
        self._swarm = swarm
        return self.stream.follows(host.name)

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Check a step of a node, before its effects are performed."""
        tag = 0
        if type(given) is Deliver:
            tag = tag_of(given.frame)
            if tag in _FOR_AGENTS or not given.identity.node_id:
                self._check_delivery(host, given, tag)
        member = self._members.get(host.name)
        if member is None or member.lifecycle.manager is not member.manager:
            self._on_other_step(host, given, effects, tag)
            return
        if member is self._leader and not (member.wal.is_deferring or member.raft.transferee):
            self.leader_works(member.log)
        try:
            if type(given) is Written:
                self._check_written(host, member, given, effects)
                return
            if effects:
                self._performed(host, member, effects, tag)
            self._check_member(host, member)
            if tag == _ACKNOWLEDGEMENT and member.leads and type(given) is Deliver:
                self._check_acknowledgement(member, given)
        except Exception as error:
            self._stop_consensus(error)

    def _on_other_step(self, host: Host, given: Input, effects: list[Effect], tag: int) -> None:
        """Check a step of a worker, or of a manager that starts, stops or isn't followed."""
        node = host.node
        manager = node.lifecycle.manager if isinstance(node, Node) else None
        if manager is None and type(given) is Written:
            self.trust.written(host)
        if manager is not self._managers.get(host.name):
            # a manager that has just started has written and sent nothing before this step
            self._detach(host.name)
            self._attach(host, effects)
        if type(given) is Written and host.name in self._ended_members:
            self.durability.written(self._ended_members[host.name], given)
        if effects and host.name not in self._members:
            self._performed(host, None, effects, tag)

    def _stop_consensus(self, error: Exception) -> None:
        """Stop following all Raft members, because a checker has failed."""
        stop(self._consensus, error)
        self._members.clear()

    def _on_leadership_change(self, member: _Member, host: str) -> None:
        """Record that a manager has won or lost leadership."""
        member.leads = not member.leads
        if member.leads:
            self._leader = member
            self.leader_changed()
            return
        if self._leader is member:
            self._leader = None
        self.loops.stepped_down(host, member.manager.store)

    def leader_changed(self) -> None:
        """Give a newly elected leader time for its work."""
        self.stalls.leader_changed()
        self._deadlines.leader_changed()

    def leader_works(self, log: FollowedLog) -> None:
        """Run the checks that are due; `log` is the log of the working leader."""
        if self.stalls.leader_stepped() >= self._deadlines.next:
            self._deadlines.judge(log)

    def _check_delivery(self, host: Host, delivery: Deliver, tag: int) -> None:
        agent = getattr(host.node, "agent", None)
        if tag == _ASSIGNMENTS and agent is not None:
            for one in (self.secrecy, self.forgetting):
                notify(one, one.assigned, host.name, agent)
        if tag == SESSION or not delivery.identity.node_id:
            self.trust.received(host, delivery)

    def _check_written(
        self, host: Host, member: _Member, written: Written, effects: list[Effect]
    ) -> None:
        self.rules.written(member.name, written)
        if effects:
            self._performed(host, member, effects, 0)
        self._check_member(host, member)
        if member.leads:
            self._check_allocator(member.name, member.manager)

    def _check_member(self, host: Host, member: _Member) -> None:
        log, raft = member.log, member.raft
        if member.leads is not (raft.role is Role.LEADER):
            self._on_leadership_change(member, host.name)
        if member.wal.is_deferring:
            return  # a leader's snapshot is being written to the disk
        if raft.log.committed != log.commit or (member.leads and raft.term != log.led_term):
            self.raft.follow(member.name, raft.log.committed, raft.term, leads=member.leads)
        self.rules.observe(member.followed)

    def _check_acknowledgement(self, leader: _Member, reply: Deliver) -> None:
        source = self._members.get(reply.source)
        if source is not None:
            self.rules.acknowledged(leader.followed, source.name, term_of(reply.frame))

    def _check_allocator(self, name: str, manager: Manager) -> None:
        allocator = manager.loop(Allocator.owner)
        if isinstance(allocator, Allocator) and manager.store.index == self.stream.index:
            allocated = allocator.held
            if allocated is not None and not self.released.stopped:
                self.released.compare(name, allocated)

    def on_record(self, record: TraceRecord) -> None:
        """Follow the few records that say more than the steps."""
        if record.kind == "node.manager":
            if record.get("action") == "start":
                counted = self.stream.follows(record.node)
                self.stream.follow(record.node, record.get("members", ()))
                if self.stream.follows(record.node) is not counted:
                    self._managers.pop(record.node, None)  # examine it again
                    self._detach(record.node)
            else:
                self.stream.forget(record.node)
        elif record.kind == FORCED_NEW_CLUSTER:
            self._force_new_cluster(record.node, record.get("index", 0))
        elif record.kind == "engine.container":
            notify(self.runs_once, self.runs_once.on_container, record)
        elif record.kind == "disk.fault":
            self.disks.on_disk_fault(record)
        elif record.kind == "node.failed":
            self.stream.forget(record.node)
            self.disks.on_refusal(record)
        elif record.kind == "node.stopping":
            self.runs_once.on_stopping(record.node)
        elif record.kind == "process.crash":
            self.runs_once.on_down(record.node)
            if record.get("lose") == "disk":
                self.disks.on_emptied(record.node)
        elif record.kind == "node.left":
            self.disks.on_emptied(record.node)

    def _force_new_cluster(self, host: str, index: int) -> None:
        """Follow `--force-new-cluster`: this manager alone is now the group. The others are ignored
        until they join it."""
        for other in tuple(self._members):
            if other != host:
                self._detach(other)
        member = self._members.get(host)
        name = host if member is None else member.name
        watching = (*self.tasks, self.forgetting, self.secrecy)
        self.trust.certificates.is_forced_cluster = True
        try:
            self.raft.force_new_cluster(name, index)
            self.rules.force_new_cluster(name, index)
            self.stalls.force_new_cluster(index)
            for invariant in watching:
                invariant.muted = True
            self.stream.force_new_cluster(host, index)
        except Exception as error:
            self._stop_consensus(error)
        finally:
            for invariant in watching:
                invariant.muted = self._is_stopped

    def on_crash(self, host: Host) -> None:
        """Forget a node's manager; its next boot reads the durable records again."""
        self._managers.pop(host.name, None)
        self._detach(host.name)
        self._ended_members.pop(host.name, None)

    def _detach(self, host: str) -> None:
        member = self._members.pop(host, None)
        if member is not None:
            if self._leader is member:
                self._leader = None
            self._durable_entries[member.name] = self.durability.durable(member.name)
            self._ended_members[host] = member.name
            self.rules.crashed(member.name)

    def member_name(self, host: str, raft_id: RaftID) -> str:
        """Return a manager's name. A node that was demoted and promoted again is a new Raft
        member."""
        first = self._first.setdefault(host, raft_id)
        return host if raft_id == first else f"{host} (raft {raft_id})"

    def on_applied(self, manager: str, changes: Sequence[Change], index: int) -> None:
        self.trust.removed.on_applied(manager, changes)
        notify(self.raft.machines, self.raft.on_applied, manager, changes, index)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        if self._is_stopped:
            return
        self._history.on_committed(changes, index)
        kinds = frozenset([type(change.object) for change in changes])
        if kinds not in self._interested:
            self._interested[kinds] = [
                invariant
                for invariant in (*self.tasks, self.secrecy)
                if invariant.watched_kinds is None or not kinds.isdisjoint(invariant.watched_kinds)
            ]
        for invariant in self._interested[kinds]:
            notify(invariant, invariant.on_committed, changes, index)

    def _performed(
        self, host: Host, member: _Member | None, effects: list[Effect], cause: int
    ) -> None:
        """Check the messages and writes of a step. `cause`: the tag of the message that the node
        has received in it, or 0."""
        for effect in effects:
            if type(effect) is Send:
                tag = tag_of(effect.frame)
                if tag in PROMISE_TAGS:
                    if member is not None:
                        self.rules.sent(member.name, effect)
                elif tag in MEMBERS_ONLY and cause != FROM_LEADER:
                    self.trust.sent(host, effect)
            elif type(effect) is Write and member and (write := member.wal.plaintext(effect)):
                heads = record_heads(write.records)
                self.rules.wrote(member.name, write, heads)
                self.stalls.wrote(heads)
