"""Clients of a Raft group under test, and the history of their operations.

A client sends one command at a time, to the member that it believes to lead, or always to the same
one. Other members redirect it. After a timeout it either gives the command up, so that the outcome
is unknown, or sends it to another member with the same number; sessions (`kv_state_machine.py`)
make sure that it takes effect once. If reads need no log entry, there is the same number of clients
that only read. Each reads from one member, so that some keep asking a deposed leader.

Invariants:
    I1. An operation has an end in the history if and only if the client received an answer.
    I2. An answer reflects every entry that had been acknowledged to any client when the command was
        sent. If the members show their state (`committed`), it also reflects every applied entry.

Not here: the search for a linearization (`simswarm.check.history`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from simswarm.check.history import Operation, Register, Verdict, check
from simswarm.hunt.raft.found import Checks, InvariantViolated
from simswarm.hunt.raft.kv_state_machine import GET, OPEN, READ, Done, Expired, Redirect
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.world import World

WRITES = ("write", "append", "cas")
READ_TIMEOUT_DIVISOR = 4
"""Clients that only read have a timeout that is shorter by this factor, so that they ask a deposed
leader again before it steps down."""
HISTORY_STEPS = 200_000
"""Limit of search steps; beyond it the verdict is `unknown`."""


class Client:
    """One client."""

    def __init__(
        self, clients: Clients, name: int, entropy: Entropy, *, reads: bool = False
    ) -> None:
        """`reads`: the client only reads, always from the same member."""
        self._clients = clients
        self.name = name
        self._reads = reads
        self._pinned = reads or clients.plan.pinned
        plan = clients.plan
        self._mean = plan.think
        """Milliseconds between two commands."""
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
        """The index that the answer must reflect at least."""
        self._last_seen: dict[str, str | None] = {}

    def next(self, _: None) -> None:
        """Send a random command."""
        if not self._clients.closing:
            key = f"k{self._entropy.integer(1, self._clients.plan.keys)}"
            self._begin(self._operation(), key)

    def _begin(self, op: str, key: str) -> None:
        clients = self._clients
        self._number += 1
        self._command = command = self._make_command(op, key)
        clients.open[self.name] = (command, clients.world.now)
        self._ask(command)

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

    def _operation(self) -> str:
        draw, plan = self._entropy, self._clients.plan
        if plan.ops and not self._reads:
            return draw.choice(plan.ops)
        if self._reads or draw.integer(1, 100) <= plan.share_of_reads:
            return GET if plan.reads != "log" else READ
        return draw.choice(WRITES)

    def _ask(self, command: Command) -> None:
        clients = self._clients
        if clients.plan.session_life and command.op != GET:
            if self._session:
                command = replace(command, session=self._session)
            else:
                command = Command(self.name, 0, OPEN, "")
        self._request = command
        self._required = max(clients.acknowledged, clients.committed())
        timeout = clients.timeout // READ_TIMEOUT_DIVISOR if self._reads else clients.timeout
        self._call(command, timeout)

    def _call(self, command: Command, timeout: int) -> None:
        self._clients.world.call(self._target, command, self.on_reply, timeout)

    def on_reply(self, answer: object) -> None:
        """Handle an answer or a timeout."""
        command, request, clients = self._command, self._request, self._clients
        assert command is not None, "there is no answer without a command"
        assert request is not None
        if type(answer) is Done:
            if request.op == OPEN:
                assert isinstance(answer.output, int)
                self._session = answer.output
                self._ask(command)
            else:
                self._done(command, answer)
            return
        if type(answer) is Expired:
            self._session = 0
            self._give_up()
            return
        if self._reads:
            # an unanswered read has no effect, so the history leaves it out
            self._command = None
            del clients.open[self.name]
            self._schedule_next()
            return
        self._choose_member(answer.leader if type(answer) is Redirect else "")
        if type(answer) is Redirect or clients.plan.retry or request.op == OPEN:
            # wait a little: there may be no leader at the moment
            clients.world.env.call_in(clients.pause, self._retry, command)
        else:
            self._give_up()

    def _choose_member(self, leader: str) -> None:
        """Choose the member for the next request: the leader if it is known, else the next member.
        Pinned clients always use the same one."""
        if self._pinned:
            return
        names = self._clients.machines
        if leader in names and leader != self._target:
            self._target = leader
            return
        self._target = names[(names.index(self._target) + 1) % len(names)]

    def _give_up(self) -> None:
        self._clients.unknown(self.name)
        self._schedule_next()

    def _retry(self, command: Command) -> None:
        if self._command is command:
            self._ask(command)

    def _done(self, command: Command, answer: Done) -> None:
        self._command = None
        clients = self._clients
        if clients.world.level == "full":
            clients.world.observe(
                self._target,
                "client.answer",
                client=self.name,
                request=f"{command.op} {command.key} {command.input or ''}".rstrip(" ."),
                output=repr(answer.output),
            )
        clients.check(command, answer, self._required)
        clients.done(command, answer)
        if command.op in (READ, GET) and isinstance(answer.output, str | None):
            self._last_seen[command.key] = answer.output
        elif command.op == "write":
            self._last_seen[command.key] = command.input
        self._schedule_next()

    def _schedule_next(self) -> None:
        pause = self._entropy.integer(0, 2 * self._mean * MILLISECOND)
        self._clients.world.env.call_in(pause, self.next, None)


class Clients:
    """All clients of a run, and their common history."""

    def __init__(self, world: World, plan: Plan, entropy: Entropy) -> None:
        self.world = world
        self.plan = plan
        self.machines = plan.machines
        self.history: list[Operation] = []
        self.open: dict[int, tuple[Command, int]] = {}
        """Each client's open command, and the time when it began."""
        self.timeout = plan.max_election_timeout * MILLISECOND
        self.pause = plan.tick * MILLISECOND
        self.closing = False
        """True if clients begin no new operations."""
        self.acknowledged = 0
        """The highest index in an answer to any client."""
        self.checks = Checks("reads see acknowledged writes", "linearizable")
        self.checks_indexes = True
        """True if `check` compares the index of each answer with `acknowledged`."""
        self.committed: Callable[[], int] = int
        """Returns the highest index that a member has applied; 0 if the members don't show it."""
        readers = plan.clients if plan.reads != "log" else 0
        for name in range(1, plan.clients + readers + 1):
            reads = name > plan.clients
            client = Client(self, name, entropy.fork(f"client/{name}"), reads=reads)
            world.env.call_in(entropy.integer(0, plan.think * MILLISECOND), client.next, None)

    def check(self, command: Command, answer: Done, required: int) -> None:
        """Check that an answer reflects the entry `required` and all before it.

        Raises:
            InvariantViolated: the answer is older.
        """
        if self.checks_indexes and answer.index:
            text = "the {} of client {} was answered as of entry {};"
            text += " entry {} had been committed before"
            values = command.op, command.client, answer.index, required
            self.checks.require(
                "reads see acknowledged writes", answer.index >= required, text, *values
            )
        self.acknowledged = max(self.acknowledged, answer.index)

    def done(self, command: Command, answer: Done) -> None:
        """Add an answered operation to the history."""
        _, begun = self.open.pop(command.client)
        self._add(command, begun, self.world.now, answer.output)

    def unknown(self, client: int) -> None:
        """Add an operation with an unknown outcome to the history."""
        command, begun = self.open.pop(client)
        self._add(command, begun, None, None)

    def _add(self, command: Command, begun: int, end: int | None, output: Any) -> None:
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
                start=begun,
                end=end,
            )
        )

    def give_up(self) -> None:
        """End every operation that was not answered, with an unknown outcome."""
        for client in list(self.open):
            self.unknown(client)

    def judge(self) -> bool:
        """End all operations and check the history, as `check_linearizable` does."""
        self.give_up()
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
        raise InvariantViolated("linearizable", _explain(verdict), last)
    return verdict.result == "linearizable"


def _explain(verdict: Verdict) -> str:
    window = verdict.window
    if window is None:
        return "no order explains the answers to clients"
    texts = "; ".join(_as_text(operation) for operation in window.operations)
    return f"no order explains the answers about {window.key}: {texts}"


def _as_text(operation: Operation) -> str:
    request = "" if operation.input is None else f" {operation.input!r}"
    output = "?" if operation.end is None else repr(operation.output)
    return f"client {operation.client} {operation.op}{request} -> {output}"
