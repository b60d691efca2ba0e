"""Find the failures of real runs that no simulated run had.

How a container, a release or a flow ended is a result, like an expectation's verdict. It also
explains a miss better than any measured time.

Invariant: a stub only emulates the scenario, so its containers' endings are not compared.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple, assert_never, get_args

from simswarm.live.compare.evaluation import MIN_SEEDS
from simswarm.live.compare.tolerances import WORK
from simswarm.live.validate.endings import Ending, Failure
from simswarm.live.validate.runs import RealColumn, RealRun, Sample

Kind = Literal[
    "not started",
    "never healthy",
    "still starting",
    "exited",
    "turned unhealthy",
    "completed",
    "flow",
    "killed",
    "release",
]
"""The kinds of failures, each before those that it may cause."""


@dataclass(frozen=True)
class UnpredictedFailure:
    """A failure that real runs had, and no simulated run."""

    kind: Kind
    summary: str
    """What happened, such as `web (shop/web:2) exited with code 1`."""
    advice: str
    columns: tuple[RealColumn, ...]
    is_conclusive: bool
    """False with too few seeds, or if a fault of the machine may have caused it."""

    @property
    def reason(self) -> str:
        """The summary with its columns and its advice."""
        text = f"{' and '.join(self.columns)}: {self.summary}"
        return f"{text}: {self.advice}" if self.advice else text


class _Occurrence(NamedTuple):
    """One unpredicted failure in one real run."""

    kind: Kind
    subject: tuple[str, ...]
    summary: str
    advice: str = ""
    t: float | None = None
    has_recovered: bool = False


def find_unpredicted_failures(
    samples: Sequence[Sample], runs: Sequence[RealRun]
) -> list[UnpredictedFailure]:
    """Return each failure once, with the likely causes before their effects."""
    if not samples:
        return []
    groups: dict[tuple[Kind, tuple[str, ...]], list[tuple[RealRun, _Occurrence]]] = {}
    found = [
        (run, occurrence)
        for run in runs
        if not run.lost
        for occurrence in (*_compare_containers(samples, run), *_compare_results(samples, run))
    ]
    ranks = get_args(Kind)
    for run, occurrence in sorted(
        found, key=lambda pair: (pair[1].has_recovered, ranks.index(pair[1].kind))
    ):
        groups.setdefault((occurrence.kind, occurrence.subject), []).append((run, occurrence))
    return [_merge(group, len(samples)) for group in groups.values()]


def _merge(group: Sequence[tuple[RealRun, _Occurrence]], seeds: int) -> UnpredictedFailure:
    _, first = group[0]
    columns = tuple(sorted({run.column for run, _ in group}, reverse=True))
    is_undisturbed = any(not run.find_fault_before(found.t) for run, found in group)
    return UnpredictedFailure(
        first.kind, first.summary, first.advice, columns, is_undisturbed and seeds >= MIN_SEEDS
    )


def _compare_containers(samples: Sequence[Sample], run: RealRun) -> Iterator[_Occurrence]:
    simulated = {
        (ending.service, ending.image, ending.failure)
        for sample in samples
        for ending in sample.endings
    }
    for ending in run.sample.endings:
        # Before t = 0, programs often exit until the services that they need are up.
        if ending.t < 0 or ending.image in run.stub_images:
            continue
        subject = (ending.service, ending.image)
        name = f"{ending.service} ({ending.image})"
        if ending.failure is None:
            if _is_overdue(ending, samples):
                summary, advice = _describe_pending_check(ending)
                yield _Occurrence("still starting", subject, f"{name} {summary}", advice, ending.t)
        elif (*subject, ending.failure) not in simulated:
            summary, advice = _describe_failure(ending, ending.failure)
            has_recovered = _is_failure_of_first_deploy(ending, run.sample)
            yield _Occurrence(
                ending.failure, subject, f"{name} {summary}", advice, ending.t, has_recovered
            )


def _is_overdue(ending: Ending, samples: Sequence[Sample]) -> bool:
    """Return True if a container has waited for its health check much longer than any seed's."""
    if not ending.awaits_health:
        return False
    subject = (ending.service, ending.image)
    waits = [
        *(
            span.seconds
            for sample in samples
            for span in sample.spans
            if span.quantity == "healthy" and (span.service, span.image) == subject
        ),
        *(
            other.lifetime
            for sample in samples
            for other in sample.endings
            if other.awaits_health and (other.service, other.image) == subject
        ),
    ]
    return bool(waits) and not WORK.allows(ending.lifetime, 0, max(waits))


def _is_failure_of_first_deploy(ending: Ending, sample: Sample) -> bool:
    """Return True if a container exited before the first event, and its service then came up."""
    return (
        ending.failure == "exited"
        and ending.t < sample.first_event
        and any(
            (other.service, other.failure) == (ending.service, None)
            and other.lifetime > ending.lifetime
            for other in sample.endings
        )
    )


def _describe_pending_check(ending: Ending) -> tuple[str, str]:
    summary = f"still hadn't passed its health check {ending.lifetime:.0f} s after its start"
    if ending.has_listened:
        return f"{summary}, although it listened", "check the port and the path of that check"
    return f"{summary}, and didn't listen yet", "it starts slowly, or the check is wrong"


def _describe_failure(ending: Ending, failure: Failure) -> tuple[str, str]:
    """Return what happened to a container, and what to do about it."""
    when = f"at {ending.t:.1f} s, {ending.lifetime:.1f} s after its start"
    match failure:
        case "not started":
            return f"couldn't be started ({ending.error})", ""
        case "never healthy" if ending.has_listened:
            advice = "check the port and the path of that check"
            return "listened, but never passed its health check", advice
        case "never healthy":
            summary = f"was stopped by its health check after {ending.lifetime:.0f} s"
            return f"{summary}, before it listened", "if it starts slowly, lengthen `start_period`"
        case "turned unhealthy":
            advice = "if its check needs another service, write `needs: {SERVICE: unhealthy}`"
            return f"became unhealthy {when}", advice
        case "exited":
            advice = "if it lacked another service, let it retry, or write `needs: {SERVICE: exit}`"
            return f"exited with code {ending.exit_code} {when}", advice
        case "completed":
            advice = "a server must stay in the foreground; list a task that ends under `one_shot`"
            return f"exited with code 0 {when}", advice
        case "killed":
            return (
                "ignored its stop signal (SIGTERM), and was killed after its grace period",
                "start the program with `exec`, and let it handle the signal",
            )
        case _:
            assert_never(failure)


def _compare_results(samples: Sequence[Sample], run: RealRun) -> Iterator[_Occurrence]:
    for name in run.sample.dead_flows:
        if not any(name in sample.dead_flows for sample in samples):
            summary = f"no request of '{name}' ever succeeded"
            advice = "check that the target port is the one on which the program listens"
            yield _Occurrence("flow", (name,), summary, advice)
    for name, message in run.sample.failed_releases.items():
        if not any(name in sample.failed_releases for sample in samples):
            yield _Occurrence("release", (name,), f"{name}: {message}")
