"""Runs one fault plan against a user's nodes, and checks the result.

A run has three phases:

1. Clients send commands while faults are injected. `view_checks.py` checks every step.
2. A connected majority (the core) is healed, and must serve clients again (`recovery.py`).
3. The client history is checked.

The verdicts are those of `hunt/raft/run.py`. A run is `unchecked` if no completed read followed an
acknowledged write, if the violation of an ignored invariant ended it, if a program modified a
shared variable, or if a required fault had no effect. In the last two cases, the outcome has a
message.

Invariants:
    I1. For a deterministic node, equal plans give equal outcomes, including digests.
    I2. A run passes only if a write was acknowledged and its register was read afterwards.
"""

from __future__ import annotations

import dataclasses
import math
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Literal, NamedTuple, get_args

from simswarm.check.history import Operation
from simswarm.hunt.planfile import format_fault
from simswarm.hunt.raft.clients import check_linearizable
from simswarm.hunt.raft.kv_state_machine import APPEND, CAS, READ, WRITE
from simswarm.hunt.raft.nemesis import Nemesis
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.recovery import RECOVERY_TIMEOUTS, STREAM_RECOVERY, check_leader_is_stable
from simswarm.hunt.raft.run import (
    LOSSY,
    NOT_RECOVERABLE,
    PASSED,
    UNCHECKED,
    UNKNOWN,
    Outcome,
    Trial,
)
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab.adapter import NO_EXCEPTION, NodeBooter
from simswarm.lab.arguments import LabError, require_type
from simswarm.lab.assumptions import require_choice
from simswarm.lab.clients import LabClients
from simswarm.lab.hangs import HANGS, detect_hangs
from simswarm.lab.hashseed import get_current_hash_seed, run_in_subprocess
from simswarm.lab.hosting import Group, HostedProgram, NodeKind, get_defaults
from simswarm.lab.recovery import LIVENESS, LabRecovery
from simswarm.lab.sharing import SharingChecker
from simswarm.lab.view_checks import ENDLESS, LabInspector, ViewChecker
from simswarm.lab.vocabulary import MakeNode, Node, Setup
from simswarm.runner.verdict.premises import MAY_FAIL_HINT
from simswarm.swarm.base.entropy import Entropy, parse_seed
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.specs import NodeRole

Promises = Literal["all", "safety"]
"""The guarantees to check. With `safety`, a cluster may become unavailable after a fault, but must
never return a wrong result.
"""
MAX_DISTINGUISHABLE_CLIENTS = 9
"""Values end in `CLIENT.NUMBER `, so no value is a substring of another as long as client ids have
one digit.
"""
ONCE = "exactly once"
KEPT = "nothing acknowledged is lost"
LINEARIZABLE = "linearizable"
UNSHARED = "members share no state"
SHOWS_LEADER = "views show a leader"
RULES_OF_VIEWS = (
    "election safety", "log matching", "leader completeness", "state machine safety",
    "terms and commits never decrease", "commits need a current-term entry",
    "committed entries are durable",
)  # fmt: skip
INVARIANTS = (
    NO_EXCEPTION, HANGS, ENDLESS, "answers", "valid replies", ONCE, KEPT, LINEARIZABLE, UNSHARED,
    *LIVENESS, "views show commits", SHOWS_LEADER, "a stable leader", *RULES_OF_VIEWS,
)  # fmt: skip


class NodeUnderTest(NamedTuple):
    """A user's node implementation, together with the settings that select which checks to run."""

    node: NodeKind
    promises: Promises = "all"
    ignore: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The name of the node's class, or the call that created the node."""
        return getattr(self.node, "__qualname__", repr(self.node))

    def run(self, plan: Plan, periodic_callback: Callable[[], None] | None = None) -> Outcome:
        """Run a fault plan against this node implementation, and return the outcome.

        `periodic_callback` is called every few steps, and may raise an exception to abort the run.
        """
        trial = LabTrial(self, plan)
        trial.watch.periodic_callback = periodic_callback
        return trial.run_plan()


def build_node_under_test(
    node: NodeKind, promises: Promises, ignore: str | Collection[str]
) -> NodeUnderTest:
    """Validate the user's arguments, and combine them into a `NodeUnderTest`.

    Raises:
        InvalidSpec: `node` or `promises` is invalid, or `ignore` names an unknown invariant.
    """
    if not callable(node):
        expected = "a node class, or the result of lab.program or lab.maelstrom"
        require_type("node", node, HostedProgram, expected)
    require_type("ignore", ignore, Iterable, "a list of names of invariants")
    if promises not in get_args(Promises):
        raise LabError(f"promises must be 'all' or 'safety', not {promises!r}")
    names = (ignore,) if isinstance(ignore, str) else tuple(ignore)
    for name in names:
        require_choice("an ignored invariant", name, INVARIANTS)
    return NodeUnderTest(node, promises, names)


