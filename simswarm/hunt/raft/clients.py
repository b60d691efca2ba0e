"""Clients of a Raft group under test, and the history of their operations.

A client sends one command at a time, either to the member that it believes is the leader or always
to the same member. Non-leaders redirect it. After a timeout the client either abandons the command,
whose outcome is then unknown, or retries it at another member with the same sequence number;
sessions (`kv_state_machine.py`) ensure that it takes effect at most once. If reads bypass the log,
an equal number of read-only clients is added. Each reads from a fixed member, so that some of them
keep querying a deposed leader.

Invariants:
    I1. An operation has an end in the history if and only if the client received a response.
    I2. A response reflects every entry that was acknowledged to any client before the command was
        sent. If the members are inspected (`committed`), it also reflects every applied entry.

The linearizability checker is implemented in `simswarm.check.history`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from simswarm.check.history import Operation, Register, Verdict, check
from simswarm.hunt.raft.kv_state_machine import GET, OPEN, READ, Done, Expired, Redirect
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.violations import Checks, InvariantViolated
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.trace.scenario import ClientAnswered
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.world import SimulatedWorld

WRITES = ("write", "append", "cas")
READ_TIMEOUT_DIVISOR = 4
"""The factor by which the timeout of read-only clients is shortened.

The short timeout lets them query a deposed leader again before it steps down.
"""
HISTORY_STEPS = 200_000
"""The step limit of the linearizability check; beyond it the verdict is `unknown`."""


class Exchange(NamedTuple):
    """A client's request to a member, and the response."""

    t: int
    """The time of the response, in nanoseconds."""
    member: str
    command: Command
    response: object
    """The response, or None if the call timed out or the member was down."""


