"""Runs one plan on a user's nodes, and returns its outcome.

    phase A   clients work on registers, the plan's faults happen     `watching.py` looks
    phase B   a connected core is healed, the rest stays bad          within a bound a write is
                                                                      answered; equal commits
    at last   every register is read; the history is judged

Verdicts are those of our own hunts: `held`, `violated`, `not recoverable`, `unknown`.

Invariants:
    I1. Equal plans give equal outcomes, digests included, if equal inputs lead to equal effects.

Not here: many runs (`search.py`), hunts of our own Raft (`hunt/run.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Literal, get_args

from simswarm.base.entropy import Entropy
from simswarm.base.errors import InvalidSpec
from simswarm.base.time import MILLISECOND, SECOND
from simswarm.check.history import Operation
from simswarm.hunt.clients import Clients, check_linearizable
from simswarm.hunt.found import InvariantViolated
from simswarm.hunt.kv_state_machine import APPEND, CAS, READ, WRITE, Command
from simswarm.hunt.nemesis import Nemesis
from simswarm.hunt.plan import Plan
from simswarm.hunt.recovery import RECOVERY_TIMEOUTS, STREAM_RECOVERY, Probe, check_stable, read_all
from simswarm.hunt.run import HELD, NOT_RECOVERABLE, UNKNOWN, Outcome, Trial
from simswarm.lab.adapter import NodeBooter
from simswarm.lab.hangs import watch_steps
from simswarm.lab.vocabulary import MakeNode
from simswarm.lab.watching import LabInspector, ViewChecker
from simswarm.model.config import Member, NodeConfig
from simswarm.model.specs import NodeRole
from simswarm.sim.world import World

Promises = Literal["all", "safety"]
"""With `safety`, a group may stop answering after a fault, but must never answer wrongly."""
LIVENESS = ("progress", "members catch up")
CLIENTS_TOLD_APART = 9
"""Pieces end in `CLIENT.NUMBER `: with one digit for the client none is part of another."""


def judge(history: Sequence[Operation], clients: int) -> bool:
    """True if a history is known to be right; False: the search took too long.

    Raises:
        InvariantViolated: it is wrong.
    """
    for key in dict.fromkeys(operation.key for operation in history):
        of_key = [one for one in history if one.key == key]
        _fitting(of_key)
        if clients <= CLIENTS_TOLD_APART:
            _once(of_key)
            _kept(of_key)
    return check_linearizable(history)


def _fitting(history: Sequence[Operation]) -> None:
    for one in history:
        if one.end is None:
            continue
        if one.op == CAS and not isinstance(one.output, bool):
            raise InvariantViolated(
                "answers",
                f"a cas is answered by true or false, not {one.output!r} "
                f"(client {one.client}, new value {one.input[1]!r})",
                one,
            )
        if one.op == READ and not isinstance(one.output, str | None):
            raise InvariantViolated(
                "answers",
                f"a read is answered by a text or None, not {one.output!r} "
                f"(client {one.client} read {one.key})",
                one,
            )


def _once(history: Sequence[Operation]) -> None:
    pieces = [one for one in history if one.op == APPEND]
    for read in _reads(history):
        for piece in pieces:
            if (read.output or "").count(piece.input) > 1:
                message = f"client {read.client} read {read.output!r}: the append of "
                message += f"{piece.input!r} took effect twice"
                raise InvariantViolated("exactly once", message, read)


def _kept(history: Sequence[Operation]) -> None:
    reads = _reads(history)
    for done in history:
        if done.op not in (APPEND, WRITE) or done.end is None:
            continue
        for read in reads:
            if read.start <= done.end or done.input in (read.output or ""):
                continue
            if not any(_may_hide(other, done, read) for other in history):
                message = f"the {done.op} of {done.input!r} was acknowledged to client "
                message += f"{done.client}, and is not in what was read later: {read.output!r}"
                raise InvariantViolated("nothing acknowledged is lost", message, read)


def _may_hide(other: Operation, done: Operation, read: Operation) -> bool:
    """True if another operation may have overwritten one before a read."""
    refused = other.op == CAS and other.end is not None and other.output is False
    if other is done or other.op not in (WRITE, CAS) or refused:
        return False
    assert read.end is not None
    return other.start <= read.end and (other.end is None or other.end >= done.start)


def _reads(history: Sequence[Operation]) -> list[Operation]:
    return [one for one in history if one.op == READ and one.end is not None]


STEPS_PER_MILLISECOND = 3
"""A member's allowance over the longest possible run; a usual node takes a hundredth of it."""
STABLE_TIMEOUTS = 8
"""Maximum election timeouts for which a leader must last."""
_LOOK = 100 * MILLISECOND
_LOOKS_A_WRITE = 10
"""Number of checks after which another write is sent, while the members still differ."""