def require_plan(plan: object) -> None:
    """Raise `InvalidSpec` if the argument `plan` is not a `Plan`."""
    require_type(
        "plan", plan, Plan, "a lab.Plan, such as the result of lab.read_plan(TEXT_OR_FILE)"
    )


def check_history(history: Sequence[Operation], clients: int, ignore: Collection[str] = ()) -> bool:
    """Check a client history. Return True if it is valid, or False if the check was too expensive.

    Raises:
        InvariantViolated: The history violates an invariant.
    """
    for key in dict.fromkeys(operation.key for operation in history):
        of_key = [operation for operation in history if operation.key == key]
        _check_output_types(of_key)
        for invariant, check in ((ONCE, _check_exactly_once), (KEPT, _check_no_lost_writes)):
            if clients <= MAX_DISTINGUISHABLE_CLIENTS and invariant not in ignore:
                check(of_key)
    return LINEARIZABLE in ignore or check_linearizable(history)


def _check_output_types(history: Sequence[Operation]) -> None:
    for operation in history:
        if operation.end is None:
            continue
        if operation.op == CAS and not isinstance(operation.output, bool):
            raise InvariantViolated(
                "answers",
                f"a cas must return True or False, not {operation.output!r} "
                f"(client {operation.client}, new value {operation.input[1]!r})",
                operation,
                values=(operation.output, operation.input[1]),
            )
        if operation.op == READ and not isinstance(operation.output, str | None):
            raise InvariantViolated(
                "answers",
                f"a read must return a string or None, not {operation.output!r} "
                f"(client {operation.client} read {operation.key})",
                operation,
            )


def _check_exactly_once(history: Sequence[Operation]) -> None:
    pieces = [operation for operation in history if operation.op == APPEND]
    for read in _find_completed(history, READ):
        for piece in pieces:
            if (read.output or "").count(piece.input) > 1:
                message = f"client {read.client} read {read.output!r}: the append of "
                message += f"{piece.input!r} took effect twice"
                raise InvariantViolated(ONCE, message, read, values=(read.output, piece.input))


def _check_no_lost_writes(history: Sequence[Operation]) -> None:
    reads = _find_completed(history, READ)
    for acknowledged in history:
        if acknowledged.op not in (APPEND, WRITE) or acknowledged.end is None:
            continue
        starts = (other.start for other in history if _may_overwrite(other, acknowledged))
        overwritten = min(starts, default=math.inf)
        for read in reads:
            if read.start <= acknowledged.end or acknowledged.input in (read.output or ""):
                continue
            if read.end is not None and read.end < overwritten:
                message = (
                    f"the {acknowledged.op} of {acknowledged.input!r} was acknowledged to client "
                )
                message += (
                    f"{acknowledged.client}, but is missing from a later read: {read.output!r}"
                )
                message += "; either it was lost, or the read was stale"
                raise InvariantViolated(
                    KEPT, message, read, values=(acknowledged.input, read.output)
                )


def _may_overwrite(other_operation: Operation, acknowledged_write: Operation) -> bool:
    """Return True if `other_operation` may have overwritten the acknowledged write."""
    refused = (
        other_operation.op == CAS
        and other_operation.end is not None
        and other_operation.output is False
    )
    if other_operation is acknowledged_write or other_operation.op not in (WRITE, CAS) or refused:
        return False
    return other_operation.end is None or other_operation.end >= acknowledged_write.start


def _find_completed(history: Sequence[Operation], *ops: str) -> list[Operation]:
    return [operation for operation in history if operation.op in ops and operation.end is not None]


def _has_read_after_write(history: Sequence[Operation]) -> bool:
    return any(
        read.key == write.key and write.end is not None and read.start >= write.end
        for write in _find_completed(history, WRITE, APPEND)
        for read in _find_completed(history, READ)
    )


# The step budget per member; the larger of the two rates applies. A typical node uses about 1 % of
# it.
STEPS_PER_MILLISECOND = 3
STEPS_PER_TIMEOUT = 1_200
STABLE_TIMEOUTS = 8
"""The number of election timeouts for which a stable leader must stay in office."""
_DEFAULT_MESSAGES = {
    UNKNOWN: "the clients' history was too complex to check",
    UNCHECKED: "no read followed an acknowledged write, or an ignored invariant ended the run",
}


