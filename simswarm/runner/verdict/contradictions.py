"""Finds assumptions of a run that its own scenario contradicts.

Expectations must not pass because of such an assumption. Most of them only make requests succeed
that might fail, but a constraint that can't be simulated also invalidates a failure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.state.view import ClusterView
from simswarm.runner.verdict.assumptions import (
    depends_on_stored_data,
    depends_on_tasks,
    has_downtime_limit,
    is_interpreted,
)
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.copied_constraints import rewrite_copied_constraint
from simswarm.scenario.loading.traefik import describe_unknown_endpoint
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application, Resolve
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.container_provider import explain_unseen_route
from simswarm.scenario.programs.inference import (
    InferenceResult,
    find_flow_targets,
    infer_applications,
)
from simswarm.scenario.programs.polling import Poller
from simswarm.scenario.programs.proxies import detect_proxy_program, find_routing_label
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik.backends import PORT_LABEL_HINT
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import join_names

DISCOVERY_PREMISES = {"traefik": "providers.docker", "caddy": "caddy-docker-proxy"}
"""For each proxy that reads labels, the name of the premise that it sees its backends."""


def find_doubtful_assumptions(
    scenario: Scenario,
    inferred: InferenceResult,
    reached: Collection[str],
    real_images: Collection[str],
) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each assumption that the scenario contradicts.

    Args:
        scenario: The scenario.
        inferred: The applications and flows that the run has used.
        reached: The services that a request was sent to.
        real_images: The short names of the images whose own programs ran, which are exempt.
    """
    if hidden := _describe_hidden_inference(scenario, inferred, reached):
        yield UnmetPremise("x-inference-limit", "assumption", hidden)
    for name in inferred.applications if scenario.traffic else ():
        poller = inferred.find_poller(name) if name in inferred.services.by_name else None
        if poller is None or poller.service.runs_only(real_images):
            continue
        doubt = describe_unknown_endpoint(poller, inferred.services, scenario)
        doubt = doubt or _describe_missing_port(poller, inferred, reached)
        if doubt := doubt or _describe_conflicting_stack_names(poller, inferred, reached):
            yield UnmetPremise(f"service '{name}'", "assumption", doubt)


def _describe_conflicting_stack_names(
    poller: Poller, inferred: InferenceResult, reached: Collection[str]
) -> str | None:
    """Describe backends whose networks Traefik finds only if their stack has different names."""
    if poller.service.name not in reached:
        return None
    pollings = [poller.configure(version) for version in poller.service.versions]
    backends = {
        stack_name: service.name
        for service in inferred.services
        if service.name in reached and find_routing_label(poller.service, service)
        for polling in pollings
        for stack_name in polling.list_assumed_stack_names(service, inferred.services)
    }
    if len(backends) < 2:
        return None
    names = join_names(f"'{stack_name}' for {backend}" for stack_name, backend in backends.items())
    return (
        f"the names of Traefik's networks give the stack different names: {names}; "
        "correct them, or name the stack, as in stack: {NAME: FILE}"
    )


def _describe_missing_port(
    poller: Poller, inferred: InferenceResult, reached: Collection[str]
) -> str | None:
    """Describe backends that Traefik would ignore if its invisible settings are the usual ones."""
    if poller.written != Resolve() or poller.service.name not in reached:
        return None
    backends = [
        service
        for service in inferred.services
        if service.name in reached and find_routing_label(poller.service, service)
    ]
    names = poller.configure(poller.service.spec).list_backends_without_port(backends)
    if not names:
        return None
    return (
        f"Traefik's Swarm provider ignores {', '.join(names)}, with no port label; "
        f"{PORT_LABEL_HINT}. If another provider has the route, set "
        f"applications.{poller.service.name}.resolve to always"
    )


