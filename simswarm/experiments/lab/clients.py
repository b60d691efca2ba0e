"""The clients of the lab. They send random commands during the faults, and chosen ones afterwards.

Invariants:
    I1. The lab sends no command of its own. A chosen command comes from one of the same clients,
        with its next number, a key and a value like any other, at its usual pace, and to the member
        that it would have asked anyway.
    I2. Clients know nothing about leaders but what the members answer.

Not here: sending, repeating and the history (`experiments/hunt/raft/clients.py`), the choice
(`recovery.py`).
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from simswarm.experiments.hunt.raft.clients import Client, Clients
from simswarm.experiments.hunt.raft.kv_state_machine import OPS, Command, Done
from simswarm.experiments.hunt.raft.plan import Plan
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.world import World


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

    def _operation(self) -> str:
        return self._entropy.choice(OPS)

    def _ask(self, command: Command) -> None:
        while self._target not in self._clients.reachable:
            self._choose_member("")
        super()._ask(command)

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
        super()._give_up()
