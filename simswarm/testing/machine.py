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

Strategies that generate a complete scenario up front are in `strategies.py`.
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

from simswarm.files.problems import attribute_errors_to_call
from simswarm.runner.interactive import NotConverged
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND, format_duration
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.model.objects import TaskState
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.model.strategies import StrategyFunction
from simswarm.testing.cluster import ClusterUnderTest
from simswarm.testing.failures import CheckFailed, save_if_test_fails
from simswarm.testing.workload import IMAGES, build_restore_command

SERVICES = ("web", "api")
CONTINUE_FLAGS = "--update-failure-action continue --rollback-failure-action continue"
"""The flags that make failed updates continue, so that no operator has to intervene."""
DURATIONS = ("1s", "5s", "15s", "60s")
FAULT_ACTIONS = ("crash", "pause", "partition", "link", "slow", "disk", "clock")
MAX_REPORTED = 5
"""Maximum number of violations in a message."""
_INDEX = st.integers(0, 98)
"""The strategy for choosing a node or service. Rules take the index modulo the number of
candidates, so that removing one step during shrinking does not invalidate the others.
"""


class SwarmMachine(RuleBasedStateMachine):
    """A Hypothesis state machine that applies random commands and faults to a simulated swarm.

    The rules are `deploy`, `scale`, `update`, `rollback`, `remove`, `crash`, `restart`, `pause`,
    `resume`, `partition`, `heal`, `drain`, `activate` and `advance`. The swarm's invariants are
    checked after every rule. At the end, all faults are undone and the swarm must converge within
    `settle`. Subclass it to configure the cluster, or to add rules and invariants.
    """

    managers: ClassVar[int] = 3
    """The number of managers."""
    workers: ClassVar[int] = 2
    """The number of workers."""
    stack: ClassVar[str | Path | Mapping[str, Any] | None] = None
    """A stack file, relative to the working directory, or its content. The rules then scale,
    update and roll back its replicated services, and neither deploy nor remove any."""
    env: ClassVar[Mapping[str, Any] | None] = None
    """The variables of the stack file."""
    images: ClassVar[Mapping[str, Any] | None] = None
    """The behaviour of images, as in a scenario."""
    settings_of_cluster: ClassVar[dict[str, Any]] = {}
    """Further arguments of `simswarm.Cluster`."""
    settle: ClassVar[str] = "10m"
    """The time in which the swarm must converge after all faults are undone."""

    swarm: ClusterUnderTest
    """The simulated swarm, created by `form`."""

    def __init_subclass__(cls) -> None:
        """Refuse `manager` and `worker`, which would leave the default cluster in place."""
        super().__init_subclass__()
        for name in ("manager", "worker"):
            if isinstance(vars(cls).get(name), int):
                raise InvalidSpec(f"class {cls.__name__}: did you mean '{name}s' for '{name}'?")

    def __init__(self) -> None:
        super().__init__()
        self.services: dict[str, int] = {}
        """The deployed services with their replicas."""
        self.down: list[str] = []
        self.paused: list[str] = []
        self.drained: list[str] = []
        self.is_partitioned = False
        self._expect: list[dict[str, Any]] = []
        self._not_converged = ""
        """The reason why the swarm has not converged; empty if it has."""
        self._changed: dict[str, None] = {}
        """The services that rules have scaled, updated or rolled back."""
        self._has_fault = False
        self._check_again: Callable[[], None] | None = None
        """A callback that repeats the last invariant check; None if run without Hypothesis."""
        self._outer_error = sys.exception()

    @initialize(seed=st.integers(0, (1 << 16) - 1))
    def form(self, seed: int) -> None:
        """Create the swarm and, if `stack` is set, deploy it and wait for convergence.

        Args:
            seed: The random seed of the simulation.

        Raises:
            InvalidSpec: `settings_of_cluster` repeats a class attribute, such as `managers`.
        """
        own = {"stack": self.stack, "env": self.env, "images": self.images}
        for name in self.settings_of_cluster:
            if name in ("managers", "workers") or own.get(name) is not None:
                raise InvalidSpec(
                    f"settings_of_cluster: '{name}' conflicts with the class attribute {name}; "
                    "set only the attribute"
                )
        with attribute_errors_to_call(f"class {type(self).__name__}"):
            settings = own | self.settings_of_cluster
            self.swarm = ClusterUnderTest(self.managers, self.workers, seed, **settings)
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
        """The names of all nodes, managers first."""
        managers = [f"m{number}" for number in range(1, self.managers + 1)]
        return managers + [f"w{number}" for number in range(1, self.workers + 1)]

    def do(self, **action: Any) -> None:
        """Execute and record a scenario event.

        If the event's command fails, the example fails with `CommandFailed` once time has advanced.
        Pass `may_fail=True` if a fault may break the command, as the built-in rules do. A `crash`,
        `pause`, `partition` or `link` is undone at the end; other faults need `for`.

        Args:
            **action: The event in scenario syntax, as in `self.do(crash="m1")`.
        """
        self._has_fault |= any(name in action for name in FAULT_ACTIONS)
        with self._attach_scenario_to_failure():
            self.swarm.act(**action)
        if "for" not in action:
            self._remember_fault(action)

    def _remember_fault(self, action: Mapping[str, Any]) -> None:
        """Record a fault that doesn't end by itself, so that `teardown` undoes it."""
        if "partition" in action or "link" in action:
            self.is_partitioned = True
        if "crash" not in action and "pause" not in action:
            return
        events = [record for record in self.swarm.trace if isinstance(record, EventFired)]
        stopped = self.down if "crash" in action else self.paused
        stopped += [name for name in events[-1].targets if name not in stopped]

    def _undo_fault(self, **action: Any) -> None:
        """End a fault after a second, because the previous rule may only just have injected it."""
        with self._attach_scenario_to_failure():
            self.swarm.advance("1s")
        self.do(**action)

    # ── services ─────────────────────────────────────────────────────────────────────────────

    @precondition(lambda self: self.stack is None and len(self.services) < len(SERVICES))
    @rule(replicas=st.integers(1, 4))
    def deploy(self, replicas: int) -> None:
        """Create a new replicated service.

        Args:
            replicas: The number of replicas.
        """
        name = next(name for name in SERVICES if name not in self.services)
        self.services[name] = replicas
        flags = f"--name {name} --replicas {replicas} {CONTINUE_FLAGS}"
        self.do(docker=f"service create {flags} {IMAGES[0]}", may_fail=True)

    @precondition(lambda self: self.services)
    @rule(index=_INDEX, replicas=st.integers(0, 6))
    def scale(self, index: int, replicas: int) -> None:
        """Change a service's number of replicas.

        Args:
            index: Selects the service, modulo the number of services.
            replicas: The new number of replicas.
        """
        name = self._choose_service_to_change(index)
        self.services[name] = replicas
        self.do(scale={name: replicas}, may_fail=True)

    @precondition(lambda self: self.services)
    @rule(index=_INDEX, image=st.sampled_from(IMAGES[::-1]))
    def update(self, index: int, image: str) -> None:
        """Update a service to another image, or force an update if the service is from `stack`.

        Args:
            index: Selects the service, modulo the number of services.
            image: The new image. It is ignored if `stack` is set.
        """
        change = {"image": image} if self.stack is None else {"force": True}
        self.do(update={"service": self._choose_service_to_change(index), **change}, may_fail=True)

    @precondition(lambda self: self.services)
    @rule(index=_INDEX)
    def rollback(self, index: int) -> None:
        """Roll a service back to its previous spec.

        Args:
            index: Selects the service, modulo the number of services.
        """
        self.do(rollback=self._choose_service_to_change(index), may_fail=True)

    def _choose_service_to_change(self, index: int) -> str:
        name = _pick_name(list(self.services), index)
        self._changed[name] = None
        return name

    @precondition(lambda self: self.stack is None and self.services)
    @rule(index=_INDEX)
    def remove(self, index: int) -> None:
        """Remove a service.

        Args:
            index: Selects the service, modulo the number of services.
        """
        name = _pick_name(list(self.services), index)
        del self.services[name]
        self.do(remove={"service": name}, may_fail=True)

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    @precondition(lambda self: len(self.down) < len(self.nodes))
    @rule(index=_INDEX, lose=st.sampled_from(("nothing", "unsynced")))
    def crash(self, index: int, lose: str) -> None:
        """Crash a node.

        Args:
            index: Selects the node, modulo the number of nodes that are up.
            lose: The data that the node loses: `"nothing"`, or its `"unsynced"` writes.
        """
        name = _pick_name([name for name in self.nodes if name not in self.down], index)
        self.down.append(name)
        if name in self.paused:
            self.paused.remove(name)
        self.do(crash={"target": name, "lose": lose})

    @precondition(lambda self: self.down)
    @rule(index=_INDEX)
    def restart(self, index: int) -> None:
        """Restart a crashed node.

        Args:
            index: Selects the node, modulo the number of crashed nodes.
        """
        name = _pick_name(self.down, index)
        self.down.remove(name)
        self.do(restart=name)

    @precondition(lambda self: len(self.down) + len(self.paused) < len(self.nodes))
    @rule(index=_INDEX)
    def pause(self, index: int) -> None:
        """Pause a node's process.

        Args:
            index: Selects the node, modulo the number of running nodes.
        """
        stopped = (*self.down, *self.paused)
        name = _pick_name([name for name in self.nodes if name not in stopped], index)
        self.paused.append(name)
        self.do(pause=name)

    @precondition(lambda self: self.paused)
    @rule(index=_INDEX)
    def resume(self, index: int) -> None:
        """Resume a paused node.

        Args:
            index: Selects the node, modulo the number of paused nodes.
        """
        name = _pick_name(self.paused, index)
        self.paused.remove(name)
        self._undo_fault(resume=name)

    @rule(index=_INDEX)
    def drain(self, index: int) -> None:
        """Drain a node.

        Args:
            index: Selects the node, modulo the number of nodes.
        """
        name = _pick_name(self.nodes, index)
        if name not in self.drained:
            self.drained.append(name)
        self.do(drain=name, may_fail=True)

    @precondition(lambda self: self.drained)
    @rule(index=_INDEX)
    def activate(self, index: int) -> None:
        """Make a drained node active again.

        Args:
            index: Selects the node, modulo the number of drained nodes.
        """
        name = _pick_name(self.drained, index)
        self.drained.remove(name)
        self.do(activate=name, may_fail=True)

    # ── network and time ─────────────────────────────────────────────────────────────────────

    @precondition(lambda self: len(self.nodes) > 1)
    @rule(data=st.data())
    def partition(self, data: st.DataObject) -> None:
        """Partition the network into two groups of nodes.

        Args:
            data: The Hypothesis data object from which the nodes of the smaller group are drawn.
        """
        nodes = self.nodes
        apart = data.draw(
            st.lists(st.sampled_from(nodes), min_size=1, max_size=len(nodes) // 2, unique=True)
        )
        self.do(partition=[sorted(apart)])

    @precondition(lambda self: self.is_partitioned)
    @rule()
    def heal(self) -> None:
        """Undo all network faults."""
        self.is_partitioned = False
        self._undo_fault(heal="all")

    @rule(span=st.sampled_from(DURATIONS))
    def advance(self, span: str) -> None:
        """Advance the simulated clock.

        Args:
            span: The duration, such as `"15s"`.
        """
        with self._attach_scenario_to_failure():
            self.swarm.advance(span)

    # ── invariants ───────────────────────────────────────────────────────────────────────────

    @invariant()
    def invariants_of_the_swarm_hold(self) -> None:
        """Check simswarm's built-in invariants.

        Raises:
            AssertionError: An invariant has been violated.
        """
        if broken := self.swarm.violations[:MAX_REPORTED]:
            raise CheckFailed("; ".join(f"{name}: {violation}" for name, violation in broken))

    def check_invariants(self, *args: Any) -> None:
        """Check all invariants, including those of subclasses.

        Args:
            *args: Hypothesis's internal arguments, which are passed on to the base class.
        """
        self._check_again = partial(self.check_invariants, *args)
        with self._attach_scenario_to_failure():
            super().check_invariants(*args)

    def teardown(self) -> None:
        """Undo all faults, and check that the swarm converges within `settle`."""
        # hypothesis also calls this after a failure, whose scenario must end where it failed
        has_failed = sys.exception() is not self._outer_error
        if has_failed or not hasattr(self, "swarm") or self.swarm.violations:
            return
        self._crash_node_if_no_fault_injected()
        if self.is_partitioned:
            self._undo_fault(heal="all")
        if self.paused:
            self._undo_fault(resume=list(self.paused))
        if self.down:
            self.do(restart=list(self.down))
        if self.drained:
            self.advance("60s")  # until there is a leader again
            self.do(activate=list(self.drained), may_fail=True)
        if self.stack is not None:
            self._restore_stack()
        self._require_convergence("of healing")

    def _crash_node_if_no_fault_injected(self) -> None:
        """Crash a node if no rule has injected a fault yet, so that the example tests a fault.

        Without this, about a third of all examples would contain no fault.
        """
        may_crash = type(self).crash is SwarmMachine.crash
        if may_crash and not self._has_fault and self._check_again is not None:
            self.crash(index=self.swarm.seed, lose="unsynced")
            with self._attach_scenario_to_failure():
                self.swarm.advance("15s")
            self._check_again()

    def _restore_stack(self) -> None:
        """Restore the stack's original service specs, since added replicas may not fit."""
        for spec in self.swarm.stack_services:
            if spec.name in self._changed:
                self.do(docker={"command": build_restore_command(spec), "retry": "1s"})

    def _require_convergence(self, since: str) -> None:
        with self._attach_scenario_to_failure():
            if not self._wait_for_convergence() and (
                forgotten := self._find_services_with_dropped_tasks()
            ):
                for name in forgotten:
                    self.do(update={"service": name, "force": True}, may_fail=True)
                self._wait_for_convergence()
            # A violation is the likely cause if the swarm doesn't converge, so report it first.
            self.invariants_of_the_swarm_hold()
            if self._not_converged:
                raise CheckFailed(f"within {self.settle} {since}: {self._not_converged}")

    def _wait_for_convergence(self) -> bool:
        since = format_duration(round(self.swarm.now * SECOND))
        self._expect = [{"converged": {"after": since, "within": self.settle}}]
        self._not_converged = ""
        try:
            self.swarm.advance(self.settle, until="converged")
        except NotConverged as error:
            self._not_converged = str(error)
        # Without a service, `converged` would be undecided in the saved scenario.
        if not self.swarm.get_latest_spec_versions():
            awaited = self.nodes if self._not_converged else []
            ready = [f"nodes.{name}.up && nodes.{name}.status == 'ready'" for name in awaited]
            self._expect = [{"at_end": " && ".join(["raft.leader != ''", *ready])}]
        return not self._not_converged

    def _find_services_with_dropped_tasks(self) -> list[str]:
        """Return the services with tasks that were pending when the service was changed.

        Swarm's scheduler drops such tasks, so an operator must force an update.
        """
        return [
            name
            for name, newest in self.swarm.get_latest_spec_versions().items()
            if any(
                task.status.state < TaskState.ASSIGNED and (task.spec_version or 0) < newest
                for task in self.swarm.tasks(name)
            )
        ]

    # ── failures ─────────────────────────────────────────────────────────────────────────────

    @property
    def file_warnings(self) -> tuple[str, ...]:
        """The warnings about private files that the swarm has read."""
        return self.swarm.file_warnings

    @property
    def strategy(self) -> StrategyFunction | None:
        """The user's function that places the tasks, or None for a built-in strategy."""
        return self.swarm.strategy

    def scenario_text(self, name: str = "falsifying", folder: Path | None = None) -> str:
        """Return the YAML source of a scenario that reproduces the steps so far.

        Args:
            name: The scenario's name.
            folder: The directory that stack file paths are relative to. The default is the working
                directory.
        """
        return self.swarm.scenario(name, expect=self._expect, beside=folder)

    @contextmanager
    def _attach_scenario_to_failure(self) -> Iterator[None]:
        """Add the scenario that reproduces a failure to its report."""
        try:
            yield
        except InvalidSpec:
            raise
        except Exception as error:
            if hasattr(self, "swarm"):
                error.add_note("falsifying scenario:\n" + self.scenario_text())
            raise


def _pick_name(names: list[str], index: int) -> str:
    return names[index % len(names)]
