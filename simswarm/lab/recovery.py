"""Checks liveness after fault injection: the healed nodes must serve client requests again.

    1   every register is read, before anything overwrites it; one register is appended to
    2   one register is written, and one is compared and set
    3   these two are read
    4   with views: every member of the core commits all of this

Invariants:
    I1. Every limit and pause is a multiple of the node's election timeout or of the clients' pace.
        TCP's own time to recover and the delays of the plan's faults can only lengthen a limit.

The clients are implemented in `clients.py`. simswarm's own Raft uses `hunt/raft/recovery.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Reversible
from functools import partial

from simswarm.hunt.raft.kv_state_machine import APPEND, CAS, READ, WRITE
from simswarm.hunt.raft.recovery import RECOVERY_TIMEOUTS, STREAM_RECOVERY
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab.clients import LabClients, QueuedCommand
from simswarm.lab.hosting import Group
from simswarm.lab.view_checks import ViewChecker
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration

PROGRESS, CATCH_UP = LIVENESS = ("progress", "members catch up")
LINGERING_TIMEOUTS = 15
"""The number of election timeouts for which a fault's delays may outlast the fault."""
QUIET_TIMEOUTS = 3
"""The number of idle election timeouts in which heartbeats can propagate the commit index."""
POLLS_PER_TIMEOUT = 4


class LabRecovery:
    """The recovery phase of a run, in which the healed majority must serve clients again."""

    def __init__(
        self, clients: LabClients, views: ViewChecker, core: tuple[str, ...], group: Group | None
    ) -> None:
        self._failed_requests = group.failed_requests if group else {}
        self._exceptions: Reversible[tuple[str, str]] = group.exceptions if group else ()
        self._clients = clients
        self._views = views
        self._core = core
        self._world = clients.world
        plan = clients.plan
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
        """Check that the recovered cluster can read every key and execute every type of operation.

        Raises:
            InvariantViolated: A command got no response in time.
        """
        self._execute_commands(
            [self._choose_command(APPEND), *(QueuedCommand(READ, key) for key in self._keys)]
        )
        changes = [self._choose_command(WRITE), self._choose_command(CAS)]
        self._execute_commands(changes)
        self._execute_commands(
            [QueuedCommand(READ, key) for key in dict.fromkeys(command.key for command in changes)]
        )

    def catch_up(self) -> None:
        """Wait until every healed node reports that the clients' commands are committed.

        Raises:
            InvariantViolated: A member didn't catch up in time.
        """
        views = self._views
        until = self._world.now + self._limit
        while self._world.now < until:
            index = max(views.counters["commits"], self._committed_before + 1)
            if self._wait_until(
                partial(self._has_committed, index), QUIET_TIMEOUTS * self._timeout
            ):
                return
            # a new leader may commit the entries that it found only with a new one behind them
            self._execute_commands([self._choose_command(WRITE)])
        if views.counters["commits"] == self._committed_before:
            message = "writes were acknowledged, but no view shows a commit index above "
            raise InvariantViolated("views show commits", f"{message}{self._committed_before}")
        levels = ", ".join(f"{name} {views.get_commit_index(name)}" for name in self._core)
        message = f"commit indexes still differ {self._describe_elapsed_time()}: {levels}"
        raise InvariantViolated(CATCH_UP, message)

    def _choose_command(self, op: str) -> QueuedCommand:
        """Return an `op` command for a random key, or a write or append if `op` is disabled."""
        if (ops := self._clients.plan.ops) and op not in ops:
            op = WRITE if WRITE in ops else APPEND
        return QueuedCommand(op, self._entropy.choice(self._keys))

    def _execute_commands(self, commands: list[QueuedCommand]) -> None:
        """Queue commands for the clients in random order, and wait for all responses."""
        clients = self._clients
        clients.refusals.clear()
        self._failed_requests.clear()
        self._entropy.shuffle(commands)
        clients.queue.extend(commands)
        longest_turn = 2 * clients.plan.think * MILLISECOND + self._timeout
        if self._wait_until(
            lambda: clients.are_all_commands_finished, self._limit + len(commands) * longest_turn
        ):
            return
        waiting = [QueuedCommand(command.op, command.key) for command, _ in clients.open.values()]
        operation, key = (waiting or clients.queue)[0]
        raise InvariantViolated(PROGRESS, self._explain_stall(f"a client's {operation} of {key}"))

    def _explain_stall(self, command: str) -> str:
        """Describe a stalled client command and the nodes' last responses, for an error message."""
        failures = self._clients.refusals | self._failed_requests
        has_responses = self._failed_requests or all(name in failures for name in self._core)
        problem = "hasn't succeeded" if has_responses else "has no response"
        parts = [f"{command} still {problem} {self._describe_elapsed_time()}"]
        members: dict[str, list[str]] = {}
        for name, failure in sorted(failures.items()):
            members.setdefault(failure, []).append(name)
        parts += [f"{', '.join(names)} {failure}" for failure, names in members.items()]
        exception = next((text[:300] for _, text in reversed(self._exceptions)), "")
        if exception and not any(exception in failure for failure in members):
            parts.append(f"the program's last exception was {exception}")
        return "; ".join(parts)

    def _wait_until(self, condition: Callable[[], bool], limit: Duration) -> bool:
        """Run the simulation until `condition` is true. Return False if the time limit expires."""
        world = self._world
        until = world.now + limit
        while not condition() and world.now < until:
            world.run(world.now + self._timeout // POLLS_PER_TIMEOUT)
        return condition()

    def _has_committed(self, index: int) -> bool:
        return all(self._views.get_commit_index(name) >= index for name in self._core)

    def _describe_elapsed_time(self) -> str:
        seconds = (self._world.now - self._healed_at) / SECOND
        return f"{seconds:.0f} s after the recovery of {', '.join(self._core)} began"
