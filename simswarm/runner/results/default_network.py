"""Points out the tasks that stopped early because an unnamed stack has no default network."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.state.view import ClusterView
from simswarm.scenario.assumptions import DEFAULT_NETWORK_KEY, Assumption
from simswarm.scenario.model import Scenario
from simswarm.swarm.model.specs import ServiceSpec, needs_ingress


def find_default_network_assumptions(scenario: Scenario, view: ClusterView) -> Iterator[Assumption]:
    """Yield an assumption if Swarm stopped a task that a real deploy would put on a network."""
    if names := sorted(view.truth.stopped_services & find_unattached_services(scenario)):
        yield Assumption(DEFAULT_NETWORK_KEY, "none", explain_missing_network(names))


def find_unattached_services(scenario: Scenario) -> set[str]:
    """Return the services without a network that a real deploy would put on the default network."""
    return {
        spec.name
        for stack in scenario.all_stacks
        if not stack.config.is_copy(None)  # A copy has exactly the networks of the real swarm.
        for spec in stack.services
        if not _has_network(spec)
    }


def explain_missing_network(services: Sequence[str]) -> str:
    """Return how the missing default network affects these services, and how to add it."""
    return (
        "tasks without a network stop 2 s sooner than after `docker stack deploy`; "
        f"add `networks: [default]` to {', '.join(services)}"
    )


def _has_network(spec: ServiceSpec) -> bool:
    return bool(spec.task.networks) or needs_ingress(spec.endpoint)
