"""A swarm that a test controls step by step, and that can be saved as a scenario.

    swarm.docker(…), swarm.crash(…), swarm.advance(…)  ──>  scenario: events with exact times

When such a test fails, the scenario is saved, and `simswarm run FILE` brings a swarm to the same
state.

Invariants:
    I1. The scenario's run has the same digest as the recorded swarm (`replay` checks it).
    I2. Time passes in whole milliseconds. Each event happens a different number of microseconds
        later. So its effects (such as a deadline ten seconds later) never coincide with another
        event, where the order would be undefined.

Not here: the report of a failed test (`failures.py`).
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from simswarm.runner.client import StreamingCommand
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.runner.environment import SwarmEnvironment
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.stacks import parse_docker_action
from simswarm.scenario.loading.write import as_file
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, Duration, Instant, format_duration
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.testing.arguments import stack_setting

OFFSETS = 400
"""Number of different microseconds for events."""
_NAME = "steered"


class RecordedCluster(Cluster):
    """A `simswarm.Cluster` that records its events."""

    _shares_objects = False

    def __init__(self, managers: int = 3, workers: int = 3, seed: int = 1, **settings: Any) -> None:
        """Start a swarm; see `simswarm.Cluster`."""
        settings["stack"] = stack_setting(settings.get("stack"))
        super().__init__(managers, workers, seed, **settings)
        self.seed = seed
        self.events: list[dict[str, Any]] = []
        """The events so far, as in a scenario."""
        self._stack = settings.pop("stack")
        given = {key: settings.pop(key, None) for key in ("env", "images")}
        begin = settings.pop("begin", None)
        cluster = {"managers": managers, "workers": workers, **settings}
        self._parts: dict[str, Any] = {"seed": seed, "cluster": cluster}
        if begin is not None:
            self._parts["begin"] = begin
        self._parts |= {key: dict(value) for key, value in given.items() if value is not None}
        self._action_count = -1  # a scenario numbers its events from 0

    def __repr__(self) -> str:
        return f"<swarm of seed {self.seed}, {len(self.events)} events, {self.now:.3f} s>"

    # ── time: it stops 1 ns early, because a scenario's events come first at their instant ───

    @property
    def now(self) -> float:
        """Seconds since the swarm was up."""
        return self._runner.world.t / 1e9

    @property
    def env(self) -> SwarmEnvironment:
        """Refuse processes: no scenario can contain them, so a failure couldn't be reproduced."""
        raise Unsupported("a recorded swarm can't run processes", "use simswarm.Cluster")

    def _advance_to(self, to: Instant) -> None:
        whole = (to + MILLISECOND // 2) // MILLISECOND * MILLISECOND
        if whole <= self._runner.world.t:
            whole = (self._runner.world.t // MILLISECOND + 1) * MILLISECOND
        super()._advance_to(whole - 1)

    def _advance_to_event(self) -> None:
        """Advance by some microseconds, a different number for every event (I2)."""
        world = self._runner.world
        offset = len(self.events) % OFFSETS + 1
        due = world.t // MILLISECOND * MILLISECOND + offset * MICROSECOND
        super()._advance_to(max(due, world.t + MICROSECOND) - 1)

    def _wait_until_converged(self, limit: Duration) -> None:
        super()._wait_until_converged(limit - 1)  # stop just before a whole millisecond, too

    # ── actions ──────────────────────────────────────────────────────────────────────────────

    def docker(self, line: str, stdin: str | bytes = b"") -> str:
        """Run a docker command line and return its output; see `simswarm.Cluster`."""
        action = parse_docker_action(line.strip(), stdin, self._runner.scenario, self._files)
        self._action_count += 1
        self._advance_to_event()
        written = action.model_dump(exclude_none=True)
        self._record_event(docker=action.command if len(written) == 1 else written)
        try:
            return self._run_docker(action)
        except CommandFailed:
            self.events[-1]["may_fail"] = True
            raise

    def follow(self, line: str) -> StreamingCommand:
        """Refuse the command: no scenario can contain it, so a failure couldn't be reproduced."""
        hint = "ask for docker('service logs …') again, or use simswarm.Cluster"
        raise Unsupported("a recorded swarm can't be followed", hint)

    def act(self, **action: Any) -> None:
        """Execute an event of a scenario now."""
        at = len(self.events)
        self._advance_to_event()
        self._record_event(**action)
        try:
            super().act(**action)
        except Exception:
            # a refused event can't be in a scenario either
            del self.events[at:]
            raise

    def _record_event(self, **action: Any) -> None:
        self.events.append({"at": format_duration(self._runner.world.t), **action})

    @property
    def stack_services(self) -> tuple[ServiceSpec, ...]:
        """The services of `stack`, as its file has them."""
        return self._runner.scenario.services

    def newest_specs(self) -> dict[str, int]:
        """Return the highest version of each service's spec, including ones that were rolled back.
        A task with a lower one has seen its service change."""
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
        """Return the text of a scenario that repeats the run so far.

        Args:
            name: the scenario's name.
            title: the scenario's title.
            expect: its expectations.
            beside: the folder of the scenario's file; paths of stack files are relative to it.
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
        if self.events:
            failed = {failure.number for failure in self._runner.simulation.find_failed_events()}
            parts["events"] = [
                {**event, "may_fail": True} if number in failed else event
                for number, event in enumerate(self.events)
            ]
        if expect:
            parts["expect"] = expect
        parts["until"] = format_duration(self._runner.world.t // MICROSECOND * MICROSECOND)
        comments = (f"# warning: {one!r}\n" for one in self.file_warnings)
        return "".join(comments) + as_file(parts)

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the scenario of a failed test (`failures.py`)."""
        return self.scenario(name, beside=folder)

    def replay(self, text: str) -> tuple[Run, bool]:
        """Run a scenario of this swarm, and return True if it reached exactly the same state."""
        from simswarm.api import run

        self._runner.advance(self._runner.world.t)
        done = run(text, shares_objects=False)
        return done, done.digest == self.digest
