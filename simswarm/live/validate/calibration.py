"""Calibrate a scenario's timing settings from the durations measured in real runs.

A span of `spans.py` includes Swarm's own overhead, such as delivering an assignment to the node, or
the 2 s between the removal of a task's DNS record and its SIGTERM. The simulation adds that
overhead too. It is therefore measured in a simulated run whose containers take no time, and
subtracted. The simulation also makes containers wait for their turn to start, so only the starts
that found their engine idle are used.

Invariant: durations that a stub only emulated never count as measurements.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any, NamedTuple

from simswarm.docker.units import format_go_duration
from simswarm.live.compare.tolerances import TIMER, WORK
from simswarm.live.validate.endings import Ending
from simswarm.live.validate.runs import RealRun, simulate_in_process
from simswarm.live.validate.spans import Quantity, Span, prefer_timeline_spans
from simswarm.live.validate.validation import build_simulated_scenario
from simswarm.scenario.grammar.durations import (
    Distribution,
    Fixed,
    Quantiles,
    Uniform,
    serialize_distribution,
)
from simswarm.scenario.grammar.quantities import WHOLE, format_percentage
from simswarm.scenario.links import build_network_profile
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import ImageBehaviour
from simswarm.scenario.model.machines import DEFAULT_BOOT
from simswarm.scenario.programs.containers import build_simulated_image
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.machine.images import find_matching_image_name

MIN_SAMPLES = 20
"""The minimum sample size; fewer samples miss slow cases such as a busy disk."""
PROGRAM_QUANTITIES: tuple[Quantity, ...] = ("listen", "healthy", "stop")
"""The measured durations that depend on the program inside an image."""
BASELINE_SEEDS = range(1, 4)


@dataclass(frozen=True)
class Change:
    """A calibrated scenario setting, with its previous and its measured value."""

    path: str
    """The setting's path, in the syntax of `--set`."""
    before: Any
    after: Any
    """The measured value. Like `before`, it is in the syntax of a scenario file."""
    samples: int
    remark: str = ""

    @property
    def has_too_few_samples(self) -> bool:
        """True if the value was measured, but from fewer than `MIN_SAMPLES` samples."""
        return 0 < self.samples < MIN_SAMPLES


class Calibration(NamedTuple):
    """The measured settings, and notes about the settings that couldn't be measured."""

    changes: list[Change]
    notes: list[str]


class _MeasuredImage(NamedTuple):
    """An image of the scenario, with the durations measured for its containers."""

    entry: str
    """The image's key in the scenario's `images` section."""
    behaviour: ImageBehaviour
    spans: list[Span]
    baseline: list[Span]
    """The durations measured in a baseline simulation where container operations take no time."""
    endings: list[Ending]
    """The endings of the image's containers; none if a stub replaced it."""

    @property
    def is_always_checked(self) -> bool:
        """True if each service of the image has a health check, which `healthy` would give it."""
        checked = {span.service for span in self.baseline if span.quantity == "healthy"}
        return checked == {span.service for span in self.baseline}

    def of(self, quantity: Quantity) -> list[Span]:
        """Return the spans from which a quantity is calibrated."""
        own = [
            span for span in self.spans if span.quantity == quantity and span.overlap != "queued"
        ]
        preferred = set(prefer_timeline_spans(own))
        # On a real engine, the rest of a burst slows down even its first start. A start that was
        # alone is therefore worth keeping, even if it was before t = 0.
        return [span for span in own if span in preferred or span.overlap == "alone"]

    def get_swarm_overhead(self, span: Span) -> float | None:
        """Return Swarm's own overhead in a measured duration, or None if there is no baseline."""
        key = span.quantity, span.service
        alike = [base for base in self.baseline if (base.quantity, base.service) == key]
        # A replacement waits for the managers' permission to start, but a first task doesn't.
        alike = [base for base in alike if base.is_setup == span.is_setup] or alike
        return median(base.seconds for base in alike) if alike else None

    def path(self, key: str) -> str:
        return f'images["{self.entry}"].{key}'


