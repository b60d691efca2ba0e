"""Finds the calls that real requests probably make, but that the scenario doesn't show.

Without such a call, a request succeeds although the service behind it is down, so availability
can't pass.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.model import Expectation
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.dead_ends import find_dead_ends
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.base.words import join_names


def find_unknown_routes(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each proxy at which requests end only for lack of its routes."""
    if not any(entry.availability or _reads_flows(entry) for entry in run.scenario.expect):
        return
    inferred = run.simulation.inferred
    for name, backends in find_dead_ends(run.scenario, inferred).items():
        proxy = inferred.services.by_name[name]
        if _runs_own_program(proxy, run):
            continue
        if proxy.tcp_ports:
            remedy = f"for each site, write a flow such as {{to: {backends[0]}, through: {name}}}"
        else:
            remedy = f"list them, as in applications: {{{name}: {{calls: [{backends[0]}]}}}}"
        message = (
            "requests end here, because its routes aren't visible, and none reaches "
            f"{join_names(backends)}; {remedy}, or if it only serves files, "
            f"applications: {{{name}: {{calls: []}}}}"
        )
        yield UnmetPremise(f"service '{name}'", "assumption", message)


def _reads_flows(expectation: Expectation) -> bool:
    condition = getattr(expectation.check, "condition", None)
    return condition is not None and any(path.parts[0] == "flows" for path in condition.paths)


def _runs_own_program(service: KnownService, run: RunFacts) -> bool:
    """Return True if a live run has used a service's real images, which make their own calls."""
    images = (spec.task.container.image for spec in service.versions)
    return all(shorten_image_name(image) in run.real_images for image in images)
