"""Liveness checks for Raft fuzzing: once a majority is healed, it must recover by a deadline.

    a leader is elected          and the whole core follows it
    progress                     a write commits, and registers can be read; reads without a log
                                 entry complete at every member
    members catch up             all members in the core hold the same state
    joint configurations end     by themselves, or at the operator's command
    leadership transfers end     by completing or by being aborted
    learners are promoted        those in the core, at the operator's command
    logs are compacted           by snapshots, and obsolete files are deleted
    no follower is stuck         in probing, or in receiving a snapshot
    a stable leader              without faults in the core, the leader and its term don't change
    every voter can lead         the leadership can be transferred to it, and it commits a write

First, the core must elect a leader, catch up with it unaided, and serve reads. Then one write tests
progress. The rules down to `no follower is stuck` are checked every `_CHECK_INTERVAL`, and all must
hold at the same time. With the datagram transport, they must hold again after a final write that is
sent with 50% packet loss. The plan says whether the last two rules are checked.

Invariants:
    I1. The time limit allows for several split elections. It begins when a message, write, step or
        timer that a fault has delayed can no longer be pending.

Source: raft-and-faults catalogue of liveness properties V1 to V7; TigerBeetle's liveness mode.
The core is chosen in `run.py`. The faults that continue outside the core are injected by
`nemesis.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NoReturn

from simswarm.hunt.raft.clients import Clients, Exchange
from simswarm.hunt.raft.disk_checks import explain_missing_compaction
from simswarm.hunt.raft.kv_state_machine import GET, Done
from simswarm.hunt.raft.member_inspector import find_leader
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.operator import Operator
from simswarm.hunt.raft.plan import Campaign, Plan, Transfer, raft_id
from simswarm.hunt.raft.reference import ReferenceModel
from simswarm.hunt.raft.violations import Checks, InvariantViolated
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.raft import ProgressState, Role
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import add_voter
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.world import SimulatedWorld

RECOVERY_TIMEOUTS = 20
"""The time limit for recovery, in maximum election timeouts: this number of consecutive split votes
is practically impossible."""
STREAM_RECOVERY = 6 * SECOND
"""Extra recovery time that lets connections on partitioned links time out."""
SETTLE_TIMEOUTS = 2
"""Maximum election timeouts until old faults have no effect."""
STABLE_TIMEOUTS = 2
"""Maximum election timeouts for which the leader must last."""
_CHECK_INTERVAL = 50 * MILLISECOND
_FIRST_READER = -100
"""The first client number for the reads at each member; `read_all_registers` stays above it."""
_HALF_LOST = LinkFault(loss=500_000)
_NO_LEADER = ("a leader is elected", "there is still no leader")
_CONDITIONS = (
    "a leader is elected",
    "progress",
    "leadership transfers end",
    "joint configurations end",
    "members catch up",
    "learners are promoted",
    "logs are compacted",
    "no follower is stuck",
)
RECOVERY_RULES = (*_CONDITIONS, "a stable leader", "every voter can lead")


@dataclass(eq=False, repr=False)
class Recovery:
    """Checks that a Raft group recovers after the faults on a majority (`core`) are healed."""

    world: SimulatedWorld
    plan: Plan
    clients: Clients
    operator: Operator
    core: tuple[str, ...]
    checks: Checks
    reference: ReferenceModel
    inside: bool = True
    """True to inspect the members' internal state; False to rely only on client responses."""
    _caught_up: dict[str, int] = field(default_factory=dict)
    """The index that each healed member had applied when all had caught up."""

    @property
    def time_limit(self) -> int:
        """The time limit for recovery, in nanoseconds."""
        return RECOVERY_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND + STREAM_RECOVERY

    def recover(self) -> None:
        """Run the simulation until the group has recovered.

        Leader stability is checked separately.

        Raises:
            InvariantViolated: The group did not recover before the deadline.
        """
        deadline = self.world.now + self.plan.longest_delay * MILLISECOND + self.time_limit
        if self.inside:
            deadline = self._wait_for_catch_up(deadline)
        if self.plan.reads != "log":
            began = self.world.now
            self._wait_for_reads(max(deadline, began + self.time_limit))
            deadline += self.world.now - began
        probe = Probe(self.world, self.clients, self.core, Command(0, 1, "write", "probe", "x"))
        self.world.run(self.world.now + _CHECK_INTERVAL)
        self._wait_for_recovery(probe, deadline, 0, "the faults were healed")

    def _wait_for_catch_up(self, deadline: int) -> int:
        """Run the simulation until the healed members have applied the leader's whole log.

        No new write or request is sent, because either could repair what a bug has left stuck.
        Return the deadline, which begins again if a candidate needed help to reach the term.
        """
        may_help = True
        while unmet := self._find_missing_catch_up():
            if self.world.now >= deadline:
                if not (may_help and unmet == _NO_LEADER and self._help_outpaced_candidate()):
                    self._fail(*unmet, "the faults were healed")
                may_help = False
                deadline = self.world.now + self.time_limit
            self.world.run(self.world.now + _CHECK_INTERVAL)
        for name in filter(self._is_member, self.core):
            if node := self._get_node(name):
                self._caught_up[name] = node.registers.index
        return deadline

    def _wait_for_reads(self, deadline: int) -> None:
        """Read without a log entry at each healed member, before a write can repair the group.

        A variation of Raft may serve reads only at its leader, so clients may ask any member.
        """
        world = self.world
        groups = [(name,) for name in self.core] if self.inside else [self.core]
        probes = [
            Probe(world, self.clients, group, Command(_FIRST_READER - number, 1, GET, "k1"))
            for number, group in enumerate(groups)
            if any(map(self._is_member, group))
        ]
        for probe in probes:
            while probe.output is None and any(map(self._is_member, probe.core)):
                if world.now >= deadline:
                    reason = f"no read has completed at {' or '.join(probe.core)}"
                    self._fail("progress", reason, "the first attempt in the healed group")
                world.run(world.now + _CHECK_INTERVAL // 5)

    def _is_member(self, name: str) -> bool:
        return raft_id(name) in members.member_ids(self.reference.config)

    def _help_outpaced_candidate(self) -> bool:
        """Let a candidate with the best log campaign until it has the newest term, if it lags.

        Like etcd-io/raft, and unlike the paper, a member ignores a vote request of an older term.
        So members that can't win may keep the voters' term ahead of the one that can, for any
        length of time. Return False if there is no such candidate.
        """
        healed = {name: node.raw.raft for name in self.core if (node := self._get_node(name))}
        for name, raft in healed.items():
            lag = max(other.term for other in healed.values()) - raft.term
            has_best_log = all(
                other.log.is_up_to_date(raft.last_index, raft.log.last_term)
                for other in healed.values()
            )
            if raft.role is Role.CANDIDATE and has_best_log and lag > 1:
                for _ in range(lag + 1):
                    self.operator.begin(Campaign(0, name))
                return True
        return False

    def _find_missing_catch_up(self) -> tuple[str, str] | None:
        """Return the rule and the reason if a healed member is behind the leader, or None."""
        leader = self._get_node(find_leader(self.world))
        if leader is None:
            return _NO_LEADER
        raft = leader.raw.raft
        for name in self.core:
            node = self._get_node(name)
            has_caught_up = node is not None and node.registers.index >= raft.last_index
            if raft_id(name) in raft.progress and not has_caught_up:
                return ("members catch up", f"{name} hasn't applied entry {raft.last_index}")
            # A busy member wouldn't begin the snapshot that the next write makes due.
            if node is not None and node.consensus.snapshots.is_busy:
                return ("logs are compacted", f"{name} hasn't finished its snapshot")
        return None

    def _fail(self, invariant: str, reason: str, start_description: str) -> NoReturn:
        self.checks.count(invariant)
        raise InvariantViolated(
            invariant, f"{reason} {self.time_limit // SECOND} s after {start_description}"
        )

    def _wait_for_recovery(
        self, probe: Probe, deadline: int, next_request: int, start_description: str
    ) -> None:
        """Run the simulation until all recovery conditions hold, or raise at the deadline.

        Starting at `next_request`, the remaining membership changes are requested once per election
        timeout.
        """
        world = self.world
        while unmet := self._find_first_unmet_condition(probe):
            if world.now >= deadline:
                self._fail(*unmet, start_description)
            if probe.output is not None and world.now > next_request:
                next_request = world.now + self.clients.timeout
                self._request_next_membership_change()
            world.run(world.now + _CHECK_INTERVAL)
        self.checks.count(*self._list_checked_conditions())

    def _list_checked_conditions(self) -> list[str]:
        """Return the recovery conditions that apply to this run."""
        if not self.inside:
            return ["progress"]
        configs = [config for _, config in self.reference.configs]
        applies = {
            "leadership transfers end": self.operator.has_requested_leadership_transfer,
            "joint configurations end": any(config.outgoing for config in configs),
            "learners are promoted": any(
                f"m{id}" in self.core for config in configs for id in config.learners
            ),
        }
        return [condition for condition in _CONDITIONS if applies.get(condition, True)]

    def _find_first_unmet_condition(self, probe: Probe) -> tuple[str, str] | None:
        """Return the name of the first unmet recovery condition and the reason, or None."""
        leader = self._get_node(find_leader(self.world))
        if leader is None and self.inside:
            return _NO_LEADER
        if probe.output is None:
            return ("progress", "no write has committed")
        if leader is None or not self.inside:
            return None
        raft = leader.raw.raft
        group = [f"m{id}" for id in members.member_ids(raft.membership)]
        inside = [name for name in self.core if name in group]
        if raft.transferee:
            return (
                "leadership transfers end",
                f"m{raft.id} is still transferring leadership to m{raft.transferee}",
            )
        if raft.membership.outgoing:
            return ("joint configurations end", "the configuration is still joint")
        if not self._have_same_state(inside):
            return ("members catch up", "the members' states still differ")
        learners = [f"m{id}" for id in raft.membership.learners]
        if waiting := [name for name in inside if name in learners]:
            return ("learners are promoted", f"{waiting[0]} is still a learner")
        for name in filter(self._caught_up.__contains__, inside):
            host = self.world.host(name)
            if reason := explain_missing_compaction(self.plan, host, self._caught_up[name]):
                return ("logs are compacted", reason)
        for name in inside:
            progress = raft.progress.get(raft_id(name))
            if name == f"m{raft.id}" or progress is None:
                continue
            if progress.state is not ProgressState.REPLICATE and progress.match < raft.last_index:
                return ("no follower is stuck", f"replication to {name} is still stalled")
        return None

    def _request_next_membership_change(self) -> None:
        """Request the next pending change: leave joint consensus, or promote a learner."""
        leader = self._get_node(find_leader(self.world))
        if leader is None:
            return
        membership = leader.raw.raft.membership
        if membership.outgoing:
            if not membership.auto_leave:
                self.operator.change(members.LEAVE)
        elif learners := [id for id in membership.learners if f"m{id}" in self.core]:
            self.operator.change(add_voter(learners[0]))

    def _get_node(self, name: str) -> HuntNode | None:
        node = self.world.host(name).node if name else None
        return node if isinstance(node, HuntNode) else None

    def _have_same_state(self, names: Sequence[str]) -> bool:
        """Return True if these members are all running and have the same, non-empty state."""
        nodes = [node for name in names if (node := self._get_node(name)) and node.registers.index]
        states = [(node.registers.index, node.registers.values) for node in nodes]
        return bool(states) and states.count(states[0]) == len(names)

    def check_write_under_packet_loss(self) -> None:
        """Perform one more write while some messages are dropped.

        The members must learn that the entry is committed, although no later entry follows it.

        Raises:
            InvariantViolated: a condition isn't met in time.
        """
        world = self.world
        core = self.core
        probe = Probe(world, self.clients, core, Command(-1, 1, "write", "probe", "y"))
        lossy = world.set_link(core, core, _HALF_LOST)
        world.run(world.now + self.plan.tick * MILLISECOND)
        world.heal(lossy)
        # a change that was requested long ago may take effect only now
        self._wait_for_recovery(
            probe, world.now + self.time_limit, world.now + self.clients.timeout, "the last write"
        )

    def check_every_voter_can_lead(self) -> None:
        """Transfer the leadership to each healed voter in turn, and write through it.

        Raises:
            InvariantViolated: A transfer or a write doesn't succeed in time.
        """
        world = self.world
        # The first write of client 0 is the one in `recover`.
        for number, name in enumerate(self.core, 2):
            if self._transfer_leadership(name):
                self.checks.count("every voter can lead")
                command = Command(0, number, "write", "probe", name)
                probe = Probe(world, self.clients, self.core, command)
                deadline = world.now + self.time_limit
                self._wait_for_recovery(probe, deadline, world.now, f"the transfer to {name}")

    def _transfer_leadership(self, name: str) -> bool:
        """Request transfers until this member is the leader. Return False if it is no voter."""
        world = self.world
        deadline = world.now + self.time_limit
        next_request = world.now
        while (leader := find_leader(world)) != name:
            node = self._get_node(leader)
            if node is not None and raft_id(name) not in node.raw.raft.membership.voters:
                return False
            if world.now >= deadline:
                reason = f"{name} still isn't the leader"
                self._fail("every voter can lead", reason, "the first request to transfer to it")
            if node is not None and world.now >= next_request:
                # By then the leader has abandoned this attempt.
                next_request = world.now + self.plan.max_election_timeout * MILLISECOND
                self.operator.begin(Transfer(0, name))
            world.run(world.now + self.plan.tick * MILLISECOND)
        return True

    def await_leader(self) -> None:
        """Wait for the group to settle, and then until all healed members follow the same leader.

        Raises:
            InvariantViolated: No such leader emerged before the deadline.
        """
        world = self.world
        world.run(world.now + SETTLE_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND)
        until = world.now + self.time_limit
        self.checks.count("a leader is elected")
        while world.now < until:
            leader = self._get_node(find_leader(world))
            if leader is not None and all(self._is_following(name, leader) for name in self.core):
                return
            world.run(world.now + _CHECK_INTERVAL)
        raise InvariantViolated(
            "a leader is elected",
            "the healed members did not agree on a leader before the deadline",
        )

    def _is_following(self, name: str, leader: HuntNode) -> bool:
        raft = leader.raw.raft
        node = self._get_node(name)
        if raft_id(name) not in members.member_ids(raft.membership):
            return True
        return node is not None and (node.raw.raft.term, node.raw.raft.leader) == (
            raft.term,
            raft.id,
        )

    def check_leader_stability(self) -> None:
        """Check that the leader and term stay unchanged while the healed members are fault-free.

        The caller must first drop delayed messages (`Nemesis.drop_delayed_messages`).

        Raises:
            InvariantViolated: The leader or the term changed.
        """
        window = STABLE_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND
        self.checks.count("a stable leader")
        check_leader_is_stable(self.world, self._get_leader_and_term, window)

    def _get_leader_and_term(self) -> tuple[str, int]:
        name = find_leader(self.world)
        node = self._get_node(name)
        return (name, 0) if node is None else (name, node.raw.raft.term)


def check_leader_is_stable(
    world: SimulatedWorld, get_leader_and_term: Callable[[], tuple[str, int]], window: int
) -> None:
    """Simulate `window` nanoseconds, and check that the leader and term don't change.

    Raises:
        InvariantViolated: The leader or the term changed.
    """
    before = get_leader_and_term()
    world.run(world.now + window)
    after = get_leader_and_term()
    if before != after:
        message = f"leadership changed from {before[0] or 'no leader'} in term {before[1]} to "
        message += f"{after[0] or 'no leader'} in term {after[1]}, although no fault was active"
        raise InvariantViolated("a stable leader", message)


def read_all_registers(world: SimulatedWorld, clients: Clients, core: tuple[str, ...]) -> None:
    """Read every register that clients have used.

    Raises:
        InvariantViolated: a register can't be read.
    """
    keys = dict.fromkeys(str(operation.key) for operation in clients.history)
    probes = [
        Probe(world, clients, core, Command(-number, 1, "read", key))
        for number, key in enumerate(keys, 2)
    ]
    until = world.now + RECOVERY_TIMEOUTS * clients.timeout
    while world.now < until and any(probe.output is None for probe in probes):
        world.run(world.now + _CHECK_INTERVAL // 5)
    for probe in probes:
        if probe.output is None:
            raise InvariantViolated(
                "progress", f"{probe.command.key} can't be read after the faults were healed"
            )


@dataclass(eq=False, repr=False)
class Probe:
    """A client command that tests availability by retrying until a healed member accepts it."""

    world: SimulatedWorld
    clients: Clients
    core: tuple[str, ...]
    command: Command
    output: Done | None = None

    def __post_init__(self) -> None:
        self._turn = 0
        self._required = self.clients.acknowledged
        self.clients.open[self.command.client] = (self.command, self.world.now)
        self._send_command(0)

    def _send_command(self, _: int) -> None:
        target = find_leader(self.world)
        if target not in self.core:
            self._turn += 1
            target = self.core[self._turn % len(self.core)]
        self.world.call(target, self.command, partial(self._on_reply, target), self.clients.timeout)

    def _on_reply(self, member: str, response: object) -> None:
        """Record a successful response, or schedule a retry."""
        self.clients.exchanges.append(Exchange(self.world.now, member, self.command, response))
        if isinstance(response, Done):
            self.output = response
            self.clients.check(self.command, response, self._required)
            self.clients.record_completed(self.command, response)
        else:
            self.world.env.call_in(10 * MILLISECOND, self._send_command, 0)