def run_plan(
    node: NodeKind,
    plan: Plan,
    *,
    keep_trace: bool = False,
    promises: Promises = "all",
    ignore: str | Collection[str] = (),
    hash_seed: int | None = None,
) -> Outcome:
    """Run a single plan against a node implementation.

    Args:
        node: A node class, a subclass of `Process`, or the result of `program` or `maelstrom`.
        plan: The cluster settings and faults, from `read_plan`, `plans` or a `Finding`.
        keep_trace: If True, keep the trace records in `Outcome.records`.
        promises: `all`, or `safety` if the cluster needn't recover from faults.
        ignore: The names of invariants that should not be checked.
        hash_seed: The `PYTHONHASHSEED` to use. If it differs from that of the current process, the
            plan runs in a subprocess.

    Returns:
        The outcome. A violation is reported there, and not raised. If an event without `may_fail`
        had no effect, the verdict is `unchecked` rather than `passed`, and a warning is issued.
        With any verdict but `passed`, the message gives the reason.

    Raises:
        InvalidSpec: An argument is invalid, or the node returns an invalid effect or view.
        FailedPrecondition: `hash_seed` requires a subprocess, and the node can't run there.
    """
    subject = build_node_under_test(node, promises, ignore)
    require_plan(plan)
    hash_seed = None if hash_seed is None else parse_seed(hash_seed, "hash_seed")
    run = partial(_run_trial, subject, plan, keep_trace=keep_trace)
    if hash_seed is None or hash_seed == get_current_hash_seed():
        outcome = run()
    else:
        outcome = run_in_subprocess(run, getattr(node, "__module__", ""), hash_seed)
    if missed := _describe_missed_faults(plan, outcome):
        # A test that only asserts `not outcome.violated` would otherwise pass silently.
        warnings.warn(f"lab: {missed}", stacklevel=2)
    message = outcome.message or _DEFAULT_MESSAGES.get(outcome.verdict, "")
    return dataclasses.replace(outcome, message=message)


def _run_trial(subject: NodeUnderTest, plan: Plan, *, keep_trace: bool) -> Outcome:
    return LabTrial(subject, plan).run_plan(keep_trace=keep_trace)


def _describe_missed_faults(plan: Plan, outcome: Outcome) -> str | None:
    """Describe the required faults that had no effect; return None if there are none."""
    lines = [
        f"{format_fault(fault, plan)} had no effect: {reason}"
        for fault, reason in outcome.missed_faults
        if fault in plan.required
    ]
    return f"{'; '.join(lines)} ({MAY_FAIL_HINT})" if lines else None