def play(
    node: MakeNode, plan: Plan, *, keep_trace: bool = False, promises: Promises = "all"
) -> Outcome:
    """Run a plan on a user's nodes.

    Args:
        node: Makes a member from a `Setup`: usually your class.
        plan: Who takes part and what happens; `hunt` draws many.
        keep_trace: Keep the records of faults, for a story.
        promises: `safety` doesn't require that the group recovers.

    Raises:
        InvalidSpec: the plan can't be played, or your node asks for what there is not.
    """
    plan.validate()
    if promises not in get_args(Promises):
        raise InvalidSpec(f"lab: promises is 'all' or 'safety', not {promises!r}")
    return LabTrial(node, plan, promises).outcome(keep_trace=keep_trace)


def _step_limit(plan: Plan) -> int:
    """Return the number of steps after which a run counts as endless."""
    longest = plan.fault_phase + 3 * RECOVERY_TIMEOUTS * plan.max_election_timeout
    milliseconds = longest + STREAM_RECOVERY // MILLISECOND
    return plan.max_steps or STEPS_PER_MILLISECOND * milliseconds * plan.members


class LabTrial(Trial):
    """One run."""

    def __init__(self, node: MakeNode, plan: Plan, promises: Promises) -> None:
        super().__init__(plan, NodeBooter(node, plan).boot)
        self._promises = promises
        self._guesses = 0
        world = self.world
        self.watch = ViewChecker(world, _step_limit(plan))
        self.inspector = LabInspector()
        self.nemesis = Nemesis(world, plan, self.inspector)
        world.observers.extend((self.watch, self.nemesis))
        members = tuple(Member(n, name, name) for n, name in enumerate(plan.names, 1))
        for name in plan.names:
            world.add(NodeConfig(name, name, NodeRole.MANAGER, (), members))
        self.clients = Clients(world, plan, Entropy(plan.seed, "/clients"), evenly=True)

    def play(self) -> str:
        """Run the phase with faults, then the recovery of a majority; return the verdict."""
        with watch_steps(lambda: self.world.steps):
            verdict = self._run()
        return verdict if self._judge() else UNKNOWN

    def _run(self) -> str:
        plan = self.plan
        self.run_fault_phase()
        core = self.core()
        self.heal(core)
        if not self.can_recover(core):
            return NOT_RECOVERABLE
        with self._unless_safety_only():
            self._recover(core)
        with self._unless_safety_only():
            read_all(self.world, self.clients, core, self._leader)
        if plan.stable and self._promises == "all":
            # without views nobody knows the leader
            leads = self._leads if self.watch.counters["views"] else lambda: ("", 0)
            check_stable(
                self.world, leads, STABLE_TIMEOUTS * plan.max_election_timeout * MILLISECOND
            )
        return HELD

    def heal(self, core: tuple[str, ...]) -> None:
        """End the faults of the members that have to recover."""
        self.nemesis.heal_core(core)

    @contextmanager
    def _unless_safety_only(self) -> Iterator[None]:
        """Ignore a lack of progress if only safety is promised."""
        try:
            yield
        except InvariantViolated as violation:
            if self._promises == "all" or violation.invariant not in LIVENESS:
                raise

    def counters(self) -> dict[str, int]:
        """Counts for `Outcome.counters`."""
        history = self.clients.history
        return {
            **self.watch.counters,
            **self.nemesis.fired,
            "faults": sum(self.nemesis.fired.values()),
            "leader changes": max(0, self.watch.counters["elections"] - 1),
            "operations": len(history),
            "answers": sum(operation.end is not None for operation in history),
        }

    def _judge(self) -> bool:
        self.clients.give_up()
        return judge(self.clients.history, self.plan.clients)

    def _recover(self, core: tuple[str, ...]) -> None:
        """Wait until a write is answered, and all healed members have committed the same
        entries."""
        bound = RECOVERY_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND + STREAM_RECOVERY
        until = self.world.now + bound
        probe = self._write(core, 1)
        answered = 0
        while self.world.now < until:
            self.world.run(self.world.now + _LOOK)
            if probe.output is None:
                continue
            if self._is_level(core):
                return
            # a new leader may commit what it found only with something new behind it
            answered += 1
            if answered % _LOOKS_A_WRITE == 0:
                probe = self._write(core, probe.command.number + 1)
        span = f"{bound // SECOND} s after the faults of {', '.join(core)} ended"
        if not answered and probe.output is None:
            raise InvariantViolated("progress", f"no write is answered {span}")
        levels = ", ".join(f"{name} {self.watch.committed_of(name)}" for name in core)
        raise InvariantViolated(
            "members catch up", f"members still differ {span}: they have committed {levels}"
        )

    def _is_level(self, core: tuple[str, ...]) -> bool:
        """Return True if the core has the same commit index, or has no views."""
        levels = [self.watch.committed_of(name) for name in core]
        up = all(self.world.host(name).up for name in core)
        return up and all(level == levels[0] for level in levels)

    def _write(self, core: tuple[str, ...], number: int) -> Probe:
        command = Command(0, number, WRITE, "probe", str(number))
        return Probe(self.world, self.clients, core, command, self._leader)

    def _leader(self, world: World) -> str:
        # without views the leader is a guess: every other command goes to the next member instead
        self._guesses += 1
        return self.inspector.leader(world) if self._guesses % 2 else ""

    def _leads(self) -> tuple[str, int]:
        name = self.inspector.leader(self.world)
        return name, self.watch.term_of(name)
