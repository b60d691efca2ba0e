"""Applies to the result of an experiment the checks that belong to its kind."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.checks.addresses import check_moving_address
from simswarm.audits.checks.context import Context
from simswarm.audits.checks.data import check_data_safety
from simswarm.audits.checks.images import check_image_tag
from simswarm.audits.checks.memory import check_memory
from simswarm.audits.checks.nodes import (
    check_crash_impact,
    check_maintenance,
    report_no_leader,
)
from simswarm.audits.checks.releases import (
    check_broken_release,
    check_good_release,
    check_release_on_one_node,
)
from simswarm.audits.checks.restarts import check_task_exit
from simswarm.audits.checks.startup import (
    check_eligible_nodes,
    check_first_deploy,
    check_slow_release,
    check_startup,
)
from simswarm.audits.experiments.kinds import (
    Baseline,
    Crash,
    MemoryTest,
    Patch,
    Release,
    TaskExit,
)
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.weakness import Weakness
from simswarm.audits.services.profiles import Profile


def find_weaknesses(context: Context) -> Iterator[tuple[str | None, Weakness]]:
    """Yield a (service name, weakness) pair for each weakness that the experiment revealed.

    The service name is None if the weakness affects the whole swarm.
    """
    experiment = context.experiment
    observation = context.observation
    if isinstance(experiment, MemoryTest):
        yield from check_memory(context, experiment)
        return
    if isinstance(experiment, Probe):
        if not (observation.incomplete_reason or observation.is_refuted):
            yield experiment.service, experiment.weakness
        return
    if isinstance(experiment, Release) and experiment.kind == "one-node":
        yield from check_release_on_one_node(context, experiment.service)
        return
    if not observation.has_begun and experiment != Baseline():
        if isinstance(experiment, Crash) and observation.is_conclusive:
            yield from check_first_deploy(context)
        return
    if isinstance(experiment, Crash) and observation.is_conclusive and not observation.leader:
        yield None, report_no_leader(context, experiment)
    for name, effect in observation.services.items():
        profile = context.setup.profiles[name]
        yield from ((name, weakness) for weakness in check_data_safety(context, profile, effect))
        if observation.is_conclusive and (untagged := check_image_tag(context, profile, effect)):
            yield name, untagged
        if observation.is_conclusive:
            for check in (_check_availability, check_moving_address):
                if (weakness := check(context, profile, effect)) is not None:
                    yield name, weakness


def _check_availability(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    match context.experiment:
        case Baseline() if profile.is_global_without_nodes:
            return check_eligible_nodes(context, profile)
        case Baseline() if not context.observation.has_begun and effect.shortage:
            return check_startup(context, profile, effect)
        case Crash() as crash:
            return check_crash_impact(context, crash, profile, effect)
        case Patch():
            return check_maintenance(context, profile, effect)
        case TaskExit() as task_exit if effect.shortage:
            return check_task_exit(context, task_exit, profile, effect)
        case Release(kind="broken") if not context.observation.incomplete_reason:
            return check_broken_release(context, profile, effect)
        case Release(kind="slow", listen=int(listen)):
            return check_slow_release(context, profile, effect, listen)
        case Release(kind="good", listen=None) if not context.observation.incomplete_reason:
            return check_good_release(context, profile, effect)
    return None
