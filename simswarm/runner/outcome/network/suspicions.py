"""Checks the failure detector from both sides: it accuses no healthy node, and finds a dead one.

The bounds are memberlist's (DefaultLANConfig), and are written out here so that they don't follow a
mistake in the nodes.
"""

from __future__ import annotations

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import DISTURBANCES, CalmTime, all_tables
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.gossip.memberlist import MemberState
from simswarm.swarm.node.networks import NodeNetworks

LONGEST_PROBE: Duration = 8 * SECOND
"""That of a node that doubts its own health most."""
AFTERMATH: Duration = LONGEST_PROBE + 4 * SECOND
"""A probe that a disturbance has spoilt ends within this time."""
LONGEST_SUSPICION: Duration = 24 * SECOND
"""Among up to 10 members. It grows with the number's logarithm."""
CONFIRMED_SUSPICION: Duration = 20 * SECOND
"""Three nodes that probe a dead one confirm each other well within this time."""


class SuspicionsHaveCauses(OutcomeCheck):
    """A node that gossips is accused only during a disturbance, or shortly after one."""

    rule = "suspicions have a cause"
    record_kinds = (*DISTURBANCES, "gossip.member")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = CalmTime(run)
        self._accused: set[tuple[str, int]] = set()
        """Gossip names and incarnations. An accusation is passed on long after its cause."""

    def on_record(self, record: TraceRecord) -> None:
        self._calm.on_record(record)
        if record.kind != "gossip.member":
            return
        subject = record.get("subject")
        own, theirs = self.view.gossip_tables(record.node), self.view.gossip_tables(subject)
        member = own.gossip.members.members.get(theirs.gossip.name) if own and theirs else None
        if own is None or member is None:
            return
        self.checked += 1
        accusation = member.name, member.incarnation
        if member.state is MemberState.ALIVE or accusation in self._accused:
            return
        self._accused.add(accusation)
        # While an old name of the node counts as alive, an accusation leaves no record.
        has_old_name = any(
            known.address == subject and known.name != member.name
            for tables in all_tables(self.run).values()
            for known in tables.gossip.db.nodes.values()
        )
        if self._calm.has_lasted(AFTERMATH + has_old_name * 4 * LONGEST_SUSPICION):
            self.fail(
                f"{record.node} takes {subject} for {member.state.name.lower()}, although it runs "
                f"and nothing has disturbed gossip for {self._calm.lasted // SECOND} s"
            )


class DeathsAreNoticed(OutcomeCheck):
    """While nothing disturbs gossip, a node that is off is declared dead in time."""

    rule = "dead nodes are noticed in time"
    record_kinds = (*DISTURBANCES, "gossip.member", "node.stopping", "node.left", "node.state")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = CalmTime(run)
        self._changed: Instant = 0
        """The time at which a node last came or went."""
        self._arrived: Instant = 0
        self._suspected: dict[tuple[str, str], Instant] = {}
        """By observer and subject: the start of a suspicion."""
        self._alive: dict[tuple[str, str], Instant] = {}
        self._has_said_goodbye: set[str] = set()
        """The nodes that have left an undisturbed group in which all knew each other."""

    def on_record(self, record: TraceRecord) -> None:
        self._calm.on_record(record)
        match record.kind:
            case "gossip.member":
                self._on_member(record.node, record.get("subject"), record.get("to"))
            case "node.stopping":
                views, node = self.view.truth.gossip_members, record.node
                if self._is_settled(4 * LONGEST_SUSPICION) and all(
                    views.get(node, {}).get(other) and views.get(other, {}).get(node)
                    for other in all_tables(self.run)
                ):
                    self._has_said_goodbye.add(node)
                self._changed = self.run.world.now
            case "process.crash" | "node.left":
                self._changed = self.run.world.now
            case "process.restart" | "process.boot" | "node.state" if _may_be_arrival(record):
                self._has_said_goodbye.clear()
                self._changed = self._arrived = self.run.world.now

    def _is_settled(self, time: Duration) -> bool:
        """True if for this time nothing has disturbed gossip and no node has come, other than at
        the start of the swarm. A new member may have missed news of the others."""
        since = self.run.world.now - self._arrived
        return self._calm.has_lasted(time) and since >= min(time, self.clock())

    def _on_member(self, node: str, subject: str, state: str) -> None:
        now, own = self.run.world.now, self.view.gossip_tables(node)
        suspected = self._suspected.pop((node, subject), None)
        if state == "alive":
            self._alive[node, subject] = now
        elif state == "suspect":
            self._suspected[node, subject] = now
        if state == "alive" or own is None or self.view.gossip_tables(subject) is not None:
            return
        self.checked += 1
        if state == "suspect":
            self._check_suspicion(node, own, subject)
        elif suspected is not None:
            self._check_verdict(node, own, subject, now - suspected)

    def _check_suspicion(self, node: str, own: NodeNetworks, subject: str) -> None:
        now, calm = self.run.world.now, self._calm.lasted
        if subject in self._has_said_goodbye and self._calm.has_lasted(
            now - self._changed + AFTERMATH
        ):
            self.fail(f"{node} suspects {subject}, which has shut down in good order")
        # Each member is probed once in a round, and only probes of those that are gone last.
        members = len(own.gossip.db.nodes) + 1  # with an old name of its own
        gone = max(1, members - len(all_tables(self.run)) - 1)
        limit = 2 * (members * SECOND + gone * LONGEST_PROBE) + AFTERMATH
        waited = min(calm, now - self._changed, now - self._alive.get((node, subject), now))
        if waited > limit:
            self.fail(f"{node} suspects {subject} only {waited // SECOND} s after its end")

    def _check_verdict(self, node: str, own: NodeNetworks, subject: str, lasted: Duration) -> None:
        members, running = own.gossip.members.probe_order, len(all_tables(self.run))
        limit = LONGEST_SUSPICION * len(str(len(own.gossip.db.nodes))) + SECOND
        alive = sum(member.state is MemberState.ALIVE for member in members)
        is_only_loss = len(members) == running + 1 and alive == running
        if is_only_loss and 4 <= running <= 7 and self._is_settled(lasted + 2 * limit):
            limit = CONFIRMED_SUSPICION
        waited = min(lasted, self._calm.lasted, self.run.world.now - self._changed)
        if waited > limit:
            self.fail(f"{node} suspects {subject} for {waited // SECOND} s until it calls it dead")


def _may_be_arrival(record: TraceRecord) -> bool:
    """True for a boot, and for a node that the managers have just admitted or found ready again."""
    return record.kind != "node.state" or record.get("to") == "ready"
