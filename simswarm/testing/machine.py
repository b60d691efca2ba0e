"""A hypothesis state machine that alternates an operator's commands and faults on one swarm.

    class TestSwarm(SwarmMachine.TestCase): …          or   TestSwarm = SwarmMachine.TestCase

    class Mine(SwarmMachine):
        managers, workers = 5, 0
        @invariant()
        def few_elections(self): assert self.swarm.state["raft"]["term"] < 20

All invariants of the swarm are checked after every rule. At the end of each run, all faults are
undone, and the swarm must converge within `settle`. A failed run is printed as a scenario, which
`simswarm run` reproduces.

Subclasses can add and override rules (`crash = None` removes one), or restrict them by
preconditions. If no rule has injected a fault, the run ends with the crash of one node, unless the
subclass has replaced or removed the rule `crash`.

Invariants:
    I1. The machine depends only on the choices of hypothesis, so with `derandomize` every run is
        the same.

Not here: whole scenarios generated at once (`strategies.py`).
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from simswarm.files.problems import errors_at
from simswarm.runner.cluster import NotConverged
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, format_duration
from simswarm.swarm.model.objects import TaskState
from simswarm.swarm.model.specs import Replicated
from simswarm.testing.failures import CheckFailed, save_if_test_fails
from simswarm.testing.recorded import RecordedCluster
from simswarm.testing.workload import IMAGES, restoring_command

SERVICES = ("web", "api")
CONTINUE_FLAGS = "--update-failure-action continue --rollback-failure-action continue"
"""These services continue updates that fail, so that no operator has to act."""
DURATIONS = ("1s", "5s", "15s", "60s")
FAULT_ACTIONS = ("crash", "pause", "partition", "link", "slow", "disk", "clock")
MAX_REPORTED = 5
"""Maximum number of violations in a message."""
_INDEX = st.integers(0, 98)
"""A node, as a number modulo the number of nodes. Removing one choice changes no other."""


class SwarmMachine(RuleBasedStateMachine):
    """Rules: deploy, scale, update, rollback, remove, crash, restart, pause, resume, partition,
    heal, drain, activate, advance."""

    managers: ClassVar[int] = 3
    workers: ClassVar[int] = 2
    stack: ClassVar[str | Path | Mapping[str, Any] | None] = None
    """A stack file, relative to the current folder, or its content. The rules then scale, update
    and roll back its replicated services, and neither deploy nor remove any."""
    env: ClassVar[Mapping[str, Any] | None] = None
    """The variables of the stack file."""
    images: ClassVar[Mapping[str, Any] | None] = None
    """The behaviour of images, as in a scenario."""
    settings_of_cluster: ClassVar[dict[str, Any]] = {}
    """Further arguments of `simswarm.Cluster`."""
    settle: ClassVar[str] = "10m"
    """The time in which the swarm must converge after all faults are undone."""

    swarm: RecordedCluster

    def __init__(self) -> None:
        super().__init__()
        self.services: dict[str, int] = {}
        """The deployed services with their replicas."""
        self.down: list[str] = []
        self.paused: list[str] = []
        self.drained: list[str] = []
        self.is_cut = False
        self._expect: list[dict[str, Any]] = []
        self._not_converged = ""
        """The reason why the swarm has not converged; empty if it has."""
        self._changed: dict[str, None] = {}
        """The services that rules have scaled, updated or rolled back."""
        self._has_fault = False
        self._check_again: Callable[[], None] | None = None
        """Repeats hypothesis's last check of the invariants; None if the machine is run by hand."""
        self._outer_error = sys.exception()

    @initialize(seed=st.integers(0, (1 << 16) - 1))
    def form(self, seed: int) -> None:
        """Start a swarm."""
        own = {"stack": self.stack, "env": self.env, "images": self.images}
        with errors_at(f"class {type(self).__name__}"):
            settings = own | self.settings_of_cluster
            self.swarm = RecordedCluster(self.managers, self.workers, seed, **settings)
        save_if_test_fails(self)
        if self.stack is not None:
            self._require_convergence("of deploying the stack")
            self.services = {
                spec.name: spec.mode.replicas
                for spec in self.swarm.stack_services
                if isinstance(spec.mode, Replicated)
            }

    @property
    def nodes(self) -> list[str]:
        """All nodes, managers first."""
        managers = [f"m{number}" for number in range(1, self.managers + 1)]
        return managers + [f"w{number}" for number in range(1, self.workers + 1)]

    def do(self, **action: Any) -> None:
        """Execute an event of a scenario: `self.do(crash="m1")`."""
        self._has_fault |= any(name in action for name in FAULT_ACTIONS)
        with self._reproducible():
            self.swarm.act(**action)

    # ── services ─────────────────────────────────────────────────────────────────────────────

    @precondition(lambda self: self.stack is None and len(self.services) < len(SERVICES))
    @rule(replicas=st.integers(1, 4))
    def deploy(self, replicas: int) -> None:
        """Deploy another service."""
        name = next(name for name in SERVICES if name not in self.services)
        self.services[name] = replicas
        flags = f"--name {name} --replicas {replicas} {CONTINUE_FLAGS}"
        self.do(docker=f"service create {flags} {IMAGES[0]}")

    @precondition(lambda self: self.services)
    @rule(which=_INDEX, replicas=st.integers(0, 6))
    def scale(self, which: int, replicas: int) -> None:
        """Change a service's number of replicas."""
        name = self._service_to_change(which)
        self.services[name] = replicas
        self.do(scale={name: replicas})

    @precondition(lambda self: self.services)
    @rule(which=_INDEX, image=st.sampled_from(IMAGES[::-1]))
    def update(self, which: int, image: str) -> None:
        """Change a service's image; for a service of `stack`, replace its tasks."""
        change = {"image": image} if self.stack is None else {"force": True}
        self.do(update={"service": self._service_to_change(which), **change})

    @precondition(lambda self: self.services)
    @rule(which=_INDEX)
    def rollback(self, which: int) -> None:
        """Restore a service's previous spec."""
        self.do(rollback=self._service_to_change(which))

    def _service_to_change(self, which: int) -> str:
        name = _pick(list(self.services), which)
        self._changed[name] = None
        return name

    @precondition(lambda self: self.stack is None and self.services)
    @rule(which=_INDEX)
    def remove(self, which: int) -> None:
        """Remove a service."""
        name = _pick(list(self.services), which)
        del self.services[name]
        self.do(remove={"service": name})

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    @precondition(lambda self: len(self.down) < len(self.nodes))
    @rule(which=_INDEX, lose=st.sampled_from(("nothing", "unsynced")))
    def crash(self, which: int, lose: str) -> None:
        """Crash a node."""
        name = _pick([name for name in self.nodes if name not in self.down], which)
        self.down.append(name)
        if name in self.paused:
            self.paused.remove(name)
        self.do(crash={"target": name, "lose": lose})

    @precondition(lambda self: self.down)
    @rule(which=_INDEX)
    def restart(self, which: int) -> None:
        """Restart a crashed node."""
        name = _pick(self.down, which)
        self.down.remove(name)
        self.do(restart=name)

    @precondition(lambda self: len(self.down) + len(self.paused) < len(self.nodes))
    @rule(which=_INDEX)
    def pause(self, which: int) -> None:
        """Pause a node's process."""
        stopped = (*self.down, *self.paused)
        name = _pick([name for name in self.nodes if name not in stopped], which)
        self.paused.append(name)
        self.do(pause=name)

    @precondition(lambda self: self.paused)
    @rule(which=_INDEX)
    def resume(self, which: int) -> None:
        """Resume a paused node."""
        name = _pick(self.paused, which)
        self.paused.remove(name)
        self.do(resume=name)

    @rule(which=_INDEX)
    def drain(self, which: int) -> None:
        """Drain a node."""
        name = _pick(self.nodes, which)
        if name not in self.drained:
            self.drained.append(name)
        self.do(drain=name)

    @precondition(lambda self: self.drained)
    @rule(which=_INDEX)
    def activate(self, which: int) -> None:
        """Make a drained node active again."""
        name = _pick(self.drained, which)
        self.drained.remove(name)
        self.do(activate=name)

    # ── network and time ─────────────────────────────────────────────────────────────────────

    @precondition(lambda self: len(self.nodes) > 1)
    @rule(data=st.data())
    def partition(self, data: st.DataObject) -> None:
        """Split the network into two parts."""
        nodes = self.nodes
        apart = data.draw(
            st.lists(st.sampled_from(nodes), min_size=1, max_size=len(nodes) // 2, unique=True)
        )
        self.is_cut = True
        self.do(partition=[sorted(apart)])

    @precondition(lambda self: self.is_cut)
    @rule()
    def heal(self) -> None:
        """Undo all network faults."""
        self.is_cut = False
        self.do(heal="all")

    @rule(span=st.sampled_from(DURATIONS))
    def advance(self, span: str) -> None:
        """Let time pass."""
        with self._reproducible():
            self.swarm.advance(span)

    # ── invariants ───────────────────────────────────────────────────────────────────────────

    @invariant()
    def invariants_of_the_swarm_hold(self) -> None:
        """Check the swarm's own invariants."""
        if broken := self.swarm.violations[:MAX_REPORTED]:
            raise CheckFailed("; ".join(f"{name}: {violation}" for name, violation in broken))

    def check_invariants(self, *args: Any) -> None:
        """Check all invariants, including those of subclasses."""
        self._check_again = partial(self.check_invariants, *args)
        with self._reproducible():
            super().check_invariants(*args)

    def teardown(self) -> None:
        """Undo all faults; then the swarm must converge."""
        # hypothesis also calls this after a failure, whose scenario must end where it failed
        has_failed = sys.exception() is not self._outer_error
        if has_failed or not hasattr(self, "swarm") or self.swarm.violations:
            return
        self._ensure_fault()
        if self.is_cut:
            self.do(heal="all")
        if self.paused:
            self.do(resume=list(self.paused))
        if self.down:
            self.do(restart=list(self.down))
        if self.drained:
            self.advance("60s")  # until there is a leader again
            self.do(activate=list(self.drained))
        if self.stack is not None:
            self._restore_stack()
        self._require_convergence("of healing")

    def _ensure_fault(self) -> None:
        """Crash a node if no rule has injected a fault, as happens in a third of all runs."""
        may_crash = type(self).crash is SwarmMachine.crash
        if may_crash and not self._has_fault and self._check_again is not None:
            self.crash(which=self.swarm.seed, lose="unsynced")
            with self._reproducible():
                self.swarm.advance("15s")
            self._check_again()

    def _restore_stack(self) -> None:
        """Undo the changes to the stack's services, whose replicas may not fit the nodes."""
        for spec in self.swarm.stack_services:
            if spec.name in self._changed:
                self.do(docker={"command": restoring_command(spec), "retry": "1s"})

    def _require_convergence(self, since: str) -> None:
        with self._reproducible():
            if not self._converges() and (forgotten := self._services_with_dropped_tasks()):
                for name in forgotten:
                    self.do(update={"service": name, "force": True})
                self._converges()
            if self._not_converged:
                raise CheckFailed(f"within {self.settle} {since}: {self._not_converged}")
            self.invariants_of_the_swarm_hold()

    def _converges(self) -> bool:
        since = format_duration(round(self.swarm.now * 1000) * MILLISECOND)
        self._expect = [{"converged": {"after": since, "within": self.settle}}]
        self._not_converged = ""
        try:
            self.swarm.advance(self.settle, until="converged")
        except NotConverged as error:
            self._not_converged = str(error)
        return not self._not_converged

    def _services_with_dropped_tasks(self) -> list[str]:
        """Return the services with tasks that were pending when the service was changed. Swarm's
        scheduler drops such tasks, so an operator must force an update."""
        return [
            name
            for name, newest in self.swarm.newest_specs().items()
            if any(
                task.status.state < TaskState.ASSIGNED and (task.spec_version or 0) < newest
                for task in self.swarm.tasks(name)
            )
        ]

    # ── failures ─────────────────────────────────────────────────────────────────────────────

    @property
    def file_warnings(self) -> tuple[str, ...]:
        """Warnings of the private files that the swarm has read."""
        return self.swarm.file_warnings

    def scenario_text(self, name: str = "falsifying", folder: Path | None = None) -> str:
        """Return the events so far as a scenario."""
        return self.swarm.scenario(name, expect=self._expect, beside=folder)

    @contextmanager
    def _reproducible(self) -> Iterator[None]:
        """Add the scenario that reproduces a failure to its report."""
        try:
            yield
        except InvalidSpec:
            raise
        except Exception as error:
            if hasattr(self, "swarm"):
                error.add_note("falsifying scenario:\n" + self.scenario_text())
            raise


def _pick(names: list[str], which: int) -> str:
    return names[which % len(names)]
