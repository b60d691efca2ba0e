"""The random events of a run: ticks, requests and faults.

An event chooses its members when it occurs, with a seed of its own. Every sequence of events is
therefore valid, and a failure shrinks by the removal of events.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random
from typing import TypeAlias

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import (
    ChangeKind,
    ConfChange,
    MemberChange,
    Membership,
    RaftMessage,
    Transition,
    messages,
)
from simswarm.swarm.raft.membership import LEAVE, member_ids
from tests.swarm.raft.search.group import MAX_DELIVERIES, Group
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.network import RECENT_PACKETS, Filter
from tests.swarm.raft.search.report import describe_change, describe_filter, describe_members

Action: TypeAlias = Callable[[Group], None]
Weights: TypeAlias = Mapping[Action, float]

MAX_MEMBERS = 5
CHANGE_KINDS = (*[ChangeKind.ADD_VOTER] * 2, *[ChangeKind.ADD_LEARNER] * 2, ChangeKind.REMOVE)
TRANSITIONS = (*[Transition.AUTO] * 3, Transition.JOINT, Transition.JOINT_EXPLICIT)
BLOCKED_KINDS: tuple[tuple[type[RaftMessage], ...], ...] = (
    (messages.AppendEntries,),
    (messages.AppendEntriesReply,),
    (messages.InstallSnapshot,),
    (messages.TimeoutNow,),
    (messages.AppendEntries, messages.InstallSnapshot),
    (messages.LeaderHeartbeat, messages.LeaderHeartbeatReply),
    (messages.RequestVote, messages.PreVote),
    (messages.RequestVoteReply, messages.PreVoteReply),
    (messages.ReadProbeReply, messages.ReadReply),
    (messages.ReadProbe, messages.ReadRequest),
)


class Event(Value, frozen=True):
    """An action, and the seed of its random choices."""

    action: Action
    seed: int


def draw_weights(random: Random) -> Weights:
    """Draw the frequency of each action in one run. Some bugs need an action to be absent."""
    return {action: weight * random.choice((0.05, 1, 1, 3)) for action, weight in WEIGHTS.items()}


def draw_events(random: Random, weights: Weights, count: int) -> tuple[Event, ...]:
    actions = random.choices(list(weights), list(weights.values()), k=count)
    return tuple(Event(action, random.getrandbits(30)) for action in actions)


def start(group: Group) -> None:
    """Start the members and their first election, which usually ends before the first event."""
    group.start()
    time_out(group)
    if group.random.random() < 0.25:
        group.advance(3)
    else:
        group.settle()


def play(group: Group, event: Event) -> None:
    """Apply an event, and let the group react: to the end, in part, or not at all."""
    random = group.random = Random(event.seed)
    action = event.action
    if action in LEADER_ACTIONS and not _pick_host(group, leader_share=1).is_leader:
        action = deliver if group.queue else time_out
    action(group)
    if random.random() >= group.settings.interrupt_rate:
        group.settle()
    elif random.random() < 0.5:
        group.advance(int(random.random() ** 2 * 4 * len(group.hosts)))
    else:
        _advance_by_transitions(group, random.choice((1, 1, 2)))
    if group.queue:
        group.story[-1] += f" (leaves {len(group.queue)} in flight)"


def _advance_by_transitions(group: Group, count: int) -> None:
    """Stop just when a member gets another role or configuration, where many bugs occur."""
    goal = group.history.transitions + count
    for _ in range(MAX_DELIVERIES):
        if not group.queue or group.history.transitions >= goal:
            return
        group.advance(1)


def _pick_host(group: Group, leader_share: float = 0) -> Host:
    """Pick a leader with the given probability, and otherwise mostly a current member."""
    hosts = list(group.hosts.values())
    if group.random.random() < leader_share:
        hosts = [host for host in hosts if host.is_leader] or hosts
    elif group.random.random() < 0.8:
        hosts = [group.hosts[id] for id in member_ids(group.history.membership)]
    return group.random.choice(hosts)


# ── time ─────────────────────────────────────────────────────────────────────────────────────


def deliver(group: Group) -> None:
    """Add nothing, so that the work in flight continues."""
    group.story.append("deliver")


def tick(group: Group) -> None:
    group.story.append("tick")
    _tick_all(group)


def wait(group: Group) -> None:
    group.story.append("wait for an election timeout")
    for _ in range(group.settings.raft.election_ticks):
        group.settle()
        _tick_all(group)


def time_out(group: Group) -> None:
    """Make a member campaign, usually when the others are ready to vote."""
    config = group.settings.raft
    if config.lease_reads:  # A member that may have granted a lease can't forget its leader.
        group.story.append(f"tick {config.election_ticks} times without deliveries")
        for _ in range(config.election_ticks):
            _tick_all(group)
    elif group.random.random() < 0.7:
        group.story.append("forget the leader")
        for host in group.hosts.values():
            host.node.forget_leader()
            group.process(host)
    host = _pick_host(group)
    if host.is_leader and group.random.random() < 0.5:
        group.story.append(f"step down on {host}")
        group.step_down(host)
    group.story.append(f"campaign on {host}")
    group.campaign(host)


def _tick_all(group: Group) -> None:
    for host in group.hosts.values():
        group.tick(host)


# ── requests ─────────────────────────────────────────────────────────────────────────────────


def write(group: Group) -> None:
    host = _pick_host(group, leader_share=1)
    count = group.random.choice((1, 1, 2, 4))
    group.story.append(f"write {count} on {host}")
    for _ in range(count):
        group.write(host)


def read(group: Group) -> None:
    host = _pick_host(group, leader_share=0.5)
    group.story.append(f"read on {host}")
    group.read(host)


def change_membership(group: Group) -> None:
    host = _pick_host(group, leader_share=1)
    change = draw_change(group, host.raft.membership)
    group.story.append(f"propose on {host}: {describe_change(change)}")
    group.change(host, change)


def draw_change(group: Group, membership: Membership) -> ConfChange:
    """Draw a change of current and new members, which may be invalid. No id is reused."""
    random = group.random
    if membership.outgoing and random.random() < 0.8:
        return LEAVE
    ids = list(member_ids(membership))
    unused_id = len(group.hosts) + 1
    ids += range(unused_id, unused_id + min(2, MAX_MEMBERS - len(ids)))
    chosen = random.sample(ids, min(len(ids), random.choice((1, 1, 1, 2, 3))))
    changes = tuple(MemberChange(random.choice(CHANGE_KINDS), id) for id in chosen)
    return ConfChange(changes, random.choice(TRANSITIONS))


def transfer(group: Group) -> None:
    host = _pick_host(group, leader_share=1)
    target = _pick_host(group)
    group.story.append(f"transfer from {host} to {target}")
    group.transfer(host, target.id)


def take_snapshot(group: Group) -> None:
    host = _pick_host(group, leader_share=0.6)
    group.story.append(f"snapshot {host} at index {host.applied}")
    if host.applied:
        group.take_snapshot(host)


def report_peer(group: Group) -> None:
    """Give a leader its transport's report on a peer, which need not be true."""
    host = _pick_host(group, leader_share=1)
    peer = _pick_host(group)
    arrived = group.random.choice((None, True, False))
    group.story.append(f"report to {host} that {peer} is unreachable")
    host.node.report_unreachable(peer.id)
    group.process(host)
    if arrived is not None:
        group.story.append(f"report to {host} on a snapshot for {peer}: {arrived=}")
        host.node.report_snapshot(peer.id, arrived=arrived)
        group.process(host)


