"""The second phase of a run in the lab: the healed members (the core) must serve the clients.

    1   every register is read, before anything overwrites it; one is appended to
    2   one register is written, and one is compared and set
    3   these two are read
    4   with views: every member of the core commits all of this

Invariants:
    I1. Every limit and pause is a multiple of the node's election timeout or of the clients' pace.
        TCP's own time to recover and the delays of the plan's faults can only lengthen a limit.

Not here: the clients (`clients.py`), the recovery of simswarm's own Raft
(`hunt/raft/recovery.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Reversible
from functools import partial

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.kv_state_machine import APPEND, CAS, READ, WRITE
from simswarm.hunt.raft.recovery import RECOVERY_TIMEOUTS, STREAM_RECOVERY
from simswarm.lab.clients import LabClients, Order
from simswarm.lab.hosting import Group
from simswarm.lab.watching import ViewChecker
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration

PROGRESS, CATCH_UP = LIVENESS = ("progress", "members catch up")
LINGERING_TIMEOUTS = 15
"""Election timeouts for which writes and messages that a fault has slowed may still be late."""
QUIET_TIMEOUTS = 3
"""Election timeouts without commands, in which heartbeats can tell followers the commit index."""
LOOKS_PER_TIMEOUT = 4


class LabRecovery:
    """The recovery of one run; it begins when the core has been healed."""

    def __init__(
        self, clients: LabClients, views: ViewChecker, core: tuple[str, ...], group: Group | None
    ) -> None:
        self._failed_requests = group.failed_requests if group else {}
        self._exceptions: Reversible[str] = group.exceptions if group else ()
        self._clients, self._views, self._core = clients, views, core
        self._world, plan = clients.world, clients.plan
        self._entropy = Entropy(plan.seed, "/recovery")
        self._keys = [f"k{number}" for number in range(1, plan.keys + 1)]
        self._timeout = timeout = plan.max_election_timeout * MILLISECOND
        lingering = max(
            LINGERING_TIMEOUTS * timeout, STREAM_RECOVERY, plan.longest_delay * MILLISECOND
        )
        self._limit = RECOVERY_TIMEOUTS * timeout + lingering
        self._healed_at = self._world.now
        self._committed_before = views.counters["commits"]

    def serve_clients(self) -> None:
        """Let the clients read every register and use every operation.

        Raises:
            InvariantViolated: a command isn't answered in time.
        """
        self._serve([self._order(APPEND), *(Order(READ, key) for key in self._keys)])
        changes = [self._order(WRITE), self._order(CAS)]
        self._serve(changes)
        self._serve([Order(READ, key) for key in dict.fromkeys(order.key for order in changes)])

    def catch_up(self) -> None:
        """Wait until the views of the core show that the clients' commands are committed.

        Raises:
            InvariantViolated: they don't in time.
        """
        views, until = self._views, self._world.now + self._limit
        while self._world.now < until:
            index = max(views.counters["commits"], self._committed_before + 1)
            if self._wait(partial(self._has_committed, index), QUIET_TIMEOUTS * self._timeout):
                return
            # a new leader may commit the entries that it found only with a new one behind them
            self._serve([self._order(WRITE)])
        if views.counters["commits"] == self._committed_before:
            message = "writes were answered, but no view shows a commit index above "
            raise InvariantViolated("views show commits", f"{message}{self._committed_before}")
        levels = ", ".join(f"{name} {views.committed_of(name)}" for name in self._core)
        message = f"members still differ {self._since_healing()}: they have committed {levels}"
        raise InvariantViolated(CATCH_UP, message)

    def _order(self, op: str) -> Order:
        """Return an order for a random register; another change if clients don't use this one."""
        if (ops := self._clients.plan.ops) and op not in ops:
            op = WRITE if WRITE in ops else APPEND
        return Order(op, self._entropy.choice(self._keys))

    def _serve(self, orders: list[Order]) -> None:
        """Give orders to the clients in a random sequence, and wait for all answers."""
        clients = self._clients
        clients.refusals.clear()
        self._failed_requests.clear()
        self._entropy.shuffle(orders)
        clients.orders.extend(orders)
        longest_turn = 2 * clients.plan.think * MILLISECOND + self._timeout
        if self._wait(lambda: clients.are_served, self._limit + len(orders) * longest_turn):
            return
        waiting = [Order(command.op, command.key) for command, _ in clients.open.values()]
        op, key = (waiting or clients.orders)[0]
        raise InvariantViolated(PROGRESS, self._explain_stall(f"a client's {op} of {key}"))

    def _explain_stall(self, command: str) -> str:
        """Describe a command without a result, and how the members have last responded."""
        failures = self._clients.refusals | self._failed_requests
        has_responses = self._failed_requests or all(name in failures for name in self._core)
        problem = "hasn't succeeded" if has_responses else "isn't answered"
        parts = [f"{command} still {problem} {self._since_healing()}"]
        members: dict[str, list[str]] = {}
        for name, failure in sorted(failures.items()):
            members.setdefault(failure, []).append(name)
        parts += [f"{', '.join(names)} {failure}" for failure, names in members.items()]
        exception = next(reversed(self._exceptions), "")[:300]
        if exception and not any(exception in failure for failure in members):
            parts.append(f"the program's last exception was {exception}")
        return "; ".join(parts)

    def _wait(self, condition: Callable[[], bool], limit: Duration) -> bool:
        """Run until a condition holds; return False if it doesn't within the limit."""
        world = self._world
        until = world.now + limit
        while not condition() and world.now < until:
            world.run(world.now + self._timeout // LOOKS_PER_TIMEOUT)
        return condition()

    def _has_committed(self, index: int) -> bool:
        return all(self._views.committed_of(name) >= index for name in self._core)

    def _since_healing(self) -> str:
        seconds = (self._world.now - self._healed_at) / SECOND
        return f"{seconds:.0f} s after the recovery of {', '.join(self._core)} began"
