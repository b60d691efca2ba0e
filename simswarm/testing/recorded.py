"""A swarm that a test controls step by step, and that can be saved as a scenario.

    swarm.docker(…), swarm.crash(…), swarm.advance(…)  ──>  scenario: events with exact times

When such a test fails, the scenario is saved, and `simswarm run FILE` brings a swarm to the same
state.

Invariants:
    I1. The scenario's run has the same digest as the recorded swarm (`replay` checks it).
    I2. Time passes in whole milliseconds. Each event happens a different number of microseconds
        later. So its effects (such as a deadline ten seconds later) never coincide with another
        event, where the order would be undefined.

The report of a failed test is built in `failures.py`.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from simswarm.runner.client import StreamingCommand
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.runner.environment import SwarmEnvironment
from simswarm.runner.results.run import Run
from simswarm.runner.verdict.premises import format_event_name
from simswarm.scenario.loading.stacks import parse_docker_action
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.entropy import parse_seed
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, Duration, Instant, format_duration
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.testing.arguments import convert_stack_argument

OFFSETS = 400
"""The number of distinct microsecond offsets that are assigned to events (I2)."""
_NAME = "recorded"
_REPEATED_CRASH = (
    "nothing crashed because every target was down already; `random(…)` also picks nodes that are "
    "down, so crash different nodes in one call, as in `random(3, managers)`, or name them"
)


class RecordedCluster(Cluster):
    """A `simswarm.Cluster` that records its events, so that its run can be saved as a scenario."""

    _shares_objects = False

    def __init__(self, managers: int = 3, workers: int = 3, seed: int = 1, **settings: Any) -> None:
        """Form a swarm.

        Args:
            managers: The number of managers.
            workers: The number of workers.
            seed: The random seed of the simulation.
            **settings: Further arguments of `simswarm.Cluster`, such as `stack`.
        """
        settings["stack"] = convert_stack_argument(settings.get("stack"))
        seed = parse_seed(seed)
        super().__init__(managers, workers, seed, **settings)
        self.seed = seed
        self.events: list[dict[str, Any]] = []
        """The events so far, as in a scenario."""
        self._stack = settings.pop("stack")
        top_level = {key: settings.pop(key, None) for key in ("env", "images")}
        begin = settings.pop("begin", None)
        cluster = {"managers": managers, "workers": workers, **settings}
        self._parts: dict[str, Any] = {"seed": seed, "cluster": cluster}
        if begin is not None:
            self._parts["begin"] = begin
        self._parts |= {key: dict(value) for key, value in top_level.items() if value is not None}
        self._action_count = -1  # a scenario numbers its events from 0

    def __repr__(self) -> str:
        return f"<swarm of seed {self.seed}, {len(self.events)} events, {self.now:.3f} s>"

    # ── time: it stops 1 ns early, because a scenario's events come first at their instant ───

    @property
    def now(self) -> float:
        """The simulated time, in seconds since the swarm was formed."""
        return self._runner.world.t / 1e9

    @property
    def env(self) -> SwarmEnvironment:
        """Unsupported, because a scenario cannot record SimPy processes. Raises `Unsupported`."""
        raise Unsupported("a recorded swarm can't run SimPy processes", "use simswarm.Cluster")

    def _advance_to(self, to: Instant) -> None:
        rounded = (to + MILLISECOND // 2) // MILLISECOND * MILLISECOND
        if rounded <= self._runner.world.t:
            rounded = (self._runner.world.t // MILLISECOND + 1) * MILLISECOND
        super()._advance_to(rounded - 1)

    def _advance_to_distinct_event_time(self) -> None:
        """Advance the clock by some microseconds, so that each event has a distinct time (I2)."""
        world = self._runner.world
        offset = len(self.events) % OFFSETS + 1
        due = world.t // MILLISECOND * MILLISECOND + offset * MICROSECOND
        super()._advance_to(max(due, world.t + MICROSECOND) - 1)

    def _wait_until_converged(self, limit: Duration) -> None:
        super()._wait_until_converged(limit - 1)  # stop just before a whole millisecond, too

    # ── actions ──────────────────────────────────────────────────────────────────────────────

    def docker(self, line: str, stdin: str | bytes = b"") -> str:
        """Run and record a docker command.

        Args:
            line: The command line, such as `"service ls"`.
            stdin: The command's standard input.

        Returns:
            The command's output.

        Raises:
            CommandFailed: The command failed. It is recorded with `may_fail`.
        """
        action = parse_docker_action(line.strip(), stdin, self._runner.scenario, self._files)
        self._action_count += 1
        self._advance_to_distinct_event_time()
        fields = action.model_dump(exclude_none=True)
        self._record_event(docker=action.command if len(fields) == 1 else fields)
        try:
            return self._run_docker(action)
        except CommandFailed:
            self.events[-1]["may_fail"] = True
            raise

    def follow(self, line: str) -> StreamingCommand:
        """Refuse to stream a command's output, because a scenario cannot record that.

        Args:
            line: The command line. It is ignored.

        Returns:
            Nothing; the method always raises.

        Raises:
            Unsupported: Always. Use `simswarm.Cluster` instead.
        """
        hint = "call docker('service logs …') repeatedly, or use simswarm.Cluster"
        raise Unsupported("a recorded swarm doesn't support streaming output with follow()", hint)

    def act(self, **action: Any) -> None:
        """Execute and record a scenario event. A refused event is not recorded.

        Args:
            **action: The event in scenario syntax, as in `act(crash="m1")`.
        """
        at = len(self.events)
        self._advance_to_distinct_event_time()
        self._record_event(**action)
        try:
            super().act(**action)
        except Exception:
            # a refused event can't be in a scenario either
            del self.events[at:]
            raise

    def _record_event(self, **action: Any) -> None:
        self.events.append({"at": format_duration(self._runner.world.t), **action})

    def find_ineffective_actions(self) -> dict[str, str]:
        """Return name → reason for each action that hasn't taken effect, although it must.

        Actions with `may_fail=True` are left out, and so are those that raised `CommandFailed`.
        """
        # A test may end right after it has injected a fault, and check the effect itself.
        end = self._runner.world.t + 1
        simulation = self._runner.simulation
        # A scenario reports such a crash in a note, but a test has no notes.
        failures = {
            firing.number: (firing.event, _REPEATED_CRASH)
            for firing in self._log.find_repeated_crashes()
        }
        for failure in simulation.find_failed_events(end):
            failures[failure.number] = (failure.event, failure.reason)
        return {
            format_event_name(event, number): reason
            for number, (event, reason) in sorted(failures.items())
            if not event.may_fail and number not in self._reported_actions
        }

    @property
    def stack_services(self) -> tuple[ServiceSpec, ...]:
        """The specs of the services in `stack`, as initially deployed."""
        return self._runner.scenario.services

    def get_latest_spec_versions(self) -> dict[str, int]:
        """Return the highest spec version of each service, including rolled-back versions.

        A task with a lower version was created before its service last changed.
        """
        known = self._view.committed.services_by_name
        services = {name: known[name].service for name in sorted(known)}
        return {
            name: max(service.spec_version or 0, service.previous_spec_version or 0)
            for name, service in services.items()
        }

    # ── as a scenario ────────────────────────────────────────────────────────────────────────

    def scenario(
        self,
        name: str = _NAME,
        *,
        title: str = "",
        expect: list[dict[str, Any]] | None = None,
        beside: Path | None = None,
    ) -> str:
        """Return the YAML source of a scenario that reproduces the run so far.

        Args:
            name: The scenario's name.
            title: The scenario's title.
            expect: Expectations to include, in scenario syntax.
            beside: The directory in which the scenario will be saved. The stack file's path is
                written relative to it. The default is the working directory.
        """
        parts: dict[str, Any] = {"simswarm": 1, "name": name}
        if title:
            parts["title"] = title
        parts |= self._parts
        if described := parts["cluster"].get("nodes"):  # some of them may never have joined
            nodes = {node: described[node] for node in described if node in self._view.nodes}
            parts["cluster"] = {**parts["cluster"], "nodes": nodes}
        if isinstance(self._stack, str):
            parts["stack"] = os.path.relpath(self._stack, beside or Path())
        elif self._stack is not None:
            parts["stack"] = dict(self._stack)
        until = self._runner.world.t // MICROSECOND * MICROSECOND
        if self.events:
            failures = self._runner.simulation.find_failed_events(until)
            failed = {failure.number for failure in failures}
            parts["events"] = [
                {**event, "may_fail": True} if number in failed else event
                for number, event in enumerate(self.events)
            ]
        if expect:
            parts["expect"] = expect
        parts["until"] = format_duration(until)
        comments = (f"# warning: {warning!r}\n" for warning in self.file_warnings)
        return "".join(comments) + format_scenario_data(parts)

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the YAML source of the scenario to save when a test fails.

        Args:
            name: The scenario's name.
            folder: The directory in which the scenario will be saved.
        """
        return self.scenario(name, beside=folder)

    def replay(self, text: str) -> tuple[Run, bool]:
        """Run a recorded scenario, and compare its execution with this swarm's.

        Args:
            text: The scenario's YAML source, as returned by `scenario`.

        Returns:
            The finished run, and a boolean that is True if its digest equals this swarm's digest.
        """
        from simswarm.api import run

        self._runner.advance(self._runner.world.t)
        replayed = run(text, shares_objects=False)
        return replayed, replayed.digest == self.digest
