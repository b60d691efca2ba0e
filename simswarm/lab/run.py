"""Runs one plan on a user's nodes, and returns its outcome.

    phase A   clients work on registers, the plan's faults happen     `watching.py` looks
    phase B   a connected core is healed, the rest stays bad          `recovery.py`
    at last   the history is judged

Verdicts are those of our own hunts (`held`, `violated`, `not recoverable`, `unknown`), and
`unchecked`: no answered read followed an acknowledged write although nothing was violated, the
violation of an ignored invariant has ended the run, or a program has changed a shared variable.
Only in the last case does the outcome have a message.

Invariants:
    I1. Equal plans give equal outcomes, digests included, if equal inputs lead to equal effects.
    I2. A run is `held` only if a write was acknowledged and its register was read afterwards.

Not here: many runs (`search.py`), hunts of our own Raft (`hunt/raft/run.py`).
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Literal, NamedTuple, get_args

from simswarm.check.history import Operation
from simswarm.hunt.raft.clients import check_linearizable
from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.kv_state_machine import APPEND, CAS, READ, WRITE
from simswarm.hunt.raft.nemesis import Nemesis
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.recovery import RECOVERY_TIMEOUTS, STREAM_RECOVERY, check_stable
from simswarm.hunt.raft.run import HELD, LOSSY, NOT_RECOVERABLE, UNKNOWN, Outcome, Trial
from simswarm.lab.adapter import NO_EXCEPTION, NodeBooter
from simswarm.lab.assumptions import require_choice
from simswarm.lab.clients import LabClients
from simswarm.lab.hangs import HANGS, watch_steps
from simswarm.lab.hashseed import own_hash_seed, play_elsewhere
from simswarm.lab.hosting import Group, Hosted, NodeKind, defaults_of
from simswarm.lab.recovery import LIVENESS, LabRecovery
from simswarm.lab.sharing import SharingChecker
from simswarm.lab.vocabulary import MakeNode, Node, Setup
from simswarm.lab.watching import ENDLESS, LabInspector, ViewChecker
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.specs import NodeRole

Promises = Literal["all", "safety"]
"""With `safety`, a group may stop answering after a fault, but must never answer wrongly."""
UNCHECKED = "unchecked"
CLIENTS_TOLD_APART = 9
"""Pieces end in `CLIENT.NUMBER `: with one digit for the client none is part of another."""
ONCE, KEPT, LINEARIZABLE = "exactly once", "nothing acknowledged is lost", "linearizable"
UNSHARED = "members share no state"
RULES_OF_VIEWS = (
    *("election safety", "log matching", "leader completeness", "state machine safety"),
    *("terms and commits never decrease", "commits need a current-term entry"),
    "committed entries are durable",
)
INVARIANTS = (
    *(NO_EXCEPTION, HANGS, ENDLESS, "answers", "valid replies", ONCE, KEPT, LINEARIZABLE, UNSHARED),
    *(*LIVENESS, "views show commits", "a stable leader", *RULES_OF_VIEWS),
)


class Subject(NamedTuple):
    """A user's node, and the checks that apply to it."""

    node: NodeKind
    promises: Promises = "all"
    ignore: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The name of the node's class, or the call that has made the node."""
        return getattr(self.node, "__qualname__", repr(self.node))

    def play(self, plan: Plan, meanwhile: Callable[[], None] | None = None) -> Outcome:
        """Run a plan. `meanwhile` is called now and then, and may end the run by an exception."""
        trial = LabTrial(self, plan)
        trial.watch.meanwhile = meanwhile
        return trial.outcome()


def subject_of(node: NodeKind, promises: Promises, ignore: str | Collection[str]) -> Subject:
    """Return a user's arguments as a subject.

    Raises:
        InvalidSpec: there is no such promise or invariant.
    """
    if promises not in get_args(Promises):
        raise InvalidSpec(f"lab: promises is 'all' or 'safety', not {promises!r}")
    names = (ignore,) if isinstance(ignore, str) else tuple(ignore)
    for name in names:
        require_choice("an ignored invariant", name, INVARIANTS)
    return Subject(node, promises, names)


def judge(history: Sequence[Operation], clients: int, ignore: Collection[str] = ()) -> bool:
    """True if a history is known to be right; False: the search took too long.

    Raises:
        InvariantViolated: it is wrong.
    """
    for key in dict.fromkeys(operation.key for operation in history):
        of_key = [one for one in history if one.key == key]
        _fitting(of_key)
        for invariant, check in ((ONCE, _once), (KEPT, _kept)):
            if clients <= CLIENTS_TOLD_APART and invariant not in ignore:
                check(of_key)
    return LINEARIZABLE in ignore or check_linearizable(history)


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
                raise InvariantViolated(ONCE, message, read)


