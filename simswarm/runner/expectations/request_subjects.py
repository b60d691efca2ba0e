"""Finds the flows and services whose responses an expectation evaluates, and what they need."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from simswarm.scenario.model import Flow
from simswarm.scenario.model.expect import Availability, Check
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets
from simswarm.scenario.programs.services import KnownService


class RequestSubjects(NamedTuple):
    """The subjects of an expectation whose verdict depends on the calls between services."""

    flows: list[Flow]
    services: list[KnownService]
    """The services whose own responses count."""

    def list_needed(self, inferred: InferenceResult) -> list[str]:
        """Return the services that these subjects need, including proxies. They may repeat."""
        callees = [callee.name for callee in inferred.list_needed_services(self.services)]
        return [*callees, *(name for flow in self.flows for name in inferred.list_path(flow))]


def find_request_subjects(
    check: Check, flows: Mapping[str, Flow], inferred: InferenceResult
) -> RequestSubjects:
    """Return the subjects of a check. `flows` are the inferred flows by their names."""
    if not isinstance(check, Availability):
        return RequestSubjects(list(flows.values()) if reads_requests(check) else [], [])
    if check.max_downtime is None and not check.has_request_limits:
        return RequestSubjects([], [])  # The number of tasks doesn't depend on calls.
    own = list(select_evaluated_flows(check, flows, inferred).values())
    if own or check.flow is not None:
        return RequestSubjects(own, [])
    return RequestSubjects([], inferred.services.find_preferring_exact_name(check.service or ""))


def select_evaluated_flows(
    limit: Availability, flows: Mapping[str, Flow], inferred: InferenceResult
) -> dict[str, Flow]:
    """Return the flow that a limit names, or else those to or through its service."""
    if limit.flow is not None:
        return {name: flow for name, flow in flows.items() if name == limit.flow}
    return _select_flows_of_service(limit.service or "", flows, inferred)


def list_needed_by_limit(
    limit: Availability, flows: Mapping[str, Flow], inferred: InferenceResult
) -> list[str]:
    """Return the services that a limit's service and flows need, which may repeat."""
    evaluated = select_evaluated_flows(limit, flows, inferred)
    return _list_needed(limit.service or "", evaluated, inferred)


def list_needed_by_service(
    service: str, flows: Mapping[str, Flow], inferred: InferenceResult
) -> list[str]:
    """Return the services that a service and the flows to or through it need, which may repeat."""
    return _list_needed(service, _select_flows_of_service(service, flows, inferred), inferred)


def _select_flows_of_service(
    service: str, flows: Mapping[str, Flow], inferred: InferenceResult
) -> dict[str, Flow]:
    named = set(inferred.services.find_preferring_exact_name(service))
    return {
        name: flow
        for name, flow in flows.items()
        if flow.through == service or named.intersection(find_flow_targets(flow, inferred.services))
    }


def _list_needed(service: str, flows: Mapping[str, Flow], inferred: InferenceResult) -> list[str]:
    named = inferred.services.find_preferring_exact_name(service)
    return RequestSubjects(list(flows.values()), named).list_needed(inferred)


def reads_requests(check: Check) -> bool:
    """Return True if a check has a condition that refers to the outcome of requests."""
    condition = getattr(check, "condition", None)
    return condition is not None and any(
        path.parts[0] == "flows" or path.parts[-1] == "failed_requests" for path in condition.paths
    )
