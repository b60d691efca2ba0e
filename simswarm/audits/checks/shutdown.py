"""Checks whether a container gets enough time to finish its work when Swarm stops it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import Weakness, format_seconds
from simswarm.audits.services.profiles import Profile
from simswarm.runner.progress.waiting import get_duration_upper_bound
from simswarm.scenario.programs.containers import build_simulated_image
from simswarm.scenario.programs.queue_workers import is_queue_worker
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.swarm.model.defaults import STOP_GRACE

_JOB_TIME: Duration = 30 * SECOND
"""The time that a queue worker is assumed to need for its longest job."""
_MAX_TESTED_GRACE: Duration = 10 * MINUTE
_GRACE_KEY = ("stop_grace_period",)


class _SlowStop(NamedTuple):
    """The reason why a container outlasts its grace period."""

    image_settings: JsonObject
    cause: str
    grace_period: Duration | None
    """A sufficient grace period, or None if no period is."""
    assumptions: tuple[str, ...] = ()


def list_shutdown_probes(setup: Setup) -> Iterator[Probe]:
    """Yield a probe for each service whose containers need longer to stop than they may take."""
    for profile in setup.profiles.values():
        grace = profile.spec.task.container.stop_grace
        grace = STOP_GRACE if grace is None else grace
        if grace <= _MAX_TESTED_GRACE and (stop := _find_slow_stop(setup, profile, grace)):
            yield _build_probe(setup, profile, grace, stop)


def _find_slow_stop(setup: Setup, profile: Profile, grace: Duration) -> _SlowStop | None:
    container = profile.spec.task.container
    image = setup.audit_input.scenario.behaviour(profile.spec)
    # Only a period above the default shows that the user has allowed for a slow stop.
    is_extended = grace > STOP_GRACE
    if image.sigterm == "ignore":
        if is_extended or container.stop_signal:
            return None
        return _SlowStop({}, "its program ignores SIGTERM", None)
    needed = get_duration_upper_bound(build_simulated_image(image).stop)
    if needed > grace:
        cause = f"its program needs up to {format_seconds(needed / SECOND)} to stop"
        sufficient = (needed // SECOND + 10) * SECOND
        return _SlowStop({"stop": format_duration(needed)}, cause, sufficient)
    is_declared = "stop" in image.model_fields_set or image.sigterm == "drop"
    if is_declared or is_extended or not is_queue_worker(container):
        return None
    problem = "isn't set" if container.stop_grace is None else "is too short"
    return _SlowStop(
        {"stop": format_duration(_JOB_TIME)},
        f"a queue worker finishes its job before it exits, but stop_grace_period {problem}",
        2 * _JOB_TIME,
        (f"a job can take {format_seconds(_JOB_TIME / SECOND)} (images.IMAGE.stop)",),
    )


def _build_probe(setup: Setup, profile: Profile, grace: Duration, stop: _SlowStop) -> Probe:
    assert setup.baseline is not None
    name = profile.name
    seconds = grace / SECOND
    weakness = Weakness(
        "stop-timeout",
        f"a deploy kills {name} after {format_seconds(seconds)}, with its work unfinished",
        stop.cause,
        _GRACE_KEY,
        seconds,
        stop.assumptions,
        {"name": f"{name} is never killed", "always": f"services['{name}'].killed == 0"},
    )
    description = "set stop_signal to a signal that the program handles, or start it with exec"
    keys: dict[tuple[str, ...], str] = {}
    if stop.grace_period is not None:
        keys[_GRACE_KEY] = format_duration(stop.grace_period)
        description = f"stop_grace_period: {keys[_GRACE_KEY]}"
    return Probe(
        service=name,
        description=f"a slow shutdown of {name}",
        weakness=weakness,
        fix_description=description,
        fix_keys=keys,
        fix_tradeoff=("applying it restarts the tasks", "a deploy waits for a busy task"),
        events=({"update": {"service": name, "force": True}},),
        images={setup.get_image_key(name): stop.image_settings},
        # With start-first, the old task is stopped only when the new one is ready.
        duration=setup.baseline.services[name].start_time + grace + 10 * SECOND,
    )
