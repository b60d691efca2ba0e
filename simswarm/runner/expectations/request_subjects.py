"""Finds the flows and services whose responses an expectation evaluates."""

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
    """The services that it names, and to which none of `flows` goes."""


def find_request_subjects(
    check: Check, flows: Mapping[str, Flow], inferred: InferenceResult
) -> RequestSubjects:
    """Return the subjects of a check. `flows` are the inferred flows by their names."""
    if not isinstance(check, Availability):
        return RequestSubjects(list(flows.values()) if reads_requests(check) else [], [])
    if check.max_downtime is None and not check.has_request_limits:
        return RequestSubjects([], [])  # The number of tasks doesn't depend on calls.
    if check.flow is not None:
        return RequestSubjects([flow for name, flow in flows.items() if name == check.flow], [])
    named = inferred.services.find_preferring_exact_name(check.service or "")
    own = [
        flow
        for flow in flows.values()
        if flow.through == check.service
        or not set(named).isdisjoint(find_flow_targets(flow, inferred.services))
    ]
    return RequestSubjects(own, [] if own else named)


def reads_requests(check: Check) -> bool:
    """Return True if a check has a condition that refers to the outcome of requests."""
    condition = getattr(check, "condition", None)
    return condition is not None and any(
        path.parts[0] == "flows" or path.parts[-1] == "failed_requests" for path in condition.paths
    )
