"""Checks that managers have a leader and one store, know the nodes' states, and answer calls."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.client import RESPONSE_TIMEOUT
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.disturbances import leaving_nodes
from simswarm.runner.outcome.operations.goals import Goal, GoalCheck, State, Verdict, unless
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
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

ELECTIONS = 3
"""The number of election timeouts after which there is a leader, even if votes are split."""
NO_QUORUM = "the managers have no quorum"
_OUT_OF_THE_SWARM = ("node.left", "node.failed", "node.locked", "node.certificate")
_UNLIMITED = ("swarm leave", "swarm init", "service logs", "events")
"""Commands that wait for containers, for other nodes, or for the user."""


class ManagersCatchUp(GoalCheck):
    """There is a leader, and every manager that works has its store."""

    rule = "managers have a leader and catch up"
    record_kinds = ("node.manager", "process.crash", *_OUT_OF_THE_SWARM)

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._index: int | None = None
        """The leader's index at the first look."""
        self._started: set[str] = set()
        """The nodes that have got a membership in the Raft group, and no reason to be out."""

    def on_record(self, record: TraceRecord) -> None:
        if record.get("action", None) == "start":
            self._started.add(record.node)
        elif record.kind != "process.crash" or record.get("lose") == "disk":
            self._started.discard(record.node)

    def obstacle(self) -> str:
        """Find members that are up but can't vote: they are locked, have no valid certificate, or
        were added by a leader that was gone before it told them."""
        if self.is_forced_cluster:
            return ""
        members, truth = self.view.members, self.view.truth
        running = Machines(self.run).running.values()
        valid = [one for one in running if one.has_valid_certificate]
        able = [
            one.node.manager
            for one in valid
            if one.name in members
            and truth.serves(one.name)
            and (one.node.manager is not None or one.name in self._started or truth.leader)
        ]
        absent = self._started.intersection(members) - {one.name for one in running}
        unexcused = sum(map(truth.serves, absent))
        if 2 * (len(able) + unexcused) <= len(members):
            return NO_QUORUM
        if truth.leader or unexcused or None in able:
            return ""
        managers = (one.node.manager for one in valid if one.node.manager is not None)
        rafts = [manager.replica.consensus.raw.raft for manager in managers]
        if any(_can_win(raft, rafts) for raft in rafts):
            return ""
        if all(set(raft.membership.voters) == truth.group.keys() for raft in rafts):
            return ""
        self.excuse(Quirk.CHANGE_OF_MANAGERS_IS_FORGOTTEN)
        return "the managers that are up count on the vote of one that is gone"

    def goals(self, machines: Machines) -> Iterator[Goal]:
        raft, leader = self.run.scenario.cluster.raft, machines.leader
        takes = ELECTIONS * 2 * raft.election_tick * raft.tick
        if leader is None:
            yield Goal((None, self.view.truth.changes_since_up), "there is no leader", takes)
            return
        yield Goal(None, Verdict.REACHED)
        self._index = leader.store.index if self._index is None else self._index
        for name, manager in machines.managers.items():
            if manager is not leader:
                yield Goal(name, self._state_of(name, manager.store, leader.store), takes)

    def _state_of(self, name: str, store: Store, leader: Store) -> State:
        if (self._index or 0) < store.index != leader.index:
            return Verdict.REACHED  # it follows a leader that keeps writing
        for kind in KINDS.values():
            if store.find(kind) != leader.find(kind):
                return (
                    f"{name} at index {store.index} has other objects of the kind "
                    f"{kind.__name__.lower()} than the leader at index {leader.index}"
                )
        return Verdict.REACHED


def _can_win(candidate: Raft, running: Sequence[Raft]) -> bool:
    """True if a majority of the members that a manager knows of may vote for it."""
    end = (candidate.last_index, candidate.log.last_term)
    votes = {raft.id: raft.log.is_up_to_date(*end) for raft in running}
    return candidate.is_voter and tally(votes, candidate.membership) is VoteResult.WON


