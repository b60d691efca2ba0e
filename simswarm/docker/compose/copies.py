"""Applies the `x-spec` patches in a stack file that was exported from a running swarm.

    x-copy: true
    services:
      shop_web:
        image: shop/web:1
        x-spec: {TaskTemplate: {ForceUpdate: 2}}

A copy is fully explicit: no service gets an implicit alias or network, and all declared networks
are created. `x-spec` holds the settings that stack file keys can't express, as a JSON merge patch
(RFC 7386) of the Engine API's `ServiceSpec`, with names in place of IDs. Like Docker, a deployment
under a stack name ignores both `x-copy` and `x-spec`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.responses import read_service_spec
from simswarm.docker.api.service_json import service_spec_to_json
from simswarm.docker.compose.model import ServiceConfig, StackRefusal
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import ServiceSpec

SPEC_KEY = "x-spec"


def apply_spec_patch(spec: ServiceSpec, service: ServiceConfig) -> ServiceSpec:
    """Apply the merge patch in a service's `x-spec` key to the service's spec.

    Raises:
        StackRefusal: The result is not a valid spec.
    """
    patch = dict(service.unused).get(SPEC_KEY)
    if not patch:
        return spec
    path = ("services", service.name, SPEC_KEY)
    if not isinstance(patch, Mapping):
        raise StackRefusal(f"{SPEC_KEY} must be a mapping, such as {{TaskTemplate: …}}", path)
    try:
        result = read_service_spec(_apply_merge_patch(service_spec_to_json(spec), patch))
    except ApiError as error:
        raise StackRefusal(
            f"{SPEC_KEY} is not a valid ServiceSpec: {error.message}", path
        ) from None
    old, new = spec.task.container, result.task.container
    secrets = _with_reference_ids(new.secrets, old.secrets)
    configs = _with_reference_ids(new.configs, old.configs)
    container = replace(new, secrets=secrets, configs=configs)
    return replace(result, name=spec.name, task=replace(result.task, container=container))


def compute_spec_patch(spec: ServiceSpec, target: ServiceSpec) -> JsonObject:
    """Return the `x-spec` patch that turns `spec` into `target`; empty if they are equal."""
    return _compute_merge_patch(service_spec_to_json(spec), service_spec_to_json(target))


def _with_reference_ids(
    references: tuple[Reference, ...], known: tuple[Reference, ...]
) -> tuple[Reference, ...]:
    ids = {reference.name: reference.id for reference in known}
    return tuple(
        replace(reference, id=ids.get(reference.name, reference.id)) for reference in references
    )


def _apply_merge_patch(old: Any, patch: Any) -> Any:
    if not isinstance(patch, Mapping):
        return patch
    old = old if isinstance(old, Mapping) else {}
    merged = {
        **old,
        **{key: _apply_merge_patch(old.get(key), value) for key, value in patch.items()},
    }
    return {key: value for key, value in merged.items() if value is not None}


def _compute_merge_patch(old: JsonObject, new: JsonObject) -> JsonObject:
    patch: JsonObject = {key: None for key in old if key not in new}
    for key, value in new.items():
        if key not in old or old[key] != value:
            are_mappings = isinstance(value, dict) and isinstance(old.get(key), dict)
            patch[key] = _compute_merge_patch(old[key], value) if are_mappings else value
    return patch
