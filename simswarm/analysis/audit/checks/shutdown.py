"""Checks whether a container gets enough time to finish its work when Swarm stops it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.analysis.audit.experiments.probe import Probe
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.weakness import Weakness, format_seconds
from simswarm.analysis.audit.services.lifetime import is_queue_worker
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.runner.state.waiting import get_duration_upper_bound
from simswarm.scenario.containers import build_simulated_image
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.swarm.model.defaults import STOP_GRACE
from simswarm.worlds.sim.machine.images import find_matching_image_name

_JOB_TIME: Duration = 30 * SECOND
"""The time that a queue worker is assumed to need for its longest job."""
_MAX_TESTED_GRACE: Duration = 10 * MINUTE
_SEVERAL_COMMANDS = re.compile(r"[;&|]|\n\s*\S")
_GRACE_KEY = ("stop_grace_period",)


class _SlowStop(NamedTuple):
    """The reason why a container outlasts its grace period."""

    image_settings: Json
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


def list_job_time_assumptions(setup: Setup) -> Iterator[str]:
    """Yield an assumption for each queue worker that may not get to finish its job."""
    for name, profile in setup.profiles.items():
        container = profile.spec.task.container
        grace = container.stop_grace or STOP_GRACE
        is_declared = "stop" in setup.audit_input.scenario.behaviour(profile.spec).model_fields_set
        if not is_queue_worker(container):
            continue
        words = (*container.command, *container.args)
        signal = (container.stop_signal or "").upper().removeprefix("SIG")
        if signal == "KILL" or (signal == "QUIT" and "celery" in " ".join(words)):
            yield f"the jobs of {name} are safe to abort, as its stop_signal SIG{signal} does"
        elif STOP_GRACE < grace < _JOB_TIME and not is_declared:
            yield f"each job of {name} ends within {format_duration(grace)} (images.IMAGE.stop)"
        script = words[words.index("-c") + 1 :][:1] if "-c" in words else ()
        if any(_SEVERAL_COMMANDS.search(text) and "exec " not in text for text in script):
            yield (
                f"the stop signal reaches {name} through its shell; not every shell allows that, "
                "so start the worker with exec"
            )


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
    name, seconds = profile.name, grace / SECOND
    image = find_matching_image_name(
        profile.spec.task.container.image, setup.audit_input.scenario.images
    )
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
        fix_tradeoff=("the service's tasks restart once", "a deploy waits for a busy task"),
        events=({"update": {"service": name, "force": True}},),
        images={image: stop.image_settings},
        # With start-first, the old task is stopped only when the new one is ready.
        duration=setup.baseline.services[name].start_time + grace + 10 * SECOND,
    )
