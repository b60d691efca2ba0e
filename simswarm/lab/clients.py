"""The clients of the lab. They send random commands during the faults, and chosen ones afterwards.

Invariants:
    I1. The lab sends no command of its own. A chosen command comes from one of the same clients,
        with its next number, a key and a value like any other, at its usual pace, and to the member
        that it would have asked anyway.
    I2. Clients know nothing about leaders but what the members answer.
    I3. Clients with listed operations that don't repeat commands are strict, like Jepsen's: a late
        answer enters the history, and a refused value must never appear.

Not here: sending, repeating and the history (`hunt/raft/clients.py`), the choice
(`recovery.py`).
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
from simswarm.worlds.sim.world import World

NEVER_WRITTEN = "0.0"
ID_STEP = 100
"""A strict client adds this to its id when it gives up: a session has one open command."""
LATE_TIMEOUTS = 100
"""Election timeouts for which a late answer is still heard."""


class Order(NamedTuple):
    """A command that the next free client sends."""

    op: str
    key: str


class LabClients(Clients):
    """All clients of a run in the lab. A plan without clients gets one for its recovery."""

    def __init__(self, world: World, plan: Plan, entropy: Entropy) -> None:
        # a user's node has no sessions that expire, and the base class must start no clients
        super().__init__(world, replace(plan, clients=0, session_life=0), entropy)
        self.orders: deque[Order] = deque()
        self.refusals: dict[str, str] = {}
        """The members that have refused their latest request, each with a description."""
        self.reachable = plan.names
        """The members that clients can connect to."""
        for name in range(1, max(1, plan.clients) + 1):
            own = entropy.fork(f"client/{name}")
            client = LabClient(self, name, own, only_orders=not plan.clients)
            world.env.call_in(entropy.integer(0, plan.think * MILLISECOND), client.next, None)

    @property
    def are_served(self) -> bool:
        """True if all orders have been answered, and no client waits."""
        return not self.orders and not self.open


class LabClient(Client):
    """A client for which all operations are equally likely, and that tries every member."""

    _clients: LabClients

    def __init__(
        self, clients: LabClients, name: int, entropy: Entropy, *, only_orders: bool
    ) -> None:
        super().__init__(clients, name, entropy)
        self._only_orders = only_orders
        self._is_strict = bool(clients.plan.ops) and not clients.plan.retry
        self._id = name
        self._order: Order | None = None
        """The order that the current command stands for."""
        self._tried: list[str] = []
        """The members that were asked in vain since the last answer."""

    def next(self, _: None) -> None:
        """Send a random command during the faults; afterwards the next order, if there is one."""
        orders = self._clients.orders
        self._order = orders.popleft() if orders else None
        if self._order is not None:
            self._begin(self._order.op, self._order.key)
        elif self._clients.closing or self._only_orders:
            self._schedule_next()
        else:
            super().next(None)

    def on_reply(self, answer: object) -> None:
        """Handle a response or a timeout, and remember a refusal."""
        if isinstance(answer, Redirect):
            leader = f"{answer.leader!s:.20} as the leader" if answer.leader else "no leader"
            self._clients.refusals[self._target] = f"refused and named {leader}"
        else:
            self._clients.refusals.pop(self._target, None)
        super().on_reply(answer)

    def _operation(self) -> str:
        return self._entropy.choice(self._clients.plan.ops or OPS)

    def _make_command(self, op: str, key: str) -> Command:
        command = super()._make_command(op, key)
        if op == CAS and command.expected is None and self._clients.plan.ops:
            return replace(command, expected=NEVER_WRITTEN)
        return command

    def _ask(self, command: Command) -> None:
        while self._target not in self._clients.reachable:
            self._choose_member("")
        super()._ask(command)

    def _call(self, command: Command, timeout: int) -> None:
        world, history = self._clients.world, self._clients.history
        if not self._is_strict:
            super()._call(command, timeout)
            return
        position: int | None = None

        def on_reply(answer: object) -> None:
            nonlocal position
            if position is None:
                position = len(history)  # if the client gives up, it adds the command there
                self.on_reply(answer)
            elif isinstance(answer, Done):
                output = answer.output if command.op in (READ, CAS) else None
                history[position] = replace(history[position], output=output, end=world.now)

        world.call(
            self._target, replace(command, client=self._id), on_reply, LATE_TIMEOUTS * timeout
        )
        world.env.call_in(timeout, on_reply, None)

    def _retry(self, command: Command) -> None:
        if self._is_strict:
            # with a new value, a refused command that takes effect after all can be noticed
            self._begin(command.op, command.key)
        else:
            super()._retry(command)

    def _choose_member(self, leader: str) -> None:
        """Choose the leader if it is known, else the next member, but none twice before all have
        been asked: members may name each other, or one that is gone, as the leader."""
        if self._pinned and not self._clients.closing:
            return
        names = self._clients.plan.names
        self._tried.append(self._target)
        if len(self._tried) == len(names):
            self._tried.clear()
        after = names.index(self._target) + 1
        choices = (leader, *names[after:], *names[:after])
        self._target = next(name for name in choices if name in names and name not in self._tried)

    def _done(self, command: Command, answer: Done) -> None:
        self._tried.clear()
        super()._done(command, answer)

    def _give_up(self) -> None:
        if self._order is not None:
            self._clients.orders.appendleft(self._order)
        self._id += ID_STEP
        super()._give_up()