class NodeStatesBecomeTrue(GoalCheck):
    """A node that works becomes ready and has a session; one that is off or has left goes down."""

    rule = "nodes become ready or down"
    record_kinds = ("agent.session", "event", "process.crash", *_OUT_OF_THE_SWARM)

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._heartbeat: Duration = 0
        """The longest period that the swarm has had."""
        self._members: dict[str, str] = {}
        """Machine → its node id, from its first session until it has a reason to be out."""
        self._told_to_leave: set[str] = set()

    def on_record(self, record: TraceRecord) -> None:
        if record.kind == "event":
            self._told_to_leave.update(leaving_nodes(record, self.view.nodes))
        elif record.kind in _OUT_OF_THE_SWARM or record.get("lose", None) == "disk":
            self._members.pop(record.node, None)
        elif record.get("to", None) == "open":
            node = self.run.world.hosts[record.node].node
            if isinstance(node, Node):
                self._members[record.node] = node.node_id

    def _comebacks(self, machines: Machines) -> Iterator[Goal]:
        """Yield a goal for each member whose machine is up: it must still be in the swarm."""
        for name, id in self._members.items():
            is_up = self.run.world.hosts[name].node is not None and self.view.truth.is_up(name)
            if is_up and id in self.view.committed.nodes and name not in self._told_to_leave:
                missing = f"{name} is up, but takes no part in the swarm and doesn't say why"
                yield Goal((name, id), unless(id in machines.running, missing))

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            if type(change.object) is Cluster:
                period = change.object.spec.dispatcher_heartbeat or HEARTBEAT_PERIOD
                self._heartbeat = max(self._heartbeat, period)

    def goals(self, machines: Machines) -> Iterator[Goal]:
        if machines.leader is None:
            return
        takes = UNKNOWN_GRACE_MULTIPLIER * (self._heartbeat + HEARTBEAT_EPSILON)
        term = self.view.truth.changes_since_up
        yield from self._comebacks(machines)
        yield from (Goal(id, Quirk.REMOVED_MANAGER_IS_NEVER_TOLD) for id in machines.stranded)
        for id, facts in self.view.committed.nodes.items():
            name, state = facts.node.name, facts.node.status.state
            expected = machines.expected_state(facts.node)
            if expected is None:
                continue
            missing = f"{name} is {state.name.lower()} instead of {expected.name.lower()}"
            yield Goal((id, term, expected, state), unless(state == expected, missing), takes)
            if id in machines.working and (agent := machines.working[id].node.agent):
                missing = f"{name} has no session"
                yield Goal((id, term), unless(agent.is_registered, missing), takes)


class CallsAreAnswered(GoalCheck):
    """A node that runs undisturbed answers a client's call before the client gives up."""

    rule = "calls are answered"
    record_kinds = ("call", "process.", "disk.fault", "clock.fault", "node.stopping")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._disturbed: dict[str, Instant] = {}
        """The time of the last record of a fault at each node."""
        self._slowed: set[str] = set()
        """The nodes that have had a fault of a kind that may last."""
        self._open: tuple[int, ...] | None = None
        """The calls that were open at the first look. Commands that retry make ever new ones."""

    def on_record(self, record: TraceRecord) -> None:
        if record.kind == "call":
            self._check(record)
            return
        for name in (record.node, *record.get("targets", ())):
            self._disturbed[name] = self.clock()
            if record.kind in ("process.slow", "process.late", "disk.fault", "clock.fault"):
                self._slowed.add(name)

    def _check(self, call: TraceRecord) -> None:
        target, method = call.get("target", ""), call.get("method", "")
        duration = round(call.get("duration", 0) * 1e9)
        began = self.clock() - duration
        if self._disturbed.get(target, -1) >= began or any(word in method for word in _UNLIMITED):
            return
        self.checked += 1
        is_silent = (call.get("error") or "").endswith("does not answer")
        if is_silent and duration >= RESPONSE_TIMEOUT and target not in self._slowed:
            self.fail(f"{target} was up, but never answered '{method}'")

    def goals(self, machines: Machines) -> Iterator[Goal]:
        present = self.run.world.open_calls(RESPONSE_TIMEOUT)
        self._open = present if self._open is None else self._open
        for id in self._open:
            if id in present:
                yield Goal(id, "a call is still open", RESPONSE_TIMEOUT)
