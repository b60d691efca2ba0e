"""Simulates an operator who sends administrative requests and bursts of writes to a Raft group.

    Change ──> boot the new member ──> ask the leader repeatedly ──> accepted, or too late
    Transfer, Campaign, Rotate ──> ask once
    Burst ──> many writes of a register that no client reads

A request reaches a member as a call, like a client's command.

Invariants:
    I1. An id is used once: a member whose removal was requested is never added again, and a new
        member's disk is empty.
    I2. The last voter is never removed or demoted.

Source: THESIS 3.10, 4; raft-and-faults catalogue of faults (operator).
Requests are handled in `node.py`. The preconditions of a membership change are checked in `raft/`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from simswarm.hunt.raft.kv_state_machine import (
    BURST_CLIENT,
    CAMPAIGN,
    CHANGE,
    OPERATOR,
    ROTATE,
    TRANSFER,
    Done,
)
from simswarm.hunt.raft.member_inspector import MemberInspector
from simswarm.hunt.raft.missed_faults import FaultTracker
from simswarm.hunt.raft.node import HuntNode, OperatorRequests
from simswarm.hunt.raft.plan import (
    ANY,
    LEADER,
    Burst,
    Campaign,
    Change,
    Plan,
    Rotate,
    Transfer,
    member_name,
    raft_id,
)
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.trace.scenario import OperatorRequested
from simswarm.swarm.base.words import plural
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, MemberChange, Transition
from simswarm.swarm.raft.messages import Membership
from simswarm.swarm.wire.summaries import summarize_change
from simswarm.worlds.sim.world import SimulatedWorld

OnReply = Callable[[object], None] | None
Request = Change | Transfer | Campaign | Rotate | Burst


class SentRequest(NamedTuple):
    """A request that the operator has sent to a member."""

    t: int
    """The time in nanoseconds."""
    member: str
    text: str
    """The action that is requested, such as `remove m2`."""


def fold_requests(requests: Sequence[SentRequest], max_gap: int) -> list[tuple[int, str]]:
    """Return a time and a sentence for each request and its repetitions.

    A request is a repetition if an equal one was sent at most `max_gap` nanoseconds earlier.
    """
    series: list[list[SentRequest]] = []
    latest: dict[tuple[str, str], list[SentRequest]] = {}
    for request in requests:
        key = (request.member, request.text)
        if key not in latest or request.t - latest[key][-1].t > max_gap:
            latest[key] = []
            series.append(latest[key])
        latest[key].append(request)
    sentences = []
    for first, *repeated in series:
        text = f"the operator asks {first.member} to {first.text}"
        if repeated:
            text += f" ({len(repeated) + 1} times, until {repeated[-1].t / 1e9:.3f}s)"
        sentences.append((first.t, text))
    return sentences


@dataclass(eq=False, repr=False)
class Operator:
    """A simulated administrator that requests membership changes and leadership transfers."""

    _world: SimulatedWorld
    _plan: Plan
    _inspector: MemberInspector
    _requests: OperatorRequests
    _fired: Counter[str]
    """Number of requests of each kind that had an effect."""
    _tracker: FaultTracker
    _removed: dict[int, None] = field(default_factory=dict)
    _stopped: bool = False
    _count: int = 0
    sent: list[SentRequest] = field(default_factory=list)
    """All requests so far. Only a full trace has them too, so they don't affect its digest."""

    @property
    def has_requested_leadership_transfer(self) -> bool:
        """True if a leader was asked to hand over its leadership."""
        return self._fired[TRANSFER] > 0

    def stop(self) -> None:
        """Send no more requests, and cancel those that no member has received."""
        self._stopped = True
        self._requests.cancelled = self._count

    def begin(self, request: Request) -> None:
        """Send a planned request, such as a membership change, to the Raft group."""
        match request:
            case Change(span=span):
                self._attempt_membership_change(request, self._world.now + span * MILLISECOND)
            case Transfer(node=node):
                if leader := self._inspector.find_leader(self._world):
                    self._send_admin_request(request, leader, TRANSFER, self._resolve_target(node))
            case Campaign(node=node):
                for name in self._plan.machines if node == ANY else (self._resolve_target(node),):
                    if name:
                        self._send_admin_request(request, name, CAMPAIGN, name)
            case Rotate(node=node):
                if name := self._resolve_target(node):
                    self._send_admin_request(request, name, ROTATE, name)
            case Burst(node=node):
                self._write_burst(request, self._resolve_target(node))

    def change(self, change: ConfChange) -> None:
        """Request a membership change from the leader, without retrying."""
        if leader := self._inspector.find_leader(self._world):
            self._send_membership_change(leader, change)

    def _resolve_target(self, node: str) -> str:
        return self._inspector.find_leader(self._world) if node == LEADER else node

    def _send_command(self, name: str, command: Command, on_reply: OnReply = None) -> None:
        timeout = self._plan.max_election_timeout * MILLISECOND
        self._world.call(name, command, on_reply or (lambda _: None), timeout)

    def _record_request(self, name: str, text: str) -> None:
        self.sent.append(SentRequest(self._world.now, name, text))
        self._world.observe(name, OperatorRequested(request=text))

    def _track_last_command(self, request: Request) -> None:
        """Count `request` as effective once a member has carried out the latest command."""
        self._requests.on_effect[self._count] = partial(self._tracker.record_effect, request)

    def _send_admin_request(self, request: Request, name: str, op: str, target_member: str) -> None:
        self._count += 1
        self._track_last_command(request)
        command = Command(OPERATOR, self._count, op, target_member)
        if target_member and self._world.host(name).up:
            self._fired[op] += 1
            texts = {
                TRANSFER: f"transfer leadership to {target_member}",
                CAMPAIGN: "campaign",
                ROTATE: "rotate its encryption key",
            }
            self._record_request(name, texts[op])
            self._send_command(name, command)

    def _write_burst(self, request: Burst, name: str) -> None:
        if not name or not self._world.host(name).up:
            return
        self._fired["burst"] += 1
        self._record_request(name, f"commit a burst of {plural(request.count, 'write')}")
        for _ in range(request.count):
            self._count += 1
            self._track_last_command(request)
            command = Command(BURST_CLIENT, self._count, "write", "crowd", str(self._count))
            self._send_command(name, command)

    # ── membership ───────────────────────────────────────────────────────────────────────────

    def _attempt_membership_change(self, request: Change, until: int) -> None:
        """Request a membership change, and retry until it is accepted or `until` has passed."""
        world = self._world
        if self._stopped or world.now > until:
            return
        leader = self._inspector.find_leader(world)
        node = world.host(leader).node if leader else None
        if isinstance(node, HuntNode):
            membership = node.raw.raft.membership
            change = self._build_conf_change(request, membership)
            self._tracker.record_change_attempt(request, membership, is_possible=change is not None)
            if change is not None:
                self._boot_new_member(request)
                self._send_membership_change(
                    leader, change, partial(self._on_reply, request, until)
                )
                self._track_last_command(request)
                return
        self._retry_membership_change(request, until)

    def _on_reply(self, request: Change, until: int, response: object) -> None:
        if isinstance(response, Done):
            self._fired["change"] += 1
        else:
            self._retry_membership_change(request, until)

    def _retry_membership_change(self, request: Change, until: int) -> None:
        attempt = partial(self._attempt_membership_change, request)
        self._world.env.call_in(self._plan.tick * MILLISECOND, attempt, until)

    def _send_membership_change(
        self, leader: str, change: ConfChange, on_reply: OnReply = None
    ) -> None:
        self._count += 1
        text = members.encode_change(change).hex()
        command = Command(OPERATOR, self._count, CHANGE, "", text)
        self._record_request(leader, summarize_change(change, member_name))
        self._send_command(leader, command, on_reply)

    def _boot_new_member(self, change: Change) -> None:
        """Start a new member before it is added to the group."""
        name = change.by if change.change == "replace" else change.node
        host = self._world.host(name) if change.change in ("add", "learn", "replace") else None
        if host is not None and not host.boot_number:
            self._world.boot(name)

    def _build_conf_change(self, request: Change, membership: Membership) -> ConfChange | None:
        """Convert a membership change request to a `ConfChange`.

        Return None if the change is not valid in the current membership.
        """
        if request.change == "leave":
            return members.LEAVE if membership.outgoing else None
        name = self._resolve_target(request.node)
        if not name:
            return None
        id = raft_id(name)
        member_ids = members.member_ids(membership)
        parts: list[MemberChange] = []
        match request.change:
            case "add" | "learn" if id not in member_ids and id not in self._removed:
                kind = ChangeKind.ADD_VOTER if request.change == "add" else ChangeKind.ADD_LEARNER
                parts.append(MemberChange(kind, id))
            case "promote" if id in membership.learners:
                parts.append(MemberChange(ChangeKind.ADD_VOTER, id))
            case "demote" if id in membership.voters and len(membership.voters) > 1:
                parts.append(MemberChange(ChangeKind.ADD_LEARNER, id))
            case "remove" if id in member_ids and membership.voters != (id,):
                parts.append(MemberChange(ChangeKind.REMOVE, id))
                self._removed[id] = None
            case "replace" if id in membership.voters:
                by = raft_id(request.by)
                if by in membership.voters or by in self._removed:
                    return None
                parts.append(MemberChange(ChangeKind.REMOVE, id))
                parts.append(MemberChange(ChangeKind.ADD_VOTER, by))
                self._removed[id] = None
        if not parts:
            return None
        transition = Transition.JOINT if request.joint else Transition.AUTO
        return ConfChange(tuple(parts), Transition.JOINT_EXPLICIT if request.stay else transition)
