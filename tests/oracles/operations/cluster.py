"""Checks that managers elect a leader, replicate the store, track node states and serve calls."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.events.client import RESPONSE_TIMEOUT
from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.faults import (
    ClockChanged,
    DiskChanged,
    ProcessCrashed,
    ProcessSlowed,
    TimersDelayed,
)
from simswarm.swarm.base.trace.nodes import (
    CertificateExpired,
    ManagerSwitched,
    NodeFailed,
    NodeLeft,
    NodeLocked,
    NodeStopping,
    SessionChanged,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import CallEnded, EventFired
from simswarm.swarm.model.defaults import (
    HEARTBEAT_EPSILON,
    HEARTBEAT_PERIOD,
    UNKNOWN_GRACE_MULTIPLIER,
)
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.node import Node
from simswarm.swarm.raft import Raft
from simswarm.swarm.raft.quorum import VoteResult, tally
from simswarm.swarm.store import Change, Store
from simswarm.swarm.store.tables import KINDS
from tests.oracles.base import RunContext
from tests.oracles.disturbances import PROCESS_KINDS, find_leaving_nodes
from tests.oracles.operations.goals import Goal, GoalCheck, State, Verdict, evaluate_goal
from tests.oracles.operations.machines import Machines

ELECTIONS = 3
"""The number of election timeouts within which a leader must emerge, allowing for split votes."""
NO_QUORUM = "the managers have no quorum"
_OUT_OF_THE_SWARM = (NodeLeft, NodeFailed, NodeLocked, CertificateExpired)
_MACHINE_FAULTS = (*PROCESS_KINDS, DiskChanged, ClockChanged)
_BLOCKING_COMMANDS = ("swarm leave", "swarm init", "service logs", "events")
"""Commands without a response deadline: they wait for containers, other nodes or the user."""


class ManagersCatchUp(GoalCheck):
    """Checks that a leader is elected and that every operational manager replicates its store."""

    rule = "managers have a leader and catch up"
    record_kinds = (ManagerSwitched, ProcessCrashed, *_OUT_OF_THE_SWARM)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._index: int | None = None
        """The leader's store index when the check first saw a leader while settling."""
        self._started: set[str] = set()
        """The nodes that have started as Raft members and have no known reason to have stopped."""

    def on_record(self, record: TraceRecord) -> None:
        if isinstance(record, ManagerSwitched) and record.action == "start":
            self._started.add(record.node)
        elif not isinstance(record, ProcessCrashed) or record.lose == "disk":
            self._started.discard(record.node)

    def find_obstacle(self) -> str:
        """Return the reason why no leader can be elected although enough members are up, or "".

        A running member cannot vote if it is locked, has no valid certificate, or was added by a
        leader that failed before notifying it.
        """
        if self.is_forced_cluster:
            return ""
        members, truth = self.view.members, self.view.truth
        running = Machines(self.run).running.values()
        valid = [machine for machine in running if machine.has_valid_certificate]
        voters = [
            machine.node.manager
            for machine in valid
            if machine.name in members
            and truth.is_functioning_manager(machine.name)
            and (machine.node.manager is not None or machine.name in self._started or truth.leader)
        ]
        # A member that stays out without a known reason counts for the quorum, so that the run
        # fails instead of being undecided.
        absent = self._started.intersection(members) - {machine.name for machine in running}
        unexplained = sum(map(truth.is_functioning_manager, absent))
        if 2 * (len(voters) + unexplained) <= len(members):
            return NO_QUORUM
        if truth.leader or unexplained or None in voters:
            return ""
        managers = (machine.node.manager for machine in valid if machine.node.manager is not None)
        rafts = [manager.replica.consensus.raw.raft for manager in managers]
        if any(_can_win_election(raft, rafts) for raft in rafts):
            return ""
        if all(set(raft.membership.voters) == truth.group.keys() for raft in rafts):
            return ""
        self.exempt(Quirk.CHANGE_OF_MANAGERS_IS_FORGOTTEN)
        return "the running managers need the vote of a manager that was removed"

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        raft, leader = self.run.scenario.cluster.raft, machines.leader
        time_needed = ELECTIONS * 2 * raft.election_tick * raft.tick
        if leader is None:
            yield Goal(
                (None, self.view.truth.leader_change_count), "there is no leader", time_needed
            )
            return
        yield Goal(None, Verdict.REACHED)
        self._index = leader.store.index if self._index is None else self._index
        for name, manager in machines.managers.items():
            if manager is not leader:
                yield Goal(
                    name, self._evaluate_replication(name, manager.store, leader.store), time_needed
                )

    def _evaluate_replication(self, name: str, store: Store, leader: Store) -> State:
        if (self._index or 0) < store.index != leader.index:
            return Verdict.REACHED  # it trails a leader that is still writing
        for kind in KINDS.values():
            if store.find(kind) != leader.find(kind):
                return (
                    f"{name} at index {store.index} has different objects of type "
                    f"{kind.__name__.lower()} than the leader at index {leader.index}"
                )
        return Verdict.REACHED


