"""Turns the times of real runs into settings of their scenario.

A span of `spans.py` includes what Swarm itself adds, such as the way of an order to the node, or
the 2 s between a task's loss of its name and its SIGTERM. The simulation adds that too. So it is
measured in a simulated run whose containers take no time, and subtracted.

Invariant: nothing that a stand-in has only acted out counts as measured.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any, NamedTuple

from simswarm.files.yamltext import Document
from simswarm.live.compare.tolerances import TIMER
from simswarm.live.validate.runs import RealRun, simulate_here
from simswarm.live.validate.spans import Quantity, Span
from simswarm.live.validate.validation import simulated_scenario
from simswarm.runner.sim_settings import network_profile, simulated_image
from simswarm.scenario.grammar.durations import (
    Distribution,
    Fixed,
    Quantiles,
    Uniform,
    write_distribution,
)
from simswarm.scenario.grammar.quantities import WHOLE, write_share
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import as_file, lock, written
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import ImageBehaviour
from simswarm.scenario.model.machines import DEFAULT_BOOT
from simswarm.scenario.text.settings import assign
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration, format_duration
from simswarm.worlds.sim.machine.images import entry_name

ENOUGH_SAMPLES = 20
"""Fewer samples miss the slow cases, such as several containers that start at once."""
OF_THE_PROGRAM: tuple[Quantity, ...] = ("listen", "healthy", "stop")
"""The times that depend on what is in an image."""
BASELINE_SEEDS = range(1, 4)


@dataclass(frozen=True)
class Change:
    """One setting that was measured."""

    path: str
    """As `--set` takes it."""
    before: Any
    after: Any
    """Both as they are written in a file."""
    samples: int
    remark: str = ""

    @property
    def has_too_few(self) -> bool:
        """True if it rests on samples, but on too few."""
        return 0 < self.samples < ENOUGH_SAMPLES


class Calibration(NamedTuple):
    """The settings that were measured, and sentences on those that couldn't be."""

    changes: list[Change]
    notes: list[str]


class _Image(NamedTuple):
    """One image of the scenario with its spans."""

    entry: str
    """Its key under `images`."""
    behaviour: ImageBehaviour
    spans: list[Span]
    baseline: list[Span]
    """The spans of simulated containers that take no time."""

    def of(self, quantity: Quantity) -> list[Span]:
        return [span for span in self.spans if span.quantity == quantity]

    def overhead(self, span: Span) -> float | None:
        """Return the part of a span that Swarm adds; None if it wasn't simulated."""
        key = span.quantity, span.service
        alike = [one.seconds for one in self.baseline if (one.quantity, one.service) == key]
        return median(alike) if alike else None

    def path(self, key: str) -> str:
        return f'images["{self.entry}"].{key}'


def calibrate(scenario: Scenario, runs: Sequence[RealRun]) -> Calibration:
    """Measure the settings of a scenario in real runs. Lost runs are left out."""
    notes = [f"{run.path} is left out: {run.lost}" for run in runs if run.lost]
    runs = [run for run in runs if not run.lost]
    if not runs:
        return Calibration([], notes)
    spans = [
        span
        for run in runs
        for span in run.sample.spans
        if span.quantity not in OF_THE_PROGRAM or span.image not in run.stand_ins
    ]
    baseline = _baseline(simulated_scenario(scenario, runs[:1]))
    changes: list[Change] = []
    for name in sorted({span.image for span in baseline} & {span.image for span in spans} - {""}):
        entry = entry_name(name, scenario.images)
        own, simulated = ([one for one in side if one.image == name] for side in (spans, baseline))
        image = _Image(entry, scenario.image(entry), own, simulated)
        changes += (*_pull(image), *_times(image), *_health(image), *_sigterm(image))
        if any(image.overhead(span) is None for span in image.of("healthy")):
            notes.append(f"{name} has a health check of its own: write it into the stack, too")
    if acted := sorted({image for run in runs for image in run.stand_ins}):
        notes.append(
            f"a stand-in played {', '.join(acted)}: create and start are this machine's times, "
            "but listen, healthy and stop need the real images on the engine"
        )
    if busy := sum(bool(run.faults) or run.is_overloaded for run in runs):
        notes.append(f"the machine was overloaded in {busy} of these runs: times may be too long")
    return Calibration([*changes, *_boot(scenario, spans), *_network(scenario, runs)], notes)


def calibrated_text(scenario: Scenario, changes: Sequence[Change], remark: str) -> str:
    """Return a scenario with changed settings as a file that needs no other, with a comment.

    Raises:
        ScenarioErrors: the result is no valid scenario.
    """
    data = Document(written(scenario), "scenario").data
    if isinstance(data.get("cluster", {}).get("network"), str):
        data["cluster"]["network"] = {"profile": data["cluster"]["network"]}
    for change in changes:
        data, _ = assign(data, change.path, change.after)
    changed = "".join(f"# {line}\n" for line in remark.splitlines()) + as_file(data)
    load_locked(changed)
    return changed


