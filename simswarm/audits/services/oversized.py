"""Finds the services that are too large to audit as written, and reduces those with data."""

from __future__ import annotations

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.services.profiles import build_profiles
from simswarm.scenario.one_shots import has_persistent_data
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import MINUTE, Duration, format_duration
from simswarm.swarm.model.specs import ServiceSpec, get_desired_task_count
from simswarm.worlds.sim.machine.health import predict_first_health_result

MAX_REPLICAS = 100
MAX_FIRST_PROBE = 10 * MINUTE
"""The longest wait for a first health check that is audited. Every experiment incurs this wait."""


def build_downsizing_overrides(audit_input: AuditInput) -> dict[str, JsonObject]:
    """Return overrides that make oversized services with persistent data small enough to audit.

    The overrides lower the replica count or the health check interval, so that these services are
    not skipped.
    """
    oversized = find_oversized_services(audit_input)
    reduced: dict[str, JsonObject] = {}
    for name, profile in build_profiles(audit_input).items():
        if name in oversized and has_persistent_data(
            name, profile.storage.data, audit_input.scenario
        ):
            keys = reduced[name] = {}
            if (get_desired_task_count(profile.spec.mode) or 0) > MAX_REPLICAS:
                keys["deploy"] = {"replicas": 3}
            if _compute_first_probe_delay(profile.spec) > MAX_FIRST_PROBE:
                keys["healthcheck"] = {"interval": "1m"}
    return reduced


def _compute_first_probe_delay(spec: ServiceSpec) -> Duration:
    health = spec.task.container.health
    return 0 if health is None or health.is_off else predict_first_health_result(health, 0)[0]


def find_oversized_services(audit_input: AuditInput) -> dict[str, str]:
    """Return the services that are too expensive to audit, each with the reason.

    Such a service has too many replicas, or waits too long for its first health check.
    """
    reasons = {}
    for spec in audit_input.scenario.services:
        replicas = get_desired_task_count(spec.mode) or 0
        first_probe = _compute_first_probe_delay(spec)
        if replicas > MAX_REPLICAS:
            reasons[spec.name] = (
                f"has {replicas:,} replicas, and the limit is {MAX_REPLICAS}; "
                "lower the number in a second file: stack.yml,fewer.yml"
            )
        elif first_probe > MAX_FIRST_PROBE:
            reasons[spec.name] = (
                f"waits {format_duration(first_probe)} for its first health check, and the limit "
                f"is {format_duration(MAX_FIRST_PROBE)}; shorten the check's interval"
            )
    return reasons
