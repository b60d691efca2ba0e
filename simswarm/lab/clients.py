"""The simulated clients that send commands to the nodes under test.

Commands are random during the fault phase. Afterwards, `recovery.py` queues specific commands.

Invariants:
    I1. A node can't distinguish a queued command from a random command: it comes from the same
        clients, with the next sequence number, an ordinary key and value, the usual timing, and the
        usual choice of member.
    I2. Clients learn about leaders only from the members' responses.
    I3. Clients that have explicit operations and don't retry are strict, like Jepsen's: a late
        response is added to the history, and a refused value must never become visible.

Sending, retrying and the history are implemented in `hunt/raft/clients.py`.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from simswarm.hunt.raft.clients import Client, Clients
from simswarm.hunt.raft.kv_state_machine import CAS, OPS, READ, Done, Redirect
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.world import SimulatedWorld

NEVER_WRITTEN = "0.0"
ID_STEP = 100
"""The amount by which a strict client increases its id after a timeout, because a session may have
only one outstanding command.
"""
LATE_TIMEOUTS = 100
"""The number of election timeouts during which a late response is still recorded."""


class QueuedCommand(NamedTuple):
    """A pending client command (an operation and a key), which the next idle client will send."""

    op: str
    key: str


class LabClients(Clients):
    """The simulated clients of a test run.

    If the fault plan has no clients, a single client is added for the recovery phase.
    """

    def __init__(self, world: SimulatedWorld, plan: Plan, entropy: Entropy) -> None:
        # a user's node has no sessions that expire, and the base class must start no clients
        super().__init__(world, replace(plan, clients=0, session_life=0), entropy)
        self.queue: deque[QueuedCommand] = deque()
        self.refusals: dict[str, str] = {}
        """The members that have refused their latest request, each with a description."""
        self.reachable = plan.names
        """The members that clients can connect to."""
        for name in range(1, max(1, plan.clients) + 1):
            own = entropy.fork(f"client/{name}")
            client = LabClient(self, name, own, only_queued=not plan.clients)
            world.env.call_in(
                entropy.integer(0, plan.think * MILLISECOND), client.send_next_command, None
            )

    @property
    def are_all_commands_finished(self) -> bool:
        """True if the queue is empty and no client is waiting for a response."""
        return not self.queue and not self.open


class LabClient(Client):
    """A client that picks operations at random, and fails over to each member in turn."""

    _clients: LabClients

    def __init__(
        self, clients: LabClients, name: int, entropy: Entropy, *, only_queued: bool
    ) -> None:
        super().__init__(clients, name, entropy)
        self._only_queued = only_queued
        self._is_strict = bool(clients.plan.ops) and not clients.plan.retry
        self._id = name
        self._queued_command: QueuedCommand | None = None
        """The queue entry from which the current command was created, if any."""
        self._tried: list[str] = []
        """The members that were tried without success since the last successful response."""

    def send_next_command(self, _: None) -> None:
        """Send the next queued command, or a random command during the fault phase."""
        queue = self._clients.queue
        self._queued_command = queue.popleft() if queue else None
        if self._queued_command is not None:
            self._start_operation(self._queued_command.op, self._queued_command.key)
        elif self._clients.closing or self._only_queued:
            self._schedule_next_command()
        else:
            super().send_next_command(None)

    def on_reply(self, response: object) -> None:
        """Handle a response or a timeout, and record any refusal for use in error messages."""
        if isinstance(response, Redirect):
            leader = f"{response.leader!s:.20} as the leader" if response.leader else "no leader"
            self._clients.refusals[self._target] = f"refused and named {leader}"
        else:
            self._clients.refusals.pop(self._target, None)
        super().on_reply(response)

    def _choose_operation(self) -> str:
        return self._entropy.choice(self._clients.plan.ops or OPS)

    def _make_command(self, op: str, key: str) -> Command:
        command = super()._make_command(op, key)
        if op == CAS and command.expected is None and self._clients.plan.ops:
            return replace(command, expected=NEVER_WRITTEN)
        return command

    def _submit_command(self, command: Command) -> None:
        while self._target not in self._clients.reachable:
            self._choose_member("")
        super()._submit_command(command)

    def _send_request(self, command: Command, timeout: int) -> None:
        world = self._clients.world
        history = self._clients.history
        if not self._is_strict:
            super()._send_request(command, timeout)
            return
        position: int | None = None

        def on_reply(response: object) -> None:
            nonlocal position
            if position is None:
                position = len(history)  # On a timeout, the command is added here.
                self.on_reply(response)
            elif isinstance(response, Done):
                output = response.output if command.op in (READ, CAS) else None
                history[position] = replace(history[position], output=output, end=world.now)

        world.call(
            self._target, replace(command, client=self._id), on_reply, LATE_TIMEOUTS * timeout
        )
        world.env.call_in(timeout, on_reply, None)

    def _retry_command(self, command: Command) -> None:
        if self._is_strict:
            # with a new value, a refused command that takes effect after all can be noticed
            self._start_operation(command.op, command.key)
        else:
            super()._retry_command(command)

    def _choose_member(self, leader: str) -> None:
        """Choose the member to contact next: the leader if known, otherwise the next in order.

        No member is tried twice before all have been tried, because members may redirect to each
        other or to a leader that is down.
        """
        if self._pinned and not self._clients.closing:
            return
        names = self._clients.plan.names
        self._tried.append(self._target)
        if len(self._tried) == len(names):
            self._tried.clear()
        after = names.index(self._target) + 1
        choices = (leader, *names[after:], *names[:after])
        self._target = next(name for name in choices if name in names and name not in self._tried)

    def _complete_command(self, command: Command, response: Done) -> None:
        self._tried.clear()
        super()._complete_command(command, response)

    def _abandon_command(self) -> None:
        if self._queued_command is not None:
            self._clients.queue.appendleft(self._queued_command)
        self._id += ID_STEP
        super()._abandon_command()
