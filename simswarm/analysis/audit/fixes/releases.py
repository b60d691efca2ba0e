"""Proposes the update settings and health checks that make releases safe."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from simswarm.analysis.audit.checks.limitations import NO_ROLLBACK
from simswarm.analysis.audit.experiments.kinds import BROKEN_RELEASE_LIFETIME
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.weakness import UPDATE_KEY
from simswarm.analysis.audit.fixes.proposal import HEALTH_TEST_KEY, YOUR_COMMAND, Proposal
from simswarm.analysis.audit.fixes.safety import (
    IF_CAPACITY,
    IF_STATELESS,
    UNSAFE,
    is_capacity_unknown,
    is_data_safe_during_restart,
)
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node, host_ports
from simswarm.scenario.traefik.settings import read_provider
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.swarm.model.specs import FailureAction, UpdateConfig

_NO_FAILURE_RATIO = 0.001
"""A ratio that tolerates no failed task. Docker ignores a 0 in an override file."""
_START_MARGIN = 3
"""The multiple of the start-up time that a fix allows for. The slow-start experiment uses twice."""


def choose_start_period(setup: Setup, profile: Profile) -> Duration:
    """Return a `start_period` that is well above the start-up time of a service."""
    return max(MINUTE, _START_MARGIN * setup.get_start_up_time(profile.name))


def propose_release_fix(setup: Setup, profile: Profile, *, is_broken: bool) -> Proposal:
    """Return update settings that contain a broken release, or make a good release seamless."""
    needs_own_node = bool(get_max_tasks_per_node(profile.spec)) or profile.uses_host_network
    can_overlap = not (
        profile.may_hold_state or needs_own_node or is_capacity_unknown(setup, profile)
    )
    lacks_health_check = profile.route is not None and not profile.has_health_check
    can_roll_back = not profile.storage.has_versioned_data
    # Without a rollback, only a health check can keep requests away from the broken task.
    needs_health_check = is_broken and lacks_health_check and not can_roll_back
    if needs_health_check and not is_data_safe_during_restart(setup, profile):
        return Proposal(f"a health check, which pauses the release; {UNSAFE}")
    proposal = _build_update_settings(setup, profile, is_broken=is_broken, can_overlap=can_overlap)
    if proposal.needs_capacity and is_broken:
        fallback = _build_update_settings(setup, profile, is_broken=True, can_overlap=False)
        return replace(proposal, fallback=fallback if fallback.keys else None)
    if proposal.keys:
        return proposal
    if is_broken and profile.storage.has_versioned_data:
        return Proposal(NO_ROLLBACK, is_limitation=True)
    if profile.tasks == 1 and not can_overlap:
        storage = profile.storage
        if profile.is_bound_to_node_address or storage.has_data_mount or storage.is_store:
            return Proposal("the old task must stop before the new one starts", is_limitation=True)
        condition = IF_STATELESS if profile.may_hold_state else IF_CAPACITY
        check = "" if profile.has_health_check else "a health check and "
        return Proposal(f"{check}order: start-first, {condition}")
    if host_ports(profile.spec):
        return Proposal("publish the port in ingress mode; a host port closes with its task")
    return Proposal('none found; the guide "Deploy without losing a request" has other causes')


def _build_update_settings(
    setup: Setup, profile: Profile, *, is_broken: bool, can_overlap: bool
) -> Proposal:
    """Return the safe update settings that a service lacks; `keys` is empty if there are none."""
    update = profile.spec.update or UpdateConfig(parallelism=1)
    keys: dict[tuple[str, ...], Any] = {}
    parts, tradeoff = [], []

    def set_update_key(key: str, value: str | float) -> None:
        keys[*UPDATE_KEY, key] = value
        parts.append(f"{key}: {value}")

    # Adding a health check replaces the tasks, which empties a store without a volume.
    can_restart = is_data_safe_during_restart(setup, profile)
    has_spare_task = can_overlap or profile.tasks > 1 or profile.starts_first
    check_helps = has_spare_task or is_broken
    if not profile.has_health_check and profile.route and check_helps and can_restart:
        keys |= {HEALTH_TEST_KEY: YOUR_COMMAND, ("healthcheck", "interval"): "5s"}
        keys["healthcheck", "start_period"] = f"{choose_start_period(setup, profile) // SECOND}s"
        parts.append("a health check")
        if not has_spare_task:
            tradeoff.append(
                f"the health check of {profile.name} also detects a release that hangs instead of "
                "exiting, but lengthens each downtime by up to its interval"
            )
    if can_overlap and not profile.starts_first:
        set_update_key("order", "start-first")
        tradeoff.append("two versions run side by side during a deploy")
        reserved = profile.spec.task.reservations
        if reserved.nano_cpus or reserved.memory_bytes:
            tradeoff.append("a deploy stalls unless a node has room for one more reservation")
    elif not can_overlap and profile.tasks > 1 and not 0 < update.parallelism < profile.tasks:
        set_update_key("parallelism", 1)
    if is_broken:
        if not profile.storage.has_versioned_data:
            if update.failure_action != FailureAction.ROLLBACK:
                set_update_key("failure_action", "rollback")
        elif update.failure_action == FailureAction.CONTINUE:
            set_update_key("failure_action", "pause")
        is_checked = profile.has_health_check or HEALTH_TEST_KEY in keys
        # Without a health check, the update moves on before the first broken task has failed.
        needs_delay = profile.storage.has_versioned_data and profile.tasks > 1 and not is_checked
        if needs_delay and update.delay < 2 * BROKEN_RELEASE_LIFETIME:
            set_update_key("delay", format_duration(2 * BROKEN_RELEASE_LIFETIME))
            tradeoff.append("a deploy takes longer")
            tradeoff.append("a broken release only pauses, because a rollback may damage the data")
        if (update.monitor or 0) < 2 * BROKEN_RELEASE_LIFETIME:
            set_update_key("monitor", format_duration(2 * BROKEN_RELEASE_LIFETIME))
        if update.max_failure_ratio * profile.tasks >= 1:
            set_update_key("max_failure_ratio", _NO_FAILURE_RATIO)
    elif profile.is_polled and has_spare_task and (label := _get_virtual_ip_label(setup, profile)):
        keys["deploy", "labels", label] = "true"
        parts.append(f"the label {label}")
        tradeoff.append("load balancing moves from Traefik to Swarm")
    return Proposal(", ".join(parts), keys, tuple(tradeoff))


def _get_virtual_ip_label(setup: Setup, profile: Profile) -> str:
    """Return the label that makes Traefik use the service's virtual IP.

    Return an empty string if the service uses sticky sessions, DNS round robin or Traefik 1 labels.
    """
    keys = [key.lower() for key, _ in profile.spec.labels]
    endpoint = profile.spec.endpoint
    is_version_1 = any(key.startswith(("traefik.port", "traefik.frontend")) for key in keys)
    if is_version_1 or any("sticky" in key for key in keys) or (endpoint and endpoint.mode):
        return ""
    assert profile.route is not None, "a polled service has a route"
    proxy = setup.services.by_name[profile.route.path[0]]
    groups = read_provider(proxy.spec.task.container, proxy.configs).label_groups
    # Traefik ignores a service that mixes the two groups.
    used = (group for group in groups if any(key.startswith(f"traefik.{group}.") for key in keys))
    return f"traefik.{next(used, groups[0])}.lbswarm"