def calibrate(scenario: Scenario, runs: Sequence[RealRun]) -> Calibration:
    """Derive a scenario's timing settings from real runs, ignoring incompletely observed runs."""
    notes = [f"{run.path} is left out: {run.lost}" for run in runs if run.lost]
    runs = [run for run in runs if not run.lost]
    if not runs:
        return Calibration([], notes)
    spans = [
        span
        for run in runs
        for span in run.sample.spans
        if span.quantity not in PROGRAM_QUANTITIES or span.image not in run.stub_images
    ]
    endings = [
        end for run in runs for end in run.sample.endings if end.image not in run.stub_images
    ]
    baseline = _simulate_baseline(build_simulated_scenario(scenario, runs[:1]))
    changes: list[Change] = []
    for name in sorted({span.image for span in baseline} & {span.image for span in spans} - {""}):
        entry = find_matching_image_name(name, scenario.images)
        own, simulated = (
            [span for span in side if span.image == name] for side in (spans, baseline)
        )
        ended = [ending for ending in endings if ending.image == name]
        image = _MeasuredImage(entry, scenario.image(entry), own, simulated, ended)
        changes += (
            *_calibrate_pull(image),
            *_calibrate_lifecycle_durations(image),
            *_calibrate_health(image),
            *_calibrate_sigterm(image),
            *_calibrate_failed_start(image),
            *_calibrate_failing_check(image),
            *_calibrate_exit(image),
        )
        if not image.of("start") and any(span.overlap == "queued" for span in own):
            notes.append(
                f"the start of {name} wasn't measured, because its engine was always starting "
                "other containers too; add an event that updates its service"
            )
        if any(image.get_swarm_overhead(span) is None for span in image.of("healthy")):
            notes.append(f"{name} has a built-in health check; add it to the stack file too")
    if stubbed := sorted({image for run in runs for image in run.stub_images}):
        notes.append(
            f"a stub replaced {', '.join(stubbed)}: create and start are this machine's times, "
            "but listen, healthy and stop need the real images on the engine"
        )
    if busy := sum(bool(run.faults) or run.is_overloaded for run in runs):
        notes.append(f"the machine was overloaded in {busy} of these runs: times may be too long")
    return Calibration(
        [*changes, *_calibrate_boot(scenario, spans), *_calibrate_network(scenario, runs)], notes
    )


def _simulate_baseline(scenario: Scenario) -> list[Span]:
    """Simulate the scenario with instant container operations, and return the durations."""
    images = {}
    for name, image in scenario.images.items():
        times = {"create": image.create, "start": image.start, "listen": image.listen or Fixed(0)}
        if image.healthy is not None:
            times["healthy"] = image.healthy
        instant = {key: Fixed(0) for key, value in times.items() if not isinstance(value, str)}
        # A `stop` of 0 stands for the default.
        images[name] = image.model_copy(update={**instant, "stop": Fixed(1), "sigterm": "drop"})
    samples = simulate_in_process(
        format_locked_scenario(scenario.model_copy(update={"images": images})), BASELINE_SEEDS
    )
    return [span for sample in samples for span in sample.spans]


def _calibrate_pull(image: _MeasuredImage) -> Iterator[Change]:
    if "pull" in image.behaviour.defaulted_timings:
        remark = "not measured: the image was on every host"
        yield Change(image.path("pull"), _to_scenario_syntax(image.behaviour.pull), "0s", 0, remark)


def _calibrate_lifecycle_durations(image: _MeasuredImage) -> Iterator[Change]:
    simulated = build_simulated_image(image.behaviour)
    quantity: Quantity
    for quantity in ("create", "start", "listen", "stop"):
        values = [
            span.seconds - overhead
            for span in image.of(quantity)
            if not span.was_killed and (overhead := image.get_swarm_overhead(span)) is not None
        ]
        if values and not isinstance(getattr(image.behaviour, quantity), str):
            before = _to_scenario_syntax(getattr(simulated, quantity))
            yield Change(image.path(quantity), before, _fit_distribution(values), len(values))


def _calibrate_health(image: _MeasuredImage) -> Iterator[Change]:
    """Yield the calibrated time until a container is healthy, unless the default already fits.

    The `healthy` setting defaults to the `listen` time.

    The container became healthy between the first passing check and the previous check, so the
    midpoint is used.
    """
    listens = {span.task: span.seconds for span in image.of("listen")}
    values = []
    is_explained = True
    for span in image.of("healthy"):
        interval = image.get_swarm_overhead(span)
        listen = listens.get(span.task)
        if interval is None:
            continue
        if listen is not None and 0 <= span.seconds - listen <= 1.5 * interval:
            values.append(listen)
        else:
            values.append(span.seconds - interval / 2)
            is_explained = False
    configured = image.behaviour.healthy
    if (
        values
        and image.is_always_checked
        and configured != "never"
        and (configured is not None or not is_explained)
    ):
        before = "as listen" if configured is None else _to_scenario_syntax(configured)
        remark = "accurate to within one health check interval"
        yield Change(image.path("healthy"), before, _fit_distribution(values), len(values), remark)


def _calibrate_sigterm(image: _MeasuredImage) -> Iterator[Change]:
    stops = image.of("stop")
    before = image.behaviour.sigterm or "drop"
    killed = sum(span.was_killed for span in stops)
    if stops and killed == len(stops) and before != "ignore":
        yield Change(image.path("sigterm"), before, "ignore", killed, "each stop needed SIGKILL")
    elif stops and not killed and before == "ignore":
        yield Change(image.path("sigterm"), before, "drop", len(stops), "no stop needed SIGKILL")