class Client:
    """A simulated client that sends random commands to the Raft group, one at a time."""

    def __init__(
        self, clients: Clients, name: int, entropy: Entropy, *, reads: bool = False
    ) -> None:
        """Create a client; if `reads` is True, it sends only reads, always to the same member."""
        self._clients = clients
        self.name = name
        self._reads = reads
        self._pinned = reads or clients.plan.pinned
        plan = clients.plan
        self._mean = plan.think
        """The mean time between two commands, in milliseconds."""
        if reads:
            # a read within a lease needs no message to other members
            self._mean = plan.tick // 2 if plan.reads == "lease" else 2 * plan.tick
        self._entropy = entropy
        self._number = 0
        self._session = 0
        self._target = entropy.choice(clients.plan.names)
        self._command: Command | None = None
        """The command that the client wants to have executed."""
        self._request: Command | None = None
        """The request that it has sent: the command, or the opening of a session for it."""
        self._required = 0
        """The minimum log index that the response must reflect."""
        self._is_required_committed = True
        """False if that entry was only acknowledged to a client when the request was sent."""
        self._last_seen: dict[str, str | None] = {}

    def send_next_command(self, _: None) -> None:
        """Send a random command."""
        if not self._clients.closing:
            key = f"k{self._entropy.integer(1, self._clients.plan.keys)}"
            self._start_operation(self._choose_operation(), key)

    def _start_operation(self, op: str, key: str) -> None:
        clients = self._clients
        self._number += 1
        self._command = command = self._make_command(op, key)
        clients.open[self.name] = (command, clients.world.now)
        self._submit_command(command)

    def _make_command(self, op: str, key: str) -> Command:
        plan = self._clients.plan
        if op in (READ, GET):
            return Command(self.name, self._number, op, key)
        value = f"{self.name}.{self._number}"
        if op == "append":
            value += " "
        elif plan.value_bytes:
            value = value.ljust(plan.value_bytes, ".")
        expected = self._last_seen.get(key) if op == "cas" else None
        return Command(self.name, self._number, op, key, value, expected)

    def _choose_operation(self) -> str:
        draw = self._entropy
        plan = self._clients.plan
        if plan.ops and not self._reads:
            return draw.choice(plan.ops)
        if self._reads or draw.integer(1, 100) <= plan.share_of_reads:
            return GET if plan.reads != "log" else READ
        return draw.choice(WRITES)

    def _submit_command(self, command: Command) -> None:
        clients = self._clients
        if clients.plan.session_life and command.op != GET:
            if self._session:
                command = replace(command, session=self._session)
            else:
                command = Command(self.name, 0, OPEN, "")
        self._request = command
        committed = clients.committed()
        self._required = max(clients.acknowledged, committed)
        self._is_required_committed = self._required == committed
        timeout = clients.timeout // READ_TIMEOUT_DIVISOR if self._reads else clients.timeout
        self._send_request(command, timeout)

    def _send_request(self, command: Command, timeout: int) -> None:
        self._clients.world.call(self._target, command, self.on_reply, timeout)

    def on_reply(self, response: object) -> None:
        """Handle a response or a timeout."""
        command = self._command
        request = self._request
        clients = self._clients
        assert command is not None, "received a response without a pending command"
        assert request is not None
        clients.exchanges.append(Exchange(clients.world.now, self._target, request, response))
        if type(response) is Done:
            if request.op == OPEN:
                assert isinstance(response.output, int)
                self._session = response.output
                self._submit_command(command)
            else:
                self._complete_command(command, response)
            return
        if type(response) is Expired:
            self._session = 0
            self._abandon_command()
            return
        if self._reads:
            # a read without a response has no effect, so the history leaves it out
            self._command = None
            del clients.open[self.name]
            self._schedule_next_command()
            return
        self._choose_member(response.leader if type(response) is Redirect else "")
        if type(response) is Redirect or clients.plan.retry or request.op == OPEN:
            # wait a little: there may be no leader at the moment
            clients.world.env.call_in(clients.pause, self._retry_command, command)
        else:
            self._abandon_command()

    def _choose_member(self, leader: str) -> None:
        """Choose the member for the next request: the leader if known, otherwise the next member.

        Pinned clients always use the same member.
        """
        if self._pinned:
            return
        names = self._clients.machines
        if leader in names and leader != self._target:
            self._target = leader
            return
        self._target = names[(names.index(self._target) + 1) % len(names)]

    def _abandon_command(self) -> None:
        self._clients.record_unknown_outcome(self.name)
        self._schedule_next_command()

    def _retry_command(self, command: Command) -> None:
        if self._command is command:
            self._submit_command(command)

    def _complete_command(self, command: Command, response: Done) -> None:
        self._command = None
        clients = self._clients
        if clients.world.level == "full":
            clients.world.observe(
                self._target,
                ClientAnswered(
                    client=self.name,
                    request=f"{command.op} {command.key} {command.input or ''}".rstrip(" ."),
                    output=repr(response.output),
                ),
            )
        clients.check(command, response, self._required, is_committed=self._is_required_committed)
        clients.record_completed(command, response)
        if command.op in (READ, GET) and isinstance(response.output, str | None):
            self._last_seen[command.key] = response.output
        elif command.op == "write":
            self._last_seen[command.key] = command.input
        self._schedule_next_command()

    def _schedule_next_command(self) -> None:
        pause = self._entropy.integer(0, 2 * self._mean * MILLISECOND)
        self._clients.world.env.call_in(pause, self.send_next_command, None)