def _kept(history: Sequence[Operation]) -> None:
    reads = _reads(history)
    for done in history:
        if done.op not in (APPEND, WRITE) or done.end is None:
            continue
        starts = (other.start for other in history if _may_overwrite(other, done))
        overwritten = min(starts, default=math.inf)
        for read in reads:
            if read.start <= done.end or done.input in (read.output or ""):
                continue
            if read.end is not None and read.end < overwritten:
                message = f"the {done.op} of {done.input!r} was acknowledged to client "
                message += f"{done.client}, and is not in what was read later: {read.output!r}"
                raise InvariantViolated(KEPT, message, read)


def _may_overwrite(other: Operation, done: Operation) -> bool:
    """True if another operation may take effect after one, and overwrite it."""
    refused = other.op == CAS and other.end is not None and other.output is False
    if other is done or other.op not in (WRITE, CAS) or refused:
        return False
    return other.end is None or other.end >= done.start


def _reads(history: Sequence[Operation]) -> list[Operation]:
    return [one for one in history if one.op == READ and one.end is not None]


def _writes(history: Sequence[Operation]) -> list[Operation]:
    return [one for one in history if one.op in (WRITE, APPEND) and one.end is not None]


def _has_read_after_write(history: Sequence[Operation]) -> bool:
    return any(
        read.key == write.key and write.end is not None and read.start >= write.end
        for write in _writes(history)
        for read in _reads(history)
    )


STEPS_PER_MILLISECOND, STEPS_PER_TIMEOUT = 3, 1_200
"""A member's allowance over a long run, whichever is more: a slow node may still tick often, and a
fast one has to. A usual node takes a hundredth of it."""
STABLE_TIMEOUTS = 8
"""Maximum election timeouts for which a leader must last."""


def play(
    node: NodeKind,
    plan: Plan,
    *,
    keep_trace: bool = False,
    promises: Promises = "all",
    ignore: str | Collection[str] = (),
    hash_seed: int | None = None,
) -> Outcome:
    """Run a plan on a user's nodes.

    Args:
        node: Makes a member from a `Setup`: usually your class.
        plan: Who takes part and what happens; `hunt` draws many.
        keep_trace: Keep the records of faults, for a story.
        promises: `safety` doesn't require that the group recovers from a fault.
        ignore: Invariants that aren't checked.
        hash_seed: The `PYTHONHASHSEED` of the run. If this process has another, a new one runs it.

    Raises:
        InvalidSpec: the plan can't be played, or your node asks for what there is not.
    """
    subject = subject_of(node, promises, ignore)
    if hash_seed is None or hash_seed == own_hash_seed():
        return LabTrial(subject, plan).outcome(keep_trace=keep_trace)
    again = partial(play, node, plan, keep_trace=keep_trace, promises=promises, ignore=ignore)
    return play_elsewhere(again, getattr(node, "__module__", ""), hash_seed)