def _baseline(scenario: Scenario) -> list[Span]:
    """Return the spans of simulated runs in which containers take no time of their own."""
    images = {}
    for name, image in scenario.images.items():
        times = {"create": image.create, "start": image.start, "listen": image.listen or Fixed(0)}
        if image.healthy is not None:
            times["healthy"] = image.healthy
        instant = {key: Fixed(0) for key, value in times.items() if not isinstance(value, str)}
        # A `stop` of 0 stands for the default.
        images[name] = image.model_copy(update={**instant, "stop": Fixed(1), "sigterm": "drop"})
    samples = simulate_here(lock(scenario.model_copy(update={"images": images})), BASELINE_SEEDS)
    return [span for sample in samples for span in sample.spans]


def _pull(image: _Image) -> Iterator[Change]:
    if "pull" in image.behaviour.guessed_times:
        remark = "not measured: the image was on every host"
        yield Change(image.path("pull"), _written(image.behaviour.pull), "0s", 0, remark)


def _times(image: _Image) -> Iterator[Change]:
    simulated = simulated_image(image.behaviour)
    quantity: Quantity
    for quantity in ("create", "start", "listen", "stop"):
        values = [
            span.seconds - overhead
            for span in image.of(quantity)
            if not span.was_killed and (overhead := image.overhead(span)) is not None
        ]
        if values and not isinstance(getattr(image.behaviour, quantity), str):
            before = _written(getattr(simulated, quantity))
            yield Change(image.path(quantity), before, _fitted(values), len(values))


def _health(image: _Image) -> Iterator[Change]:
    """Yield the time until a check would pass, unless the default, `listen`, explains it.

    It lies between the check that passed and the one before; the middle is taken.
    """
    listens = {span.task: span.seconds for span in image.of("listen")}
    values, is_explained = [], True
    for span in image.of("healthy"):
        interval, listen = image.overhead(span), listens.get(span.task)
        if interval is None:
            continue
        if listen is not None and 0 <= span.seconds - listen <= 1.5 * interval:
            values.append(listen)
        else:
            values.append(span.seconds - interval / 2)
            is_explained = False
    # Once it is written, every service of the image has a health check.
    checked = {span.service for span in image.baseline if span.quantity == "healthy"}
    is_for_all = checked == {span.service for span in image.baseline}
    given = image.behaviour.healthy
    if values and is_for_all and given != "never" and (given is not None or not is_explained):
        before = "as listen" if given is None else _written(given)
        remark = "as exact as the interval of its health check"
        yield Change(image.path("healthy"), before, _fitted(values), len(values), remark)


def _sigterm(image: _Image) -> Iterator[Change]:
    stops, before = image.of("stop"), image.behaviour.sigterm or "drop"
    killed = sum(span.was_killed for span in stops)
    if stops and killed == len(stops) and before != "ignore":
        yield Change(image.path("sigterm"), before, "ignore", killed, "each stop needed SIGKILL")
    elif stops and not killed and before == "ignore":
        yield Change(image.path("sigterm"), before, "drop", len(stops), "no stop needed SIGKILL")


def _boot(scenario: Scenario, spans: Sequence[Span]) -> Iterator[Change]:
    """Yield the time of a boot. A host waits for a written one, so only longer boots count then."""
    cluster = scenario.cluster
    own = [name for name, settings in cluster.nodes.items() if settings.boot is not None]
    values = [span.seconds for span in spans if span.quantity == "boot" and span.node not in own]
    given = cluster.node.boot
    if values and (given is None or median(values) > given / SECOND + TIMER.above):
        before = format_duration(DEFAULT_BOOT if given is None else given)
        after = format_duration(_rounded(median(values), MILLISECOND))
        remark = "the median; of a host, which has no firmware or kernel to start"
        yield Change("cluster.node.boot", before, after, len(values), remark)


def _network(scenario: Scenario, runs: Sequence[RealRun]) -> Iterator[Change]:
    trips = [seconds for run in runs for seconds in run.round_trips]
    if not trips:
        return
    link = network_profile(scenario.cluster).link
    latency = _fitted([seconds / 2 for seconds in trips], MICROSECOND)
    remark = "half a round trip between hosts"
    yield Change("cluster.network.latency", _written(link.latency), latency, len(trips), remark)
    sent = len(trips) + sum(run.lost_trips for run in runs)
    loss = round(WHOLE * (1 - (len(trips) / sent) ** 0.5))  # a round trip has two messages
    if loss != link.loss:
        yield Change("cluster.network.loss", write_share(link.loss), write_share(loss), sent)


def _fitted(seconds: Sequence[float], unit: Duration = MILLISECOND) -> Any:
    """Return a distribution as it is written: the range of a few samples, else two quantiles."""
    values = sorted(_rounded(value, unit) for value in seconds)
    low, middle, high = values[0], values[len(values) // 2], values[-1]
    p99 = values[99 * len(values) // 100]
    found: Distribution = Fixed(low) if low == high else Uniform(low, high)
    if len(values) >= ENOUGH_SAMPLES and unit < middle < p99:
        found = Quantiles(middle, p99)
    return write_distribution(found)


def _rounded(seconds: float, unit: Duration) -> Duration:
    return max(1, round(seconds * SECOND / unit)) * unit


def _written(value: object) -> Any:
    return write_distribution(value) if isinstance(value, Fixed | Uniform | Quantiles) else value