def _can_win_election(candidate: Raft, running: Sequence[Raft]) -> bool:
    """Return True if a majority of the members in a candidate's configuration could vote for it."""
    end = (candidate.last_index, candidate.log.last_term)
    votes = {raft.id: raft.log.is_up_to_date(*end) for raft in running}
    return candidate.is_voter and tally(votes, candidate.membership) is VoteResult.WON


class NodeStatesConverge(GoalCheck):
    """Checks that operational nodes become ready, and that stopped or departed nodes go down."""

    rule = "nodes become ready or down"
    record_kinds = (SessionChanged, EventFired, ProcessCrashed, *_OUT_OF_THE_SWARM)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._heartbeat: Duration = 0
        """The longest heartbeat period that the swarm has been configured with."""
        self._members: dict[str, str] = {}
        """Machine name → node id, from its first session until it has a reason to drop out."""
        self._told_to_leave: set[str] = set()

    def on_record(self, record: TraceRecord) -> None:
        match record:
            case EventFired():
                self._told_to_leave.update(find_leaving_nodes(record, self.view.nodes))
            case SessionChanged(to="open"):
                node = self.run.world.hosts[record.node].node
                if isinstance(node, Node):
                    self._members[record.node] = node.node_id
            case ProcessCrashed(lose="disk"):
                self._members.pop(record.node, None)
            case _ if isinstance(record, _OUT_OF_THE_SWARM):
                self._members.pop(record.node, None)

    def _build_rejoin_goals(self, machines: Machines) -> Iterator[Goal]:
        """Yield goals that require each running member to be participating in the swarm."""
        for name, id in self._members.items():
            is_up = self.run.world.hosts[name].node is not None and self.view.truth.is_up(name)
            if is_up and id in self.view.committed.nodes and name not in self._told_to_leave:
                missing = (
                    f"{name} is up, but isn't participating in the swarm and reports no reason"
                )
                yield Goal((name, id), evaluate_goal(id in machines.running, missing))

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            if type(change.object) is Cluster:
                period = change.object.spec.dispatcher_heartbeat or HEARTBEAT_PERIOD
                self._heartbeat = max(self._heartbeat, period)

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        if machines.leader is None:
            return
        time_needed = UNKNOWN_GRACE_MULTIPLIER * (self._heartbeat + HEARTBEAT_EPSILON)
        term = self.view.truth.leader_change_count
        yield from self._build_rejoin_goals(machines)
        yield from (Goal(id, Quirk.REMOVED_MANAGER_IS_NEVER_TOLD) for id in machines.stranded)
        for id, facts in self.view.committed.nodes.items():
            name, state = facts.node.name, facts.node.status.state
            expected = machines.expected_state(facts.node)
            if expected is None:
                continue
            missing = f"{name} is {state.name.lower()} instead of {expected.name.lower()}"
            yield Goal(
                (id, term, expected, state), evaluate_goal(state == expected, missing), time_needed
            )
            if id in machines.working and (agent := machines.working[id].node.agent):
                missing = f"{name} has no session with the dispatcher"
                yield Goal((id, term), evaluate_goal(agent.is_registered, missing), time_needed)


class CallsGetResponses(GoalCheck):
    """Checks that a fault-free node responds to each client call before the client times out."""

    rule = "calls are answered"
    record_kinds = (CallEnded, *_MACHINE_FAULTS, NodeStopping)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._disturbed: dict[str, Instant] = {}
        """The time of the last record of a fault at each node."""
        self._slowed: set[str] = set()
        """The nodes that have had a potentially long-lasting fault, such as a slow disk."""
        self._pending_calls: tuple[int, ...] | None = None
        """The calls that were pending when settling began. Later calls are ignored, because
        commands that retry create new calls indefinitely.
        """

    def on_record(self, record: TraceRecord) -> None:
        if isinstance(record, CallEnded):
            self._check_call(record)
            return
        targets = record.targets if isinstance(record, _MACHINE_FAULTS) else ()
        for name in (record.node, *targets):
            self._disturbed[name] = self.clock()
            if isinstance(record, ProcessSlowed | TimersDelayed | DiskChanged | ClockChanged):
                self._slowed.add(name)

    def _check_call(self, call: CallEnded) -> None:
        target, method = call.target, call.method
        duration = round(call.duration * 1e9)
        began = self.clock() - duration
        if self._disturbed.get(target, -1) >= began or any(
            word in method for word in _BLOCKING_COMMANDS
        ):
            return
        self.checked += 1
        is_silent = (call.error or "").endswith("does not answer")
        if is_silent and duration >= RESPONSE_TIMEOUT and target not in self._slowed:
            self.fail(f"{target} was up, but never responded to '{method}'")

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        present = self.run.world.list_pending_calls(RESPONSE_TIMEOUT)
        self._pending_calls = present if self._pending_calls is None else self._pending_calls
        for id in self._pending_calls:
            if id in present:
                yield Goal(id, "a client call is still waiting for a response", RESPONSE_TIMEOUT)