# ── faults ───────────────────────────────────────────────────────────────────────────────────


def isolate(group: Group) -> None:
    count = group.random.choice((1, 1, 2))
    group.network.partition = {_pick_host(group, leader_share=0.3).id for _ in range(count)}
    group.story.append(f"isolate {describe_members(group.network.partition)}")


def block(group: Group) -> None:
    """Add a filter for messages. Only the two newest filters are active."""
    random = group.random
    kinds = random.choice(BLOCKED_KINDS) if random.random() < 0.7 else None
    source = random.choice((None, _pick_host(group, leader_share=0.3).id))
    target = random.choice((None, _pick_host(group, leader_share=0.3).id))
    rule = Filter(source, target, kinds)
    group.story.append(f"block {describe_filter(rule)}")
    group.network.filters = [*group.network.filters[-1:], rule]


def stall_disk(group: Group) -> None:
    host = _pick_host(group, leader_share=0.4)
    group.story.append(f"stall the disk of {host}")
    group.stalled_disks.add(host.id)


def crash(group: Group) -> None:
    """Restart a member. A torn write keeps some entries, but not the hard state after them."""
    host = _pick_host(group, leader_share=0.4)
    if host.writes and group.random.random() < 0.5:
        batch = host.writes[0].batch
        kept = group.random.randint(0, len(batch.entries))
        group.story.append(f"tear a write of {host} after {kept} of {len(batch.entries)} entries")
        host.disk.write(None, batch.entries[:kept], batch.snapshot)
    group.story.append(f"crash and restart {host}")
    group.restart(host)


def replay(group: Group) -> None:
    """Deliver old messages late or again, in spite of any fault."""
    random = group.random
    sent = list(group.network.sent)
    old = random.choice((group.network.blocked, sent)) or sent
    count = min(len(old), random.choice((1, 3, 9)))
    group.story.append(f"replay {count} of the old messages")
    for packet in random.sample(old, count):
        group.deliver(packet)


def heal(group: Group) -> None:
    """End all faults. A blocked message arrives now, may arrive later, or is lost."""
    group.story.append("heal")
    network = group.network
    network.partition = set()
    network.filters = []
    recent = network.blocked[-RECENT_PACKETS:]
    network.blocked = []
    arrival_rate = group.random.choice((0, 0.5, 1))
    for packet in recent:
        if group.random.random() < arrival_rate:
            group.queue.append(packet)
        else:
            network.blocked.append(packet)
    group.stalled_disks.clear()
    group.queue += [host.id for host in group.hosts.values() for _ in host.writes]


WEIGHTS: Weights = {
    tick: 4,
    wait: 2,
    time_out: 3,
    write: 5,
    read: 3,
    change_membership: 5,
    transfer: 2,
    take_snapshot: 3,
    isolate: 3,
    block: 2,
    stall_disk: 1,
    heal: 3,
    crash: 2,
    replay: 2,
    report_peer: 1,
    deliver: 2,
}
"""The relative frequency of each action over all runs."""
LEADER_ACTIONS = (write, change_membership, transfer, report_peer)
"""The actions that are replaced with a step towards an election while there is no leader."""
