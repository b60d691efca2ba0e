"""The three laws of liveness, which must hold after any events.

1. A bare quorum that is left alone comes to rest, in a state that shows nothing of its past.
2. A group at rest needs no clock: whatever it accepts takes effect before the next tick.
3. A group at rest keeps its leader for exactly as long as that leader has a quorum.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.raft import ProgressState
from simswarm.swarm.raft import membership as members
from tests.swarm.raft.search import events, exemptions
from tests.swarm.raft.search.bare_quorum import BareQuorum, draw_members
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.history import is_quorum
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.report import describe_change
from tests.swarm.raft.search.violation import Violation, require

TIMEOUTS_TO_ELECT = 100
"""The election timeouts within which a quorum must have a lasting leader, despite split votes."""
TIMEOUTS_TO_REST = 3
"""The election timeouts within which a leader must bring an unchanged group to rest."""
PROBES_PER_RUN = 2


def check_liveness(group: Group, weights: events.Weights) -> None:
    """Heal a bare quorum, and disturb it with random probes whenever it has come to rest."""
    random = group.random
    probes: tuple[Callable[[BareQuorum, Host], None], ...] = (
        _serve,
        _serve,
        _change_membership,
        _transfer,
        _rejoin,
        stay_idle,
        _lose_quorum,
        partial(_play_events, weights=weights),
    )
    events.heal(group)
    quorum = BareQuorum(group)
    quorum.connect(draw_members(group))
    leader = come_to_rest(quorum)
    for _ in range(PROBES_PER_RUN):
        random.choice(probes)(quorum, leader)
        leader = come_to_rest(quorum)


# ── 1. a bare quorum comes to rest ───────────────────────────────────────────────────────────


def come_to_rest(quorum: BareQuorum) -> Host:
    """Tick until the quorum is at rest, and return its leader."""
    group = quorum.group
    group.story.append("tick until the group is at rest")
    group.settle()
    timeout = group.settings.raft.election_ticks
    leadership = None
    deadline = 0
    for now in range(TIMEOUTS_TO_ELECT * timeout):
        leader = quorum.follow_membership()
        if leader is None:
            leadership = None
        else:
            condition = _find_unmet_condition(quorum, leader)
            if condition is None:
                return leader
            current = leader.raft.term, leader.raft.membership, len(quorum.ids)
            if current != leadership:
                leadership = current
                deadline = now + TIMEOUTS_TO_REST * timeout
            require(now <= deadline, f"at rest, {condition}")
        quorum.tick()
    raise Violation("a quorum elects a lasting leader")


def _find_unmet_condition(quorum: BareQuorum, leader: Host) -> str | None:
    """Return a condition for rest that doesn't hold, or None if the group is at rest."""
    raft = leader.raft
    if not raft.is_voter or raft.transferee or raft.membership.auto_leave:
        return "no transfer or change is under way"
    for host in quorum.list_hosts():
        if condition := _find_unmet_member_condition(host, leader):
            return condition
    if raft.reads.waiting or raft.reads.rounds or raft.pending_change > raft.last_index:
        return "the leader has nothing pending"
    if raft.config.max_uncommitted_bytes and raft.unapplied_bytes:
        return "no bytes count as uncommitted"
    return None


def _find_unmet_member_condition(host: Host, leader: Host) -> str | None:
    raft = host.raft
    last = leader.raft.last_index
    progress = leader.raft.progress.get(host.id)
    if raft.term != leader.raft.term or raft.leader != leader.id or progress is None:
        return "all members follow the leader"
    if not host.applied == raft.last_index == raft.log.persisted == progress.match == last:
        return "all members have applied everything"
    if raft.reads.confirmed or not all(map(exemptions.is_read_losable, host.reads.values())):
        return "all reads have ended"
    is_replicating = progress.state is ProgressState.REPLICATE and not progress.paused
    is_idle = is_replicating and progress.next == last + 1 and not progress.inflight
    if host is not leader and not is_idle:
        return "replication is idle"
    if host.id in leader.raft.membership.learners and not progress.caught_up:
        return "learners have caught up"
    return None


def _rejoin(quorum: BareQuorum, leader: Host) -> None:
    quorum.connect(quorum.ids | set(leader.raft.peers))


def _play_events(quorum: BareQuorum, leader: Host, weights: events.Weights) -> None:
    group = quorum.group
    ids = quorum.ids
    for event in events.draw_events(group.random, weights, count=4):
        events.play(group, event)
    events.heal(group)
    quorum.connect(ids)


# ── 2. a group at rest needs no clock ────────────────────────────────────────────────────────


def _begin_requests(group: Group, description: str) -> None:
    group.story.append(description)
    group.reorder_rate = 0  # Reordering is a fault, from which Raft may recover with a heartbeat.


def _serve(quorum: BareQuorum, leader: Host) -> None:
    group = quorum.group
    _begin_requests(group, f"read on every member, and write on {leader}")
    reads = set()
    for host in quorum.list_hosts():
        reads.add(group.read(host))
        if group.random.random() < 0.6:
            group.write(leader)
        group.advance(group.random.randrange(6))
    group.settle()
    applied = {host.applied for host in quorum.list_hosts()}
    require(applied == {leader.raft.last_index}, "a write needs no tick")
    require(reads <= group.history.served_reads, "a read needs no tick")


def _change_membership(quorum: BareQuorum, leader: Host) -> None:
    group = quorum.group
    if not group.settings.raft.dynamic:
        return
    change = events.draw_change(group, leader.raft.membership)
    _begin_requests(group, f"propose on {leader}, if valid: {describe_change(change)}")
    try:
        members.change(leader.raft.membership, change)
    except InvalidSpec:
        return
    index = group.change(leader, change)
    group.settle()
    require(index is not None and leader.applied >= index, "a change needs no tick")


def _transfer(quorum: BareQuorum, leader: Host) -> None:
    group = quorum.group
    target = group.random.choice(quorum.list_hosts())
    _begin_requests(group, f"transfer from {leader} to {target}")
    is_accepted = group.transfer(leader, target.id)
    require(is_accepted == target.raft.is_voter, "exactly the transfers to voters are accepted")
    group.settle()
    require(target.is_leader or not is_accepted, "a transfer needs no tick")


# ── 3. a leader lasts as long as its quorum ──────────────────────────────────────────────────


def stay_idle(quorum: BareQuorum, leader: Host) -> None:
    """Check that ticks alone change nothing in a group at rest."""
    raft = leader.raft
    quorum.group.story.append("stay idle")
    for _ in range(exemptions.count_unstable_ticks(raft.config)):
        quorum.tick()
    if _find_unmet_condition(quorum, leader):
        return
    before = raft.term, raft.last_index
    for _ in range(2 * raft.config.election_ticks):
        quorum.tick()
        is_at_rest = _find_unmet_condition(quorum, leader) is None
        require(is_at_rest and (raft.term, raft.last_index) == before, "a group stays at rest")


def _lose_quorum(quorum: BareQuorum, leader: Host) -> None:
    """Cut off a leader for so long that the step rules require it to step down."""
    raft = leader.raft
    if not raft.config.check_quorum or is_quorum(raft.membership, {leader.id}):
        return
    ids = quorum.ids | set(raft.membership.learners)  # Their responses must not count.
    while is_quorum(raft.membership, ids):
        ids.discard(quorum.group.random.choice(raft.voter_peers))
    quorum.connect(ids)
    quorum.group.story.append("wait for two election timeouts")
    for _ in range(2 * raft.config.election_ticks):
        quorum.tick()