def find_unseen_backends(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each backend that gets requests, but that is unseen."""
    committed = run.simulation.view.committed
    services = Services(run.scenario)
    for service in services:
        # The index lacks some changes, such as the constraints of an `update` event.
        if current := committed.services_by_name.get(service.name):
            service.versions.append(current.service.spec)
    final_nodes = [facts.node for facts in committed.nodes.values()]
    for route in dict.fromkeys(_list_label_routes(run)):
        proxy, backend = (services.by_name[name] for name in route)
        for nodes in (final_nodes, list(committed.used_nodes.values())):
            if unseen := explain_unseen_route(proxy, backend, services, nodes):
                message = f"{unseen.reason}; {unseen.hint}"
                name = DISCOVERY_PREMISES[detect_proxy_program(proxy)]
                yield UnmetPremise(name, "assumption", message)
                break


def _list_label_routes(run: RunFacts) -> Iterator[tuple[str, str]]:
    """Yield each simulated Traefik and Caddy with each backend that it may pass requests to."""
    inferred = run.simulation.inferred
    services = inferred.services
    for proxy in services:
        is_real = shorten_image_name(proxy.spec.task.container.image) in run.real_images
        if is_real or detect_proxy_program(proxy) not in DISCOVERY_PREMISES:
            continue
        labelled = [service for service in services if find_routing_label(proxy, service)]
        # A request that is addressed to the proxy itself may be meant for any of its backends.
        backends = [*labelled] if any(event.request for event in run.scenario.events) else []
        for flow in inferred.flows:
            if flow.through == proxy.name:
                backends += find_flow_targets(flow, services)
            elif proxy.name in inferred.list_path(flow):
                backends += labelled
        yield from ((proxy.name, backend.name) for backend in backends)


def find_foreign_constraints(scenario: Scenario, view: ClusterView) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each constraint on the ID or IP address of a real node."""
    for service, text in view.committed.foreign_constraints:
        if (copy := scenario.copy_of) is not None:
            hostnames = {name: name for name in copy.nodes}
            if rewrite_copied_constraint(text, copy.nodes, hostnames) == text:
                continue  # It names no node of the real swarm either.
        message = (
            f"the constraint '{text}' can't be simulated, because the simulated nodes don't have "
            "your nodes' IDs and IP addresses; use node.hostname or a label"
        )
        yield UnmetPremise(f"service '{service}'", "assumption", message)


def find_nodes_without_address(view: ClusterView) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each network in which a task ran that Docker would reject.

    Source: moby daemon/cluster/executor/container/adapter.go (waitNodeAttachments).
    """
    for network, node in view.committed.nodes_without_address.items():
        message = (
            f"its subnet had no address left for {node}, so Docker would reject the tasks that "
            "this run started there; use a subnet with room for every task, service and node"
        )
        yield UnmetPremise(f"network '{network}'", "assumption", message)


def find_contradicted_checks(
    scenario: Scenario, view: ClusterView, real_images: Collection[str]
) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each service whose health has contradicted its check.

    The checks of `real_images` (short names) were executed, so their results stand.
    """
    if not any(map(depends_on_tasks, scenario.expect)):
        return
    checks = {
        check.service: check
        for check in view.health_checks.list_contradicted(view.now)
        if not is_interpreted(check, scenario)
        and shorten_image_name(check.image) not in real_images
    }
    for service, check in checks.items():
        # The command isn't quoted, because it may contain a password.
        if view.health_checks.used[check]:
            message = f"its health check can never fail, but failed for {check.image} in this run"
        else:
            message = f"its health check always fails, but passed for {check.image} in this run"
        message += (
            ", where health follows the image; use a command that tests the server, such as "
            "`curl -f http://localhost/`"
        )
        yield UnmetPremise(f"service '{service}'", "assumption", message)


def overrule_failures(
    results: Sequence[ExpectationResult], premise: UnmetPremise
) -> list[ExpectationResult]:
    """Return the results with each failure undecided, because `premise` may have caused it."""
    return [
        replace(result, verdict="undecided", message=f"{result.message}; but {premise}")
        if result.verdict == "fail"
        else result
        for result in results
    ]


def _describe_hidden_inference(
    scenario: Scenario, inferred: InferenceResult, reached: Collection[str]
) -> str | None:
    """Describe the inferred settings that `x-inference-limit` has kept from a run, if any matter.

    The arguments are described in `find_doubtful_assumptions`.
    """
    limit = scenario.x_inference_limit
    if limit is None or limit >= len(scenario.events):
        return None
    full = infer_applications(scenario.model_copy(update={"x_inference_limit": None}))
    has_needs = any(written.needs for written in scenario.applications.values())

    def has_hidden_setting(service: str) -> bool:
        implied = full.applications.get(service, Application())
        used = inferred.applications.get(service, Application())
        if has_needs or service in reached:
            return implied != used
        # Volumes and calls can matter even for a service that gets no request.
        return (implied.state != used.state and depends_on_stored_data(scenario)) or (
            implied.calls != used.calls and has_downtime_limit(scenario)
        )

    keys = [f"applications.{name}" for name in full.services.by_name if has_hidden_setting(name)]
    if full.flows != inferred.flows:
        keys.append("traffic")
    if not keys:
        return None
    return (
        f"later events imply settings of {', '.join(keys)} that this run didn't use; "
        "remove x-inference-limit and x-digest to use them"
    )
