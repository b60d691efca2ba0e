"""Checks whether a service that clients reach at the address of its node stays on that node."""

from __future__ import annotations

from simswarm.audits.checks.context import Context, has_assumed_nodes, list_node_assumptions
from simswarm.audits.experiments.kinds import Crash, Patch
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.weakness import CONSTRAINTS_KEY, Weakness
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import list_host_ports
from simswarm.scenario.programs.queue_workers import is_queue_worker


def check_moving_address(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    """Return a weakness if the only task of a service has taken its host port to another node."""
    experiment = context.experiment
    baseline = context.setup.baseline
    # These experiments begin with the placement of the baseline.
    is_comparable = experiment == Patch() or (
        isinstance(experiment, Crash) and experiment == Crash(experiment.nodes)
    )
    if not is_comparable or baseline is None or not (profile.is_replicated and profile.tasks == 1):
        return None
    if context.observation.seed != baseline.seed:
        return None
    name = profile.name
    before = baseline.services[profile.name].nodes
    if not effect.nodes or effect.nodes == before or has_assumed_nodes(context.setup, profile):
        return None
    if (cause := _describe_node_binding(context, profile)) is None:
        return None
    return Weakness(
        "moving-address",
        f"clients lose {name} if a deploy, a drain or a failure moves it to another node",
        cause,
        CONSTRAINTS_KEY,
        assumptions=(
            *list_node_assumptions(context, profile),
            "clients use one node's address, not a load balancer that checks all nodes",
        ),
        expectation={"placement": {"service": name, "only": list(before)}},
    )


def _describe_node_binding(context: Context, profile: Profile) -> str | None:
    """Explain why a task is reachable only on its own node; return None if clients don't care."""
    spec = profile.spec
    # Clients of a port that Docker chooses have to look it up anyway.
    if ports := list_host_ports(spec):
        return f"port {ports[0].published} has mode: host, so it is open only on the task's node"
    image = context.setup.audit_input.scenario.behaviour(spec)
    is_client = image.listen == "never" or is_queue_worker(spec.task.container)
    if profile.safety.uses_host_network and not (is_client or profile.may_run_once):
        return "on the host network, its ports are open only on the task's node"
    return None
