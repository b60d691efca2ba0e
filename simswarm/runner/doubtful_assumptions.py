"""Finds assumptions of a run that its own scenario contradicts.

Each of them makes requests succeed that might fail, so expectations must not pass because of it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from simswarm.runner.premises import UnmetPremise
from simswarm.runner.results.assumptions import depends_on_stored_data
from simswarm.scenario.inference import InferenceResult, infer_applications
from simswarm.scenario.loading.traefik import describe_misspelled_endpoint
from simswarm.scenario.model import Scenario


def find_doubtful_assumptions(
    scenario: Scenario, inferred: InferenceResult, reached: Collection[str]
) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each assumption that the scenario contradicts.

    Args:
        scenario: The scenario.
        inferred: The applications and flows that the run has used.
        reached: The services that a request was sent to.
    """
    if hidden := describe_hidden_inference(scenario, inferred, reached):
        yield UnmetPremise("x-inference-limit", "assumption", hidden)
    for name in inferred.applications if scenario.traffic else ():
        poller = inferred.find_poller(name) if name in inferred.services.by_name else None
        if poller and (typo := describe_misspelled_endpoint(poller, inferred.services, scenario)):
            yield UnmetPremise(f"service '{name}'", "assumption", typo)


def describe_hidden_inference(
    scenario: Scenario, inferred: InferenceResult, reached: Collection[str]
) -> str | None:
    """Describe the inferred settings that `x-inference-limit` has kept from a run, if any matter.

    The arguments are those of `find_doubtful_assumptions`.
    """
    limit = scenario.x_inference_limit
    if limit is None or limit >= len(scenario.events):
        return None
    full = infer_applications(scenario.model_copy(update={"x_inference_limit": None}))
    # Volumes and the `needs` of applications matter even for a service that gets no request.
    all_matter = depends_on_stored_data(scenario) or bool(scenario.applications)
    keys = [
        f"applications.{name}"
        for name in full.services.by_name
        if (all_matter or name in reached)
        and full.applications.get(name) != inferred.applications.get(name)
    ]
    if full.flows != inferred.flows:
        keys.append("traffic")
    if not keys:
        return None
    return (
        f"later events imply settings of {', '.join(keys)} that this run didn't use; "
        "remove x-inference-limit and x-digest to use them"
    )
