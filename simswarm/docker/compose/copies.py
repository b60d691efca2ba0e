"""Completes the services of a stack file that is the copy of a running swarm.

    x-copy: true
    services:
      shop_web:
        image: shop/web:1
        x-spec: {TaskTemplate: {ForceUpdate: 2}}

A copy says everything itself: no service gets an alias or a network that the file doesn't name, and
all its networks are created. `x-spec` has what the keys of a stack file can't express, as a JSON
merge patch (RFC 7386) of the Engine API's `ServiceSpec`. Names stand for ids. Like Docker, a deploy
under a stack's name ignores both keys.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from simswarm.docker.api.answers import read_service_spec
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json
from simswarm.docker.api.service_json import spec_json
from simswarm.docker.compose.model import ServiceConfig, StackRefusal
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import ServiceSpec

SPEC_KEY = "x-spec"


def completed(spec: ServiceSpec, service: ServiceConfig) -> ServiceSpec:
    """Apply a service's `x-spec` to the spec that its other keys describe.

    Raises:
        StackRefusal: the result is no valid spec.
    """
    patch = dict(service.unused).get(SPEC_KEY)
    if not patch:
        return spec
    path = ("services", service.name, SPEC_KEY)
    if not isinstance(patch, Mapping):
        raise StackRefusal(f"{SPEC_KEY} must be a mapping, such as {{TaskTemplate: …}}", path)
    try:
        result = read_service_spec(_patched(spec_json(spec), patch))
    except ApiError as error:
        raise StackRefusal(f"{SPEC_KEY} is no valid ServiceSpec: {error.message}", path) from None
    old, new = spec.task.container, result.task.container
    secrets, configs = _with_ids(new.secrets, old.secrets), _with_ids(new.configs, old.configs)
    container = replace(new, secrets=secrets, configs=configs)
    return replace(result, name=spec.name, task=replace(result.task, container=container))


def patch_between(spec: ServiceSpec, wanted: ServiceSpec) -> Json:
    """Return the `x-spec` that turns one spec into another; empty if they are equal."""
    return _difference(spec_json(spec), spec_json(wanted))


def _with_ids(wanted: tuple[Reference, ...], known: tuple[Reference, ...]) -> tuple[Reference, ...]:
    ids = {one.name: one.id for one in known}
    return tuple(replace(one, id=ids.get(one.name, one.id)) for one in wanted)


def _patched(old: Any, patch: Any) -> Any:
    if not isinstance(patch, Mapping):
        return patch
    old = old if isinstance(old, Mapping) else {}
    merged = {**old, **{key: _patched(old.get(key), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}


def _difference(old: Json, new: Json) -> Json:
    patch: Json = {key: None for key in old if key not in new}
    for key, value in new.items():
        if key not in old or old[key] != value:
            are_mappings = isinstance(value, dict) and isinstance(old.get(key), dict)
            patch[key] = _difference(old[key], value) if are_mappings else value
    return patch