def _step_limit(plan: Plan) -> int:
    """Return the number of steps after which a run counts as endless."""
    long_run = (
        plan.fault_phase + plan.longest_delay + 3 * RECOVERY_TIMEOUTS * plan.max_election_timeout
    )
    by_time = STEPS_PER_MILLISECOND * (long_run + STREAM_RECOVERY // MILLISECOND)
    by_timeouts = STEPS_PER_TIMEOUT * long_run // plan.max_election_timeout
    return plan.max_steps or max(by_time, by_timeouts) * plan.members


def _has_faults(plan: Plan) -> bool:
    return bool(plan.faults) or plan.network == LOSSY or 0 < plan.core < plan.members


class LabTrial(Trial):
    """One run."""

    clients: LabClients

    def __init__(self, subject: Subject, plan: Plan) -> None:
        node, self._promises, self._ignore = subject
        plan.validate()
        if not plan.ops:
            plan = defaults_of(node).clients.restrict(plan)
        transport = "datagram" if isinstance(node, Hosted) else plan.transport
        super().__init__(plan, NodeBooter(self.boot, plan, transport).boot)
        self.group: Group | None = None
        self._make: MakeNode
        if isinstance(node, Hosted):
            self.group = node.lab_group(self.world, plan)
            self._make = self.group.boot
        else:
            self._make = node
        self._is_stalled = False
        """True if the group didn't recover, and hadn't promised to."""
        self._writes_before_recovery = 0
        world = self.world
        self.watch = ViewChecker(world, _step_limit(plan), self._ignore)
        self.inspector = LabInspector(self.group)
        self.nemesis = Nemesis(world, plan, self.inspector)
        self._sharing = SharingChecker()
        world.observers.extend((self.watch, self.nemesis))
        if UNSHARED not in self._ignore:
            world.observers.append(self._sharing)
        members = tuple(Member(n, name, name) for n, name in enumerate(plan.names, 1))
        for name in plan.names:
            world.add(NodeConfig(name, name, NodeRole.MANAGER, (), members))
        self.clients = LabClients(world, plan, Entropy(plan.seed, "/clients"))

    def boot(self, setup: Setup) -> Node:
        """Create a member."""
        return self._make(setup)

    def outcome(self, *, keep_trace: bool = False) -> Outcome:
        """Play the plan to its end, or to the first violation."""
        outcome = super().outcome(keep_trace=keep_trace)
        if outcome.invariant in self._ignore:  # the run couldn't go on
            outcome = dataclasses.replace(outcome, verdict=UNCHECKED, invariant="", message="")
        if self.group is None:
            return outcome
        name = self.group.changed_variable
        if name and not outcome.violated and UNSHARED not in self._ignore:
            message = f"the program has changed `{name}`, which all members share and no crash "
            message += "resets; create it in main(), or import its module there"
            outcome = dataclasses.replace(outcome, verdict=UNCHECKED, message=message)
        if UNSHARED not in self._ignore:
            suspects = frozenset(self.group.suspect_variables)
            outcome = dataclasses.replace(outcome, suspect_variables=suspects)
        exceptions, shared = dict(self.group.exceptions), self.group.shared_packages
        return dataclasses.replace(outcome, exceptions=exceptions, shared_packages=shared)

    def play(self) -> str:
        """Run the phase with faults, then the recovery of a majority; return the verdict."""
        running = self.group.running() if self.group else nullcontext()
        with watch_steps(lambda: self.world.steps), running:
            verdict = self._run()
        if not self._judge():
            return UNKNOWN
        if verdict == HELD and not _has_read_after_write(self.clients.history):
            return UNCHECKED
        return verdict

    def _run(self) -> str:
        plan = self.plan
        self.run_fault_phase()
        self._writes_before_recovery = len(_writes(self.clients.history))
        core = self.core()
        self.heal(core)
        if not self.can_recover(core):
            return NOT_RECOVERABLE
        self.clients.reachable = core  # or a member that is cut off could serve in its place
        recovery = LabRecovery(self.clients, self.watch, core, self.group)
        with self._unless_excused():
            recovery.serve_clients()
            if self.watch.counters["views"]:
                recovery.catch_up()
        if plan.stable and self._promises == "all" and "a stable leader" not in self._ignore:
            self.nemesis.drop_delayed_messages()
            # without views nobody knows the leader
            leads = self._leads if self.watch.counters["views"] else lambda: ("", 0)
            check_stable(
                self.world, leads, STABLE_TIMEOUTS * plan.max_election_timeout * MILLISECOND
            )
        return HELD

    def heal(self, core: tuple[str, ...]) -> None:
        """End the faults of the members that have to recover."""
        self.nemesis.heal_core(core)

    @property
    def _may_stall(self) -> bool:
        return self._promises == "safety" and _has_faults(self.plan)

    @contextmanager
    def _unless_excused(self) -> Iterator[None]:
        """Allow a stall if progress is ignored, or after a fault if only safety is promised."""
        try:
            yield
        except InvariantViolated as violation:
            name = violation.invariant
            is_ignored = name in self._ignore and name in (*LIVENESS, "views show commits")
            if not is_ignored and not (self._may_stall and name in LIVENESS):
                raise
            self._is_stalled = True

    def counters(self) -> dict[str, int]:
        """Counts for `Outcome.counters`."""
        history, seen = self.clients.history, self.watch.counters
        shows_raft = seen["elections"] and seen["commits"]
        must_replicate = self.plan.members > 1 and not self._may_stall
        return {
            **seen,
            **self.nemesis.fired,
            "faults": sum(self.nemesis.fired.values()),
            "leader changes": max(0, seen["elections"] - 1),
            "operations": len(history),
            "answers": sum(operation.end is not None for operation in history),
            "writes before the recovery": self._writes_before_recovery,
            "unreplicated writes": self._sharing.unreplicated_writes if must_replicate else 0,
            "stalled runs": int(self._is_stalled),
            "runs that served without a view": int(bool(_writes(history)) and not shows_raft),
        }

    def _judge(self) -> bool:
        self.clients.give_up()
        return judge(self.clients.history, self.plan.clients, self._ignore)

    def _leads(self) -> tuple[str, int]:
        name = self.inspector.leader(self.world)
        return name, self.watch.term_of(name)