def _calibrate_failed_start(image: _MeasuredImage) -> Iterator[Change]:
    is_failing = {ending.failure for ending in image.endings} == {"not started"}
    if is_failing and image.behaviour.start != "fail":
        before = _to_scenario_syntax(image.behaviour.start)
        yield Change(image.path("start"), before, "fail", 0, "no container could be started")


def _calibrate_failing_check(image: _MeasuredImage) -> Iterator[Change]:
    """Yield `healthy: never` if no check passed, although one gave up or had ample time."""
    usual = max((span.seconds for span in image.baseline if span.quantity == "healthy"), default=0)
    has_failed = any(
        ending.failure == "never healthy"
        or (ending.awaits_health and not WORK.allows(ending.lifetime, 0, 2 * usual))
        for ending in image.endings
    )
    if has_failed and image.is_always_checked and not image.of("healthy"):
        configured = image.behaviour.healthy
        before = "as listen" if configured is None else _to_scenario_syntax(configured)
        yield Change(image.path("healthy"), before, "never", 0, "no health check passed")


def _calibrate_exit(image: _MeasuredImage) -> Iterator[Change]:
    """Yield `exit` if the containers ended alike, without an event, and none outlived the rest."""
    unprovoked = {span.task for span in image.spans if span.quantity == "exit"}
    exits = [ending for ending in image.endings if ending.task in unprovoked]
    codes = {ending.exit_code for ending in exits}
    is_simulated = any(span.quantity == "exit" for span in image.baseline)
    if is_simulated or len(codes) != 1:
        return
    lifetimes = [ending.lifetime for ending in exits]
    is_for_all = {ending.service for ending in exits} == {span.service for span in image.baseline}
    if is_for_all and all(WORK.allows(end.lifetime, 0, max(lifetimes)) for end in image.endings):
        after = {"after": _fit_distribution(lifetimes), "code": codes.pop()}
        yield Change(image.path("exit"), "never", after, len(exits), "each container exited")


def _calibrate_boot(scenario: Scenario, spans: Sequence[Span]) -> Iterator[Change]:
    """Yield the calibrated boot time.

    Calibration never lowers the boot time, because hosts always wait at least that long.
    """
    cluster = scenario.cluster
    own = [name for name, settings in cluster.nodes.items() if settings.boot is not None]
    values = [span.seconds for span in spans if span.quantity == "boot" and span.node not in own]
    boot = DEFAULT_BOOT if cluster.node.boot is None else cluster.node.boot
    if values and median(values) > boot / SECOND + TIMER.above:
        before = _format_decimal_duration(boot)
        after = _format_decimal_duration(_round_to_unit(median(values), MILLISECOND))
        remark = "the median for host containers, which have no firmware or kernel to start"
        yield Change("cluster.node.boot", before, after, len(values), remark)


def _calibrate_network(scenario: Scenario, runs: Sequence[RealRun]) -> Iterator[Change]:
    trips = [seconds for run in runs for seconds in run.round_trips]
    if not trips:
        return
    link = build_network_profile(scenario.cluster).link
    latency = _fit_distribution([seconds / 2 for seconds in trips], MICROSECOND)
    remark = "half a round trip between hosts"
    yield Change(
        "cluster.network.latency", _to_scenario_syntax(link.latency), latency, len(trips), remark
    )
    sent = len(trips) + sum(run.lost_trips for run in runs)
    if (loss := measure_loss(runs)) != link.loss:
        yield Change(
            "cluster.network.loss", format_percentage(link.loss), format_percentage(loss), sent
        )


def measure_loss(runs: Sequence[RealRun]) -> int:
    """Return the share of lost packets between hosts, as a fraction of `WHOLE`."""
    returned = sum(len(run.round_trips) for run in runs)
    sent = returned + sum(run.lost_trips for run in runs)
    # A round trip has two messages.
    return round(WHOLE * (1 - (returned / sent) ** 0.5)) if sent else 0


def _fit_distribution(seconds: Sequence[float], unit: Duration = MILLISECOND) -> Any:
    """Fit a distribution in scenario syntax: a range for few samples, otherwise p50 and p99."""
    values = sorted(_round_to_unit(value, unit) for value in seconds)
    low = values[0]
    middle = values[len(values) // 2]
    high = values[-1]
    p99 = values[99 * len(values) // 100]
    found: Distribution = Fixed(low) if low == high else Uniform(low, high)
    if len(values) >= MIN_SAMPLES and unit < middle < p99:
        found = Quantiles(middle, p99)
    return _to_scenario_syntax(found)


def _round_to_unit(seconds: float, unit: Duration) -> Duration:
    return max(1, round(seconds * SECOND / unit)) * unit


def _to_scenario_syntax(value: Any) -> Any:
    return serialize_distribution(value, format_span=_format_decimal_duration)


def _format_decimal_duration(span: Duration) -> str:
    """Format a duration exactly and in ASCII: `1.553s`, `13.18ms`, `42us`."""
    return format_go_duration(span).replace("µs", "us")
