"""Reduces a run, simulated or real, to what a validation needs, and simulates seeds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field
from typing import Literal

import msgspec

from simswarm.live.compare.history import History
from simswarm.live.compare.sides import of_bundle, of_run
from simswarm.live.validate.spans import KINDS, Span, measure_spans
from simswarm.runner.executor import result_of
from simswarm.runner.expectations.checker import Verdict
from simswarm.runner.results.bundle import Bundle, BundleError
from simswarm.runner.results.result import Json, expectation_json
from simswarm.runner.runner import measure_late_times, play
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.model.images import plain_name

SEEDS_PER_JOB = 5
RealColumn = Literal["live", "docker"]
REAL_COLUMNS: tuple[RealColumn, ...] = ("live", "docker")


@dataclass(frozen=True)
class Outcome:
    """The result of one expectation in one run."""

    verdict: Verdict
    value: float | None = None
    """The measured number; None if there is none, or only that of a part of the window."""
    message: str = ""
    at: float | None = None
    waited: float | None = None
    """A lower bound in seconds for a time that was still unknown when the run ended."""
    is_partial: bool = False


@dataclass(frozen=True)
class Sample:
    """One run of a scenario."""

    outcomes: Mapping[str, Outcome]
    """By the name of the expectation."""
    broken: Mapping[str, str]
    """The invariants that were broken, each with its first violation."""
    history: History
    spans: tuple[Span, ...]


@dataclass(frozen=True)
class RealRun:
    """A run of simswarm's nodes or of Docker's swarm in real time."""

    column: RealColumn
    path: str
    """Its bundle."""
    sample: Sample
    result: Json
    lost: str = ""
    """The reason why it wasn't observed to its end; empty if it was."""
    faults: tuple[tuple[float, str], ...] = ()
    """The faults of the machine, each with the time at which it first occurred."""
    stand_ins: frozenset[str] = frozenset()
    """The images that the stand-in has played."""
    deviations: tuple[str, ...] = ()
    """Sentences on the parts of its scenario that this kind of swarm didn't carry out."""
    round_trips: tuple[float, ...] = field(default=(), repr=False)
    """Seconds, between hosts."""
    lost_trips: int = 0
    load: float = 0.0
    """The machine's load average per CPU at the end of the run; 0 if it isn't known."""
    other_settings: tuple[str, ...] = ()
    """The differences between the scenario that it ran and the one that is validated."""

    @property
    def is_overloaded(self) -> bool:
        """True if on average as many processes waited for a CPU as had one, or more."""
        return self.load >= 2

    def fault_before(self, t: float | None) -> str:
        """Return the first fault of the machine up to a time (None: any), or an empty text."""
        return next((text for at, text in self.faults if t is None or at <= t), "")


def read_real_run(bundle: Bundle) -> RealRun:
    """Read the bundle of a real run.

    Raises:
        ScenarioError: it is damaged, simulated, or had no real containers.
    """
    history = of_bundle(bundle)
    result = bundle.result
    if not history.is_played or result["live"].get("engine") == "none":
        what = "had no real containers" if history.is_played else "is simulated"
        raise BundleError(
            f"{bundle.path}: this run {what}, so nothing in it was measured; "
            "simswarm validate and simswarm live run save real runs"
        )
    try:
        return _real_run(bundle, history)
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise BundleError(f"{bundle.path}: a part is damaged ({error!r})") from None


def _real_run(bundle: Bundle, history: History) -> RealRun:
    result = bundle.result
    result["seed"] = int(result["seed"])
    records = [one for one in bundle if one["kind"] in KINDS or one["kind"].startswith("live.")]
    faults = [one for one in records if one["kind"] == "live.host_fault"]
    trips = [one for one in records if one["kind"] == "live.round_trips"]
    return RealRun(
        column="docker" if history.source == "docker" else "live",
        path=str(bundle.path),
        sample=_sample(result, history, measure_spans(records)),
        result=result,
        lost=str(result["live"].get("undecided") or ""),
        faults=tuple((one["t"], str(one["text"])) for one in faults),
        stand_ins=frozenset(map(plain_name, result["live"].get("stand_ins") or ())),
        deviations=_deviations(bundle, history),
        round_trips=tuple(float(seconds) for one in trips for seconds in one["seconds"]),
        lost_trips=sum(int(one["lost"]) for one in trips),
        load=float(bundle.meta.get("load") or 0),
    )


def _deviations(bundle: Bundle, history: History) -> tuple[str, ...]:
    """Return those of a run's warnings that come from the check of its scenario, except the one
    that names the stand-ins."""
    # Imported here, because the workers that simulate seeds need nothing of live runs.
    from simswarm.live.options import LiveOptions
    from simswarm.live.support import live_differences

    options = LiveOptions("docker" if history.source == "docker" else "simswarm")
    possible = live_differences(load_locked(bundle.lock), options, [])
    return tuple(text for text in bundle.result["warnings"] if text in possible)


def _sample(result: Json, history: History, spans: tuple[Span, ...]) -> Sample:
    outcomes = {str(one["name"]): _outcome(one) for one in result["expectations"]}
    if unmet := result.get("unmet_premises"):
        # Two runs that pass without the scenario's faults confirm nothing about those faults.
        undecided = Outcome("undecided", None, f"{unmet[0]['name']}: {unmet[0]['message']}")
        outcomes = {
            name: undecided if outcome.verdict == "pass" else outcome
            for name, outcome in outcomes.items()
        }
    broken = {
        str(one["name"]): str(one["violations"][0]["message"])
        for one in result["invariants"]
        if one["violations"]
    }
    return Sample(outcomes, broken, history, spans)


def _outcome(found: Json) -> Outcome:
    if found["verdict"] not in ("pass", "fail", "undecided"):
        raise ValueError("unknown verdict")
    is_partial = bool(found.get("partial"))
    value = None if is_partial or found["verdict"] == "undecided" else _number(found["measured"])
    at, waited = _number(found["at"]), _number(found.get("waited"))
    if waited is not None and found["verdict"] == "fail":
        value = None  # a downtime that hasn't ended
    return Outcome(found["verdict"], value, str(found["message"]), at, waited, is_partial)


def _number(value: object) -> float | None:
    return float(value) if isinstance(value, int | float) and not isinstance(value, bool) else None


def simulate(lock: str, seeds: Sequence[int], pool: Executor) -> Iterator[Sample]:
    """Run a locked scenario once per seed in a pool, and yield the runs in that order."""
    chunks = [seeds[at : at + SEEDS_PER_JOB] for at in range(0, len(seeds), SEEDS_PER_JOB)]
    for job in [pool.submit(simulate_here, lock, chunk) for chunk in chunks]:
        yield from result_of(job)


def simulate_here(lock: str, seeds: Sequence[int]) -> list[Sample]:
    """Run a locked scenario once per seed in this process."""
    scenario, decode = load_locked(lock), msgspec.json.Decoder().decode
    samples = []
    for seed in seeds:
        run = play(scenario, seed=seed, digest=False)
        spans = measure_spans(decode(one.line()) for one in run.records if one.kind in KINDS)
        expectations = list(map(expectation_json, measure_late_times(scenario, run)))
        samples.append(_sample(run.result | {"expectations": expectations}, of_run(run), spans))
    return samples