def _compute_step_limit(plan: Plan) -> int:
    """Return the number of simulation steps after which a run is considered non-terminating."""
    long_run = (
        plan.fault_phase + plan.longest_delay + 3 * RECOVERY_TIMEOUTS * plan.max_election_timeout
    )
    by_time = STEPS_PER_MILLISECOND * (long_run + STREAM_RECOVERY // MILLISECOND)
    by_timeouts = STEPS_PER_TIMEOUT * long_run // plan.max_election_timeout
    return plan.max_steps or max(by_time, by_timeouts) * plan.members


def _has_faults(plan: Plan) -> bool:
    return bool(plan.faults) or plan.network == LOSSY or 0 < plan.core < plan.members


class LabTrial(Trial):
    """A single run of a plan against a user's nodes, with its clients, nemesis and checkers."""

    clients: LabClients

    def __init__(self, subject: NodeUnderTest, plan: Plan) -> None:
        node, self._promises, self._ignore = subject
        plan.validate()
        if not plan.ops:
            plan = get_defaults(node).clients.restrict(plan)
        transport = "datagram" if isinstance(node, HostedProgram) else plan.transport
        super().__init__(plan, NodeBooter(self.boot, plan, transport).boot)
        self.group: Group | None = None
        self._make: MakeNode
        if isinstance(node, HostedProgram):
            self.group = node.lab_group(self.world, plan)
            self._make = self.group.boot
        else:
            self._make = node
        self._is_stalled = False
        """True if the cluster didn't recover, but was not required to."""
        self._writes_before_recovery = 0
        world = self.world
        self.watch = ViewChecker(world, _compute_step_limit(plan), self._ignore)
        self.inspector = LabInspector(self.group)
        self.nemesis = Nemesis(world, replace(plan, transport=transport), self.inspector)
        self._sharing = SharingChecker()
        world.add_observer(self.watch)
        world.add_observer(self.nemesis)
        if UNSHARED not in self._ignore:
            world.add_observer(self._sharing)
        members = tuple(Member(n, name, name) for n, name in enumerate(plan.names, 1))
        for name in plan.names:
            world.add(NodeConfig(name, name, NodeRole.MANAGER, (), members))
        self.clients = LabClients(world, plan, Entropy(plan.seed, "/clients"))

    def boot(self, setup: Setup) -> Node:
        """Create the node instance for a cluster member that is starting or restarting."""
        return self._make(setup)

    def run_plan(self, *, keep_trace: bool = False) -> Outcome:
        """Run the plan to its end or to the first violation, and return the outcome."""
        outcome = super().run_plan(keep_trace=keep_trace)
        if outcome.invariant in self._ignore:  # the run couldn't go on
            outcome = dataclasses.replace(outcome, verdict=UNCHECKED, invariant="", message="")
        if missed := _describe_missed_faults(self.plan, outcome):
            outcome = dataclasses.replace(outcome, message=missed)
        if outcome.verdict == NOT_RECOVERABLE:
            reason = f"too few disks remain for a quorum (lost: {', '.join(self.nemesis.lost)})"
            message = f"{reason}; {missed}" if missed else reason
            outcome = dataclasses.replace(outcome, message=message)
        if self.group is None:
            return outcome
        name = self.group.changed_variable
        if name and not outcome.violated and UNSHARED not in self._ignore:
            message = f"the program modified `{name}`, which is shared by all members and survives "
            message += "crashes; create the variable in main(), or import its module there"
            outcome = dataclasses.replace(outcome, verdict=UNCHECKED, message=message)
        if UNSHARED not in self._ignore:
            suspects = frozenset(self.group.suspect_variables)
            outcome = dataclasses.replace(outcome, suspect_variables=suspects)
        exceptions = dict(self.group.exceptions)
        shared = self.group.shared_packages
        return dataclasses.replace(outcome, exceptions=exceptions, shared_packages=shared)

    def run_phases(self) -> str:
        """Run the fault phase and the recovery phase, check the history, and return the verdict."""
        running = self.group.manage_lifetime() if self.group else nullcontext()
        with detect_hangs(lambda: self.world.steps), running:
            verdict = self._run_faults_and_recovery()
        if not self._check_history():
            return UNKNOWN
        if verdict == PASSED and not _has_read_after_write(self.clients.history):
            return UNCHECKED
        if verdict == PASSED and not self._is_stalled and SHOWS_LEADER not in self._ignore:
            self._check_views_show_leader()
        return verdict

    def _check_views_show_leader(self) -> None:
        """Check that a view has shown a leader; otherwise the rules for leaders hold vacuously."""
        seen = self.watch.counters
        if seen["commits"] and not seen["elections"]:
            message = "entries were committed, but no view has ever had leads=True, "
            raise InvariantViolated(SHOWS_LEADER, f"{message}so elections can't be checked")

    def _run_faults_and_recovery(self) -> str:
        plan = self.plan
        self.run_fault_phase()
        self._writes_before_recovery = len(_find_completed(self.clients.history, WRITE, APPEND))
        core = self.choose_core()
        self.heal(core)
        if not self.can_recover(core):
            return NOT_RECOVERABLE
        self.clients.reachable = core  # or a member that is cut off could serve in its place
        recovery = LabRecovery(self.clients, self.watch, core, self.group)
        with self._allow_exempt_stalls():
            recovery.serve_clients()
            if self.watch.counters["views"]:
                recovery.catch_up()
        if plan.stable and self._promises == "all" and "a stable leader" not in self._ignore:
            self.nemesis.drop_delayed_messages()
            # Without views, the leader is unknown.
            leads = self._get_leader_and_term if self.watch.counters["views"] else lambda: ("", 0)
            check_leader_is_stable(
                self.world, leads, STABLE_TIMEOUTS * plan.max_election_timeout * MILLISECOND
            )
        return PASSED

    def heal(self, core: tuple[str, ...]) -> None:
        """Remove all faults from the nodes in `core`, which are then required to recover."""
        self.nemesis.heal_core(core)

    @property
    def _is_stalling_allowed(self) -> bool:
        return self._promises == "safety" and _has_faults(self.plan)

    @contextmanager
    def _allow_exempt_stalls(self) -> Iterator[None]:
        """Suppress liveness violations that the user's `ignore` or `promises` settings permit."""
        try:
            yield
        except InvariantViolated as violation:
            name = violation.invariant
            is_ignored = name in self._ignore and name in (*LIVENESS, "views show commits")
            if not is_ignored and not (self._is_stalling_allowed and name in LIVENESS):
                raise
            self._is_stalled = True

    def collect_counters(self) -> dict[str, int]:
        """Return the statistics for `Outcome.counters`."""
        history = self.clients.history
        seen = self.watch.counters
        shows_raft = seen["elections"] and seen["commits"]
        must_replicate = self.plan.members > 1 and not self._is_stalling_allowed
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
            "runs that served without a view": int(
                bool(_find_completed(history, WRITE, APPEND)) and not shows_raft
            ),
        }

    def _check_history(self) -> bool:
        self.clients.abandon_pending()
        return check_history(self.clients.history, self.plan.clients, self._ignore)

    def _get_leader_and_term(self) -> tuple[str, int]:
        name = self.inspector.find_leader(self.world)
        return name, self.watch.get_term(name)
