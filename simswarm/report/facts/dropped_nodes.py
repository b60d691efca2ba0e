"""Explains requests that failed because an external load balancer had dropped every node.

The trace gives these the error "no node is up", although a node that is up is also dropped if its
port refuses connections.
"""

from __future__ import annotations

from simswarm.scenario.loading.networks import explain_unreachable_service
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import infer_applications
from simswarm.worlds.sim.traffic.requests import NO_ENTRY


def reword_error(error: str) -> str:
    """Return a request's error in words that don't blame the nodes when a service is down."""
    return "no entry node accepts connections" if error == NO_ENTRY else error


def describe_dropped_nodes(scenario: Scenario | None, flow_name: str, service: str) -> str:
    """Return the reason why a flow's load balancer has no node left, as far as it is known."""
    names = [] if scenario is None else list_flow_names(scenario.traffic)
    if scenario is None or flow_name not in names:
        return "the load balancer has dropped all nodes, because its checks of the port fail"
    inferred = infer_applications(scenario)
    flow = inferred.flows[names.index(flow_name)]
    balancer = "the assumed load balancer" if flow.balancer is None else "the load balancer"
    port = "the published port" if flow.port is None else f"port {flow.port}"
    text = f"{balancer} has dropped all nodes, because its checks of {port} fail"
    front = inferred.services.by_name.get(flow.through or service)
    if front is None:
        return text
    obstacles = {
        explain_unreachable_service(
            flow, spec, forecast_service(spec, scenario), client=None, may_change=False
        )
        for spec in front.versions
    }
    # Only an obstacle of every version is certain to exist at the time of the request.
    if len(obstacles) == 1 and (obstacle := obstacles.pop()):
        return f"{text}: '{front.name}' {obstacle[0]}"
    return text
