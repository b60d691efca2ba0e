"""Derives the same facts from real and simulated runs, and checks whether they agree."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from math import isclose
from statistics import mean, median
from typing import NamedTuple

from tools.servers.cases import Case, Cut, Download, Replace, Request, Run, Stop, Unknown

Fact = tuple[str, str | float]
"""A name, and words or seconds."""
CLOSE_SECONDS, CLOSE_SHARE = 0.4, 0.1
"""Two times agree if they differ by no more than one of these. The first allows for the 0.25 s
between two requests, and for the engine's delay in reporting a signal."""
DOWNLOAD_FACTOR = 2
"""The durations of downloads vary widely; their medians agree within this factor."""


class Row(NamedTuple):
    """A fact, with its value in each real and each simulated run."""

    fact: str
    real: Sequence[str | float]
    simulated: Sequence[str | float]
    agrees: bool


def compare(case: Case, real: Sequence[Run], simulated: Sequence[Run]) -> list[Row]:
    """Compare the facts of a case: the same words must occur, and median times must be close."""
    sides = [[fact for run in runs for fact in facts(case, run)] for runs in (real, simulated)]
    rows = []
    for name in dict.fromkeys(name for side in sides for name, _ in side):
        ours, theirs = ([value for fact, value in side if fact == name] for side in sides)
        rows.append(Row(name, ours, theirs, _agree(case, ours, theirs)))
    return rows


def _agree(case: Case, real: Sequence[str | float], simulated: Sequence[str | float]) -> bool:
    if not real or not simulated or isinstance(real[0], str):
        return set(real) == set(simulated)
    low, high = sorted((median(real), median(simulated)))
    if isinstance(case, Download):
        return high <= DOWNLOAD_FACTOR * low
    return isclose(low, high, abs_tol=CLOSE_SECONDS, rel_tol=CLOSE_SHARE)


def shown(values: Sequence[str | float]) -> str:
    """Return words with their counts if they vary, or a median with its range."""
    if not values:
        return "not seen"
    if isinstance(values[0], str):
        counts = Counter(values)
        varying = (f"{words} ({count} of {len(values)})" for words, count in counts.most_common())
        return values[0] if len(counts) == 1 else "; ".join(varying)
    return f"{median(values):.2f} s ({min(values):.2f} to {max(values):.2f})"


def facts(case: Case, run: Run) -> Iterator[Fact]:
    """Yield the facts of a run."""
    match case:
        case Cut():
            yield from _cut(run)
        case Stop():
            yield from _stop(run)
        case Unknown():
            yield "exit code of the proxy", str(run.exit_code)
        case Replace():
            yield from _replace(run)
        case Download():
            # A timeout counts with its duration, so a median at the limit means that most failed.
            yield from (("duration", request.duration) for request in run.requests)


def _cut(run: Run) -> Iterator[Fact]:
    """Durations come only from runs without failures, in which they depend on TCP alone."""
    if any(request.outcome != "ok" for request in run.requests):
        yield "failed requests", "some"
        return
    yield "failed requests", "none"
    for flow in ("new", "kept"):
        during = _sent(run, flow, run.times["cut"], run.times["healed"])
        yield f"{flow}: slowest request", max(request.duration for request in during)
        yield (
            f"{flow}: mean of those sent during the cut",
            mean(request.duration for request in during),
        )


def _stop(run: Run) -> Iterator[Fact]:
    sigterm = run.times["sigterm"]
    yield "exit code", str(run.exit_code)
    yield "from SIGTERM to the exit", run.times["exit"] - sigterm
    for flow in ("name", "port"):
        requests = _sent(run, flow)
        yield f"{flow}: outcomes in order", _outcomes(requests)
        for outcome, group in groupby(requests, lambda request: request.outcome):
            if outcome != "ok":
                yield f"{flow}: first `{outcome}` sent, after SIGTERM", next(group).sent - sigterm


def _replace(run: Run) -> Iterator[Fact]:
    times = run.times
    stale = times["new web"] + 2, times["update proxy"] - 5
    yield "proxy: before", _outcomes(_sent(run, "proxy", end=times["update web"]))
    yield "name: with the new backend", _outcomes(_sent(run, "name", *stale))
    through = _sent(run, "proxy", *stale)
    answered = sum(request.outcome == "ok" for request in through)
    yield "proxy: answered with the new backend", str(answered)
    yield "proxy: its errors in order", _outcomes(through)
    yield "proxy: after its own restart", _outcomes(_sent(run, "proxy", times["new proxy"] + 2))


def _sent(run: Run, flow: str, start: float = 0, end: float = float("inf")) -> list[Request]:
    found = [
        request for request in run.requests if request.flow == flow and start <= request.sent < end
    ]
    assert found, f"no request of {flow} between {start} and {end}"
    return found


def _outcomes(requests: Sequence[Request]) -> str:
    return ", ".join(outcome for outcome, _ in groupby(request.outcome for request in requests))
