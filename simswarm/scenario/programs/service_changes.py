"""Converts a scenario's `update` action to the changes of a service spec."""

from __future__ import annotations

from enum import IntEnum
from typing import Any, TypeVar

from simswarm.docker.client import ListChange, ServiceChange
from simswarm.docker.client.spec_changes import without_none
from simswarm.scenario.model import actions
from simswarm.swarm.model.specs import FailureAction, RestartCondition, UpdateOrder

MemberT = TypeVar("MemberT", bound=IntEnum)


def build_service_change(action: actions.Update) -> ServiceChange:
    """Convert a scenario's `update` action to the changes to apply to the service spec."""
    settings = {
        "task.container.image": action.image,
        "task.container.args": action.command,
        "task.container.stop_grace": action.stop_grace_period,
        **_build_resource_changes("task.limits", action.limits),
        **_build_resource_changes("task.reservations", action.reservations),
        **_build_policy_changes("update", action.update_config),
        **_build_policy_changes("rollback", action.rollback_config),
    }
    restart = action.restart_policy
    if restart is not None:
        settings |= {
            "task.restart.condition": _parse_enum_member(RestartCondition, restart.condition),
            "task.restart.delay": restart.delay,
            "task.restart.max_attempts": restart.max_attempts,
            "task.restart.window": restart.window,
        }
    lists = {
        "labels": ListChange(tuple((action.labels or {}).items())),
        "task.container.env": ListChange(
            tuple(f"{key}={value}" for key, value in (action.env or {}).items())
        ),
        "task.placement.constraints": ListChange(action.constraints or ()),
    }
    return ServiceChange(
        without_none(settings), lists, replicas=action.replicas, force=action.force
    )


def _build_resource_changes(path: str, amount: actions.Resources | None) -> dict[str, Any]:
    if amount is None:
        return {}
    return {f"{path}.nano_cpus": amount.cpus, f"{path}.memory_bytes": amount.memory}


def _build_policy_changes(path: str, config: actions.UpdateConfig | None) -> dict[str, Any]:
    if config is None:
        return {}
    return {
        f"{path}.parallelism": config.parallelism,
        f"{path}.delay": config.delay,
        f"{path}.failure_action": _parse_enum_member(FailureAction, config.failure_action),
        f"{path}.monitor": config.monitor,
        f"{path}.max_failure_ratio": config.max_failure_ratio,
        f"{path}.order": _parse_enum_member(UpdateOrder, config.order),
    }


def _parse_enum_member(kind: type[MemberT], word: str | None) -> MemberT | None:
    """Return the enum member for a keyword of the Compose file format."""
    return None if word is None else kind[word.upper().replace("-", "_")]
