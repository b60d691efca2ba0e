"""Finds the services that an audit can't run as written: jobs, and oversized services."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.analysis.audit.inputs.audit_input import AuditInput
from simswarm.analysis.audit.services.lifetime import is_configured_like_job, retries_own_command
from simswarm.analysis.audit.services.profiles import Profile, build_profiles
from simswarm.runner.results.result import Json
from simswarm.scenario.containers import forecast_service
from simswarm.scenario.model.applications import Application
from simswarm.scenario.services import Services
from simswarm.swarm.base.time import MINUTE, Duration, format_duration
from simswarm.swarm.model.specs import Replicated, ServiceSpec, get_desired_task_count
from simswarm.worlds.sim.machine.health import predict_first_health_result

MAX_REPLICAS = 100
MAX_FIRST_PROBE = 10 * MINUTE
"""The longest wait for a first health check that is audited. Every experiment incurs this wait."""
MIN_LIFETIME = 10 * MINUTE
"""A command that sleeps for less would exit during an experiment, as if a fault had stopped it."""


def find_excluded_services(audit_input: AuditInput) -> dict[str, str]:
    """Return the services that are declared as not long-running, each with the reason."""
    scenario, reasons = audit_input.scenario, {}
    for service in Services(scenario):
        forecast = forecast_service(service.spec, scenario)
        if service.is_job:
            reasons[service.name] = "a job"
        elif service.spec.mode == Replicated(0):
            reasons[service.name] = "0 replicas"
        elif audit_input.is_declared_one_shot(service.name):
            reasons[service.name] = "audit.one_shot"
        elif forecast.exit_code == 0 and forecast.sleep_time < MIN_LIFETIME:
            reasons[service.name] = "it exits by itself"
    return reasons


class UndeclaredServices(NamedTuple):
    """The services with limited restarts that neither a declaration nor a sign marks as servers."""

    likely_one_shots: tuple[str, ...] = ()
    """Those that run once or periodically according to their structure, and are left out."""
    possible_servers: tuple[str, ...] = ()
    """Those that may be either. They are audited, but their downtime is only a warning."""


def classify_undeclared_services(audit_input: AuditInput) -> UndeclaredServices:
    """Find the likely one-off commands and the ambiguous services, among those not excluded."""
    audit_input = audit_input.without_services(find_excluded_services(audit_input))
    profiles = build_profiles(audit_input)
    one_shots: list[str] = []
    ambiguous: list[str] = []
    data_of_servers = {
        directory.location.address
        for profile in profiles.values()
        if not profile.may_run_once
        for directory in profile.storage.data.persistent
    }
    for name, profile in profiles.items():
        if not profile.may_run_once or profile.route is not None:
            continue
        data = profile.storage.data
        # A command such as `chown` or `pg_dump` works on the data of another service.
        is_client = profile.storage.is_store and not data.runs_server
        own = {directory.location.address for directory in data.mounted}
        is_helper = is_client or (bool(own) and own <= data_of_servers)
        if not is_helper and _has_persistent_data(audit_input, profile):
            continue
        if is_configured_like_job(profile.restart):
            one_shots.append(name)
        elif retries_own_command(profile.spec.task.container, profile.restart):
            (one_shots if is_helper else ambiguous).append(name)
    return UndeclaredServices(tuple(one_shots), tuple(ambiguous))


def _has_persistent_data(audit_input: AuditInput, profile: Profile) -> bool:
    state = audit_input.scenario.applications.get(profile.name, Application()).state
    storage = profile.storage
    return (
        storage.has_data_mount
        or (storage.is_store and storage.data.runs_server)
        or state not in (None, "none")
    )


def build_downsizing_overrides(audit_input: AuditInput) -> dict[str, Json]:
    """Return overrides that make oversized services with persistent data small enough to audit.

    The overrides lower the replica count or the health check interval, so that these services are
    not skipped.
    """
    oversized = find_oversized_services(audit_input)
    reduced: dict[str, Json] = {}
    for name, profile in build_profiles(audit_input).items():
        if name in oversized and _has_persistent_data(audit_input, profile):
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
        replicas, first_probe = (
            get_desired_task_count(spec.mode) or 0,
            _compute_first_probe_delay(spec),
        )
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