class Clients:
    """The simulated clients of a run, and the shared history of their operations."""

    def __init__(self, world: SimulatedWorld, plan: Plan, entropy: Entropy) -> None:
        self.world = world
        self.plan = plan
        self.machines = plan.machines
        self.history: list[Operation] = []
        self.open: dict[int, tuple[Command, int]] = {}
        """Each client's pending command, with its start time."""
        self.exchanges: list[Exchange] = []
        self.timeout = plan.max_election_timeout * MILLISECOND
        self.pause = plan.tick * MILLISECOND
        self.closing = False
        """True once clients must not start new operations."""
        self.acknowledged = 0
        """The highest log index in a response to any client."""
        self.checks = Checks("reads see acknowledged writes", "linearizable")
        self.checks_indexes = True
        """True if `check` verifies that responses are not stale."""
        self.committed: Callable[[], int] = int
        """Returns the highest index that any member has applied, or 0 if members aren't inspected.
        """
        readers = plan.clients if plan.reads != "log" else 0
        self.read_only = range(plan.clients + 1, plan.clients + readers + 1)
        """The numbers of the additional clients that only read."""
        for name in range(1, plan.clients + readers + 1):
            reads = name in self.read_only
            client = Client(self, name, entropy.fork(f"client/{name}"), reads=reads)
            world.env.call_in(
                entropy.integer(0, plan.think * MILLISECOND), client.send_next_command, None
            )

    def check(
        self, command: Command, response: Done, min_index: int, *, is_committed: bool = False
    ) -> None:
        """Check that a response reflects all log entries up to the index `min_index`.

        Before the request, that entry was committed if `is_committed`, and otherwise acknowledged.

        Raises:
            InvariantViolated: The response is stale.
        """
        if self.checks_indexes and response.index:
            text = "stale response: the {} of {} {} reflects the log only up to entry {},"
            text += " but entry {} was {} before the request"
            role = "read-only client" if command.client in self.read_only else "client"
            status = "committed" if is_committed else "acknowledged to a client"
            values = command.op, role, command.client, response.index, min_index, status
            rule = "reads see acknowledged writes"
            holds = response.index >= min_index
            self.checks.require(rule, holds, text, *values, entry=response.index)
        self.acknowledged = max(self.acknowledged, response.index)

    def record_completed(self, command: Command, response: Done) -> None:
        """Add a completed operation to the history."""
        _, start_time = self.open.pop(command.client)
        self._add_to_history(command, start_time, self.world.now, response.output)

    def record_unknown_outcome(self, client: int) -> None:
        """Add an operation with an unknown outcome to the history."""
        command, start_time = self.open.pop(client)
        self._add_to_history(command, start_time, None, None)

    def _add_to_history(
        self, command: Command, start_time: int, end: int | None, output: Any
    ) -> None:
        request: Any = None
        op = READ if command.op == GET else command.op
        if op == "cas":
            request = [command.expected, command.input]
        elif op != READ:
            request = command.input
        self.history.append(
            Operation(
                client=command.client,
                op=op,
                key=command.key,
                input=request,
                output=output if op in (READ, "cas") else None,
                start=start_time,
                end=end,
            )
        )

    def abandon_pending(self) -> None:
        """Record all pending operations in the history with an unknown outcome."""
        for client in list(self.open):
            self.record_unknown_outcome(client)

    def check_history(self) -> bool:
        """Check the clients' operation history for linearizability.

        Pending operations are first recorded with an unknown outcome. The return value and
        exceptions are those of `check_linearizable`.
        """
        self.abandon_pending()
        if self.history:
            self.checks.count("linearizable")
        return check_linearizable(self.history)


def check_linearizable(history: Sequence[Operation]) -> bool:
    """Return True if a history is linearizable, False if the search reached its limit.

    Raises:
        InvariantViolated: the history is not linearizable.
    """
    verdict = check(history, Register(), steps=HISTORY_STEPS)
    if verdict.result == "not linearizable":
        window = verdict.window.operations if verdict.window else ()
        with_output = [operation for operation in window if operation.op in (READ, "cas")]
        last = max(with_output, key=lambda operation: operation.end or 0, default=None)
        message = _describe_linearizability_violation(verdict)
        values = (value for operation in window for value in _list_values(operation))
        raise InvariantViolated("linearizable", message, last, values=values)
    return verdict.result == "linearizable"


def _describe_linearizability_violation(verdict: Verdict) -> str:
    window = verdict.window
    if window is None:
        return "the client history has no valid linearization"
    texts = "; ".join(_format_operation(operation) for operation in window.operations)
    return f"the operations on {window.key} have no valid linearization: {texts}"


def _list_values(operation: Operation) -> list[object]:
    inputs = operation.input if operation.op == "cas" else [operation.input]
    return [*inputs, operation.output]


def _format_operation(operation: Operation) -> str:
    request = "" if operation.input is None else f" {operation.input!r}"
    output = "?" if operation.end is None else repr(operation.output)
    # The probes of the recovery phase have numbers up to 0.
    client = f"client {operation.client}" if int(operation.client) > 0 else "a probe's"
    end = "" if operation.end is None else f"{operation.end / 1e9:.3f}"
    return f"{client} {operation.op}{request} -> {output} ({operation.start / 1e9:.3f}–{end} s)"
