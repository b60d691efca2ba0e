"""Serve the Engine API's `/secrets` and `/configs` endpoints, which share their handlers."""

from __future__ import annotations

from functools import partial

from starlette.responses import Response

from simswarm.docker.api.errors import to_api_error
from simswarm.docker.api.object_json import secret_or_config_to_json
from simswarm.docker.client.filters import SECRETS_AND_CONFIGS, apply_filters
from simswarm.docker.errors import format_rpc_error
from simswarm.serve.request import (
    SwarmRequest,
    SwarmRoutes,
    json_response,
    resolve,
)
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.manager.controlapi.secrets_configs import validate_secret_or_config
from simswarm.swarm.model.objects import SecretOrConfig
from simswarm.swarm.model.secrets_configs import KINDS, SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire import control


async def _fetch_secrets_or_configs(
    kind: SecretOrConfigKind, request: SwarmRequest
) -> tuple[SecretOrConfig, ...]:
    response = await request.ask(control.ListSecretsOrConfigs(kind), control.SecretOrConfigList)
    return response.secrets_and_configs


def _build_secret_or_config_json(request: SwarmRequest, item: SecretOrConfig) -> JsonObject:
    spec = replace(item.spec, data=request.state.unmask_payload(item.spec.data))
    return secret_or_config_to_json(replace(item, spec=spec)) | request.metadata(item)


def _parse_secret_or_config_spec(
    kind: SecretOrConfigKind, request: SwarmRequest
) -> SecretOrConfigSpec:
    body = request.body(f"swarm.{kind.title()}Spec")
    if "Driver" in body and "Name" not in body["Driver"]:
        raise to_api_error(format_rpc_error("invalid argument", "secret driver must have a name"))
    driver, templating = (body.get(key, {}).get("Name", "") for key in ("Driver", "Templating"))
    return SecretOrConfigSpec(
        body["Name"], body["Data"], labels(body["Labels"]), driver, templating
    )


async def _list_secrets_or_configs(kind: SecretOrConfigKind, request: SwarmRequest) -> object:
    """List the secrets or configs that match all label filters and any name or id filter."""
    tests = dict(SECRETS_AND_CONFIGS)
    if kind == "secret":
        tests["names"] = lambda item, value: item["Spec"]["Name"].lower() == value.lower()
    filters = request.filters(tests)
    names = [(key, value) for key, value in filters if key != "label"]
    items = [
        _build_secret_or_config_json(request, item)
        for item in await _fetch_secrets_or_configs(kind, request)
    ]
    if names:
        items = [item for item in items if any(tests[key](item, value) for key, value in names)]
    items = request.reveal_for(filters, items)
    return apply_filters(items, tuple(pair for pair in filters if pair[0] == "label"), tests)


async def _inspect_secret_or_config(kind: SecretOrConfigKind, request: SwarmRequest) -> JsonObject:
    return _build_secret_or_config_json(
        request, resolve(kind, request.ref, await _fetch_secrets_or_configs(kind, request))
    )


async def _create_secret_or_config(kind: SecretOrConfigKind, request: SwarmRequest) -> Response:
    spec = _parse_secret_or_config_spec(kind, request)
    request.require_manager()
    validate_secret_or_config(kind, spec)
    if spec.driver and not request.has_secret_driver(spec.driver):
        raise to_api_error(format_rpc_error("unknown", f'plugin "{spec.driver}" not found'))
    spec = replace(spec, data=request.mask_payload(spec.data))
    created = await request.ask(
        control.CreateSecretOrConfig(kind, spec), control.SecretOrConfigResult
    )
    return json_response({"ID": created.item.id}, 201)


async def _update_secret_or_config(kind: SecretOrConfigKind, request: SwarmRequest) -> None:
    spec = _parse_secret_or_config_spec(kind, request)
    version = request.parse_object_version(kind)
    item = resolve(kind, request.ref, await _fetch_secrets_or_configs(kind, request))
    if spec.data != item.spec.data:
        spec = replace(spec, data=request.mask_payload(spec.data))
    update = control.UpdateSecretOrConfig(kind, item.id, version, spec)
    await request.ask(update, control.SecretOrConfigResult)


async def _remove_secret_or_config(kind: SecretOrConfigKind, request: SwarmRequest) -> Response:
    item = resolve(kind, request.ref, await _fetch_secrets_or_configs(kind, request))
    await request.ask(control.RemoveSecretOrConfig(kind, item.id), control.Removed)
    return Response(status_code=204)


ROUTES: SwarmRoutes = {
    route: partial(handler, kind)
    for kind in KINDS
    for route, handler in (
        (f"GET /{kind}s", _list_secrets_or_configs),
        (f"POST /{kind}s/create", _create_secret_or_config),
        (f"GET /{kind}s/{{ref}}", _inspect_secret_or_config),
        (f"POST /{kind}s/{{ref}}/update", _update_secret_or_config),
        (f"DELETE /{kind}s/{{ref}}", _remove_secret_or_config),
    )
}
