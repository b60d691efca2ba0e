"""Tell the story of a live swarm while its trace grows.

A `Story` completes some lines later: "no leader" becomes "no leader for 12.5 s". A printed line
can't change, so it is told in its first form. The story of the saved run has the final form.

Invariants:
    I1. Each line is told once.
    I2. The story reads only masked records, so a secret is masked even if a line truncates it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from simswarm.live.masking import SwarmSecrets
from simswarm.live.runner import RealTimeRunner
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.report.story.lines import Line
from simswarm.report.story.story import Story
from simswarm.runner.results.run import Run
from simswarm.scenario.masking import SecretMasker
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import SwarmConverged, SwarmFormed
from simswarm.worlds.live.interrupts import deferred_interrupts

WATCH_PERIOD: Duration = 250 * MILLISECOND
"""The interval at which `watch_records` looks for new records."""


class LiveStory:
    """Converts the records of a growing trace to the lines that haven't been told yet."""

    def __init__(self, scenario: Scenario | None = None) -> None:
        self._story = Story(scenario)
        self._is_deploying = scenario is not None and scenario.begin is not None
        """True until the summary of `begin: converged` has replaced the lines so far."""
        self._told: dict[int, tuple[Line, bool]] = {}
        """The `id` of each told line → that line, so that the `id` isn't reused, and True if its
        output was told too.
        """

    def add(self, records: Sequence[TraceRecord]) -> None:
        """Process the next records of the trace."""
        for record in records:
            self._story.on_record(record)
            if isinstance(record, SwarmConverged):
                self._is_deploying = False

    def close(self) -> None:
        """Complete the story of a run that has ended."""
        self._story.close()
        self._is_deploying = False

    def take_new_lines(self, now: Instant) -> list[Line]:
        """Return copies of the lines that are new at the time `now`, and count them as told."""
        if self._is_deploying:
            return []
        self._story.advance(now)
        new = []
        for line in self._story.lines:
            told, had_output = self._told.get(id(line), (None, False))
            if told is None:
                new.append(replace(line, output=list(line.output)))
            elif line.output and not had_output:  # The command has responded in the meantime.
                new.append(Line(now, f"output of {line.command}", output=list(line.output)))
            self._told[id(line)] = line, bool(line.output)
        return new


def run_and_tell(
    runner: RealTimeRunner,
    masker: SecretMasker,
    tell: Callable[[Sequence[Line]], None],
    progress: Callable[[str], None],
) -> Run:
    """Run a scenario, and report its new lines and its progress about once a second.

    Raises:
        InterruptedRun: Ctrl-C has ended the run after the swarm was up.
    """
    story = LiveStory(runner.scenario)
    position = 0

    def read_new_records() -> None:
        nonlocal position
        records = runner.world.trace[position:]
        position += len(records)
        story.add(masker.mask(records))

    def on_step(now: Instant, end: Instant) -> None:
        if end:  # Before that, `begin: converged` may still shift the times of all records.
            with deferred_interrupts():  # Otherwise, Ctrl-C could lose the lines in between.
                read_new_records()
                tell(story.take_new_lines(now))
        progress(masker.mask(runner.describe_progress(now, end)))

    try:
        return runner.run(on_step)
    finally:
        read_new_records()
        story.close()
        tell(story.take_new_lines(runner.end))


def watch_records(world: RealTimeWorld, duration: Duration) -> Iterator[Sequence[TraceRecord]]:
    """Yield a swarm's unmasked records in batches, for `duration` or until its takedown begins.

    Raises:
        Unavailable: a node can't be observed, although the swarm wasn't taken down.
    """
    position = 0
    with world.state.detect_takedown() as is_down:
        try:
            world.load_backlog()
            end = time.monotonic_ns() + duration
            while world.now < end:
                world.run(min(time.monotonic_ns() + WATCH_PERIOD, end))
                records = world.trace[position:]
                position += len(records)
                yield records
                if is_down():
                    return
        except Unavailable:
            if not is_down():
                yield world.trace[position:]
                raise


def watch_story(
    world: RealTimeWorld, secrets: SwarmSecrets, duration: Duration
) -> Iterator[list[Line]]:
    """Follow a swarm like `watch_records`, and yield the new lines of its story in batches.

    The story begins at t = 0, but on Docker's own swarm only now, because its API has no history.
    """
    story = LiveStory()
    has_begun = False
    for batch in watch_records(world, duration):
        records = secrets.masker.mask(batch)
        if records and not has_begun:
            records = _insert_swarm_up(records, world.t if world.record.kind == "docker" else 0)
            has_begun = True
        story.add(records)
        yield story.take_new_lines(world.t)


def _insert_swarm_up(backlog: Sequence[TraceRecord], t: Instant) -> list[TraceRecord]:
    """Add the record that begins a story at the time `t`. The nodes' own traces don't have it."""
    earlier = [record for record in backlog if record.t_ns < t]
    leader, term = "", 0
    for record in earlier:
        if isinstance(record, RaftRoleChanged) and record.role == "leader":
            leader, term = record.node, record.term
    swarm_up = SwarmFormed(t_ns=t, leader=leader, term=term)
    return [*earlier, swarm_up, *backlog[len(earlier) :]]
