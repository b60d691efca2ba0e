"""Finds the first moment at which two runs show something different."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from simswarm.report.story.story import Story
from simswarm.report.viewer.recording import Recording
from simswarm.swarm.base.time import MILLISECOND, SECOND, Instant
from simswarm.swarm.base.trace.containers import ContainerChanged

TOLERANCE = 100 * MILLISECOND
"""Stories give times in tenths of a second, so a smaller shift isn't a difference."""


class Difference(NamedTuple):
    """Something that happens at this time in only one of two runs."""

    t: Instant
    text: str


def find_visible_difference(a: Recording, b: Recording) -> Difference | None:
    """Return the first line of a story, start of a container, verdict or end that one run lacks."""
    times: dict[str, tuple[list[Instant], list[Instant]]] = {}
    for side, run in enumerate((a, b)):
        for t, text in _list_happenings(run):
            times.setdefault(text, ([], []))[side].append(t)
    differences = []
    for text, (in_a, in_b) in times.items():
        while in_a and in_b and abs(in_a[0] - in_b[0]) < TOLERANCE:
            del in_a[0], in_b[0]
        for letter, unmatched in (("A", in_a), ("B", in_b)):
            differences += [Difference(t, f"only in {letter}: {text}") for t in unmatched[:1]]
    return min(differences, default=None)


def _list_happenings(run: Recording) -> Iterator[tuple[Instant, str]]:
    for line in Story(run.scenario, run.end).tell(run.records):
        yield max(line.t, 0), line.without_outcome or line.text
    for record in run.records:
        if isinstance(record, ContainerChanged) and record.action == "start":
            yield max(record.t_ns, 0), f"a task of {record.service} starts on {record.node}"
    for check in run.checks:
        if check.verdict != "pass" and check.name:
            at = run.end if check.at is None else min(round(check.at * SECOND), run.end)
            yield (
                max(at, 0),
                f"{check.name} {'fails' if check.verdict == 'fail' else 'is undecided'}",
            )
    yield run.end, f"the run ends with {str(run.result.get('verdict')).upper()}"
