"""`/secrets` and `/configs`."""

from __future__ import annotations

from functools import partial

from starlette.responses import Response

from simswarm.docker.api.errors import api_error
from simswarm.docker.api.object_json import Json, secret_or_config_json
from simswarm.docker.client.filters import SECRETS_AND_CONFIGS, select
from simswarm.docker.errors import rpc_error
from simswarm.serve.request import (
    SwarmRequest,
    SwarmRoutes,
    json_response,
    resolve,
)
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.manager.controlapi.secrets_configs import validate_secret_or_config
from simswarm.swarm.model.objects import SecretOrConfig
from simswarm.swarm.model.secrets_configs import KINDS, SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire import control


async def _all(kind: SecretOrConfigKind, request: SwarmRequest) -> tuple[SecretOrConfig, ...]:
    found = await request.ask(control.ListSecretsOrConfigs(kind), control.SecretOrConfigList)
    return found.secrets_and_configs


def _json(request: SwarmRequest, item: SecretOrConfig) -> Json:
    spec = replace(item.spec, data=request.state.reveal(item.spec.data))
    return secret_or_config_json(replace(item, spec=spec)) | request.metadata(item)


def _spec(kind: SecretOrConfigKind, request: SwarmRequest) -> SecretOrConfigSpec:
    body = request.body(f"swarm.{kind.title()}Spec")
    if "Driver" in body and "Name" not in body["Driver"]:
        raise api_error(rpc_error("invalid argument", "secret driver must have a name"))
    driver, templating = (body.get(key, {}).get("Name", "") for key in ("Driver", "Templating"))
    return SecretOrConfigSpec(
        body["Name"], body["Data"], labels(body["Labels"]), driver, templating
    )


async def _list(kind: SecretOrConfigKind, request: SwarmRequest) -> object:
    """List the objects that have all the labels, and any of the names or ids."""
    tests = dict(SECRETS_AND_CONFIGS)
    if kind == "secret":
        tests["names"] = lambda item, value: item["Spec"]["Name"].lower() == value.lower()
    filters = request.filters(tests)
    names = [(key, value) for key, value in filters if key != "label"]
    shown = [_json(request, item) for item in await _all(kind, request)]
    if names:
        shown = [item for item in shown if any(tests[key](item, value) for key, value in names)]
    return select(shown, tuple(pair for pair in filters if pair[0] == "label"), tests)


async def _inspect(kind: SecretOrConfigKind, request: SwarmRequest) -> Json:
    return _json(request, resolve(kind, request.ref, await _all(kind, request)))


async def _create(kind: SecretOrConfigKind, request: SwarmRequest) -> Response:
    spec = _spec(kind, request)
    request.require_manager()
    validate_secret_or_config(kind, spec)
    if spec.driver and not request.has_secret_driver(spec.driver):
        raise api_error(rpc_error("unknown", f'plugin "{spec.driver}" not found'))
    spec = replace(spec, data=request.hide(spec.data))
    made = await request.ask(control.CreateSecretOrConfig(kind, spec), control.SecretOrConfigResult)
    return json_response({"ID": made.item.id}, 201)


async def _update(kind: SecretOrConfigKind, request: SwarmRequest) -> None:
    spec, version = _spec(kind, request), request.object_version(kind)
    item = resolve(kind, request.ref, await _all(kind, request))
    if spec.data != item.spec.data:
        spec = replace(spec, data=request.hide(spec.data))
    update = control.UpdateSecretOrConfig(kind, item.id, version, spec)
    await request.ask(update, control.SecretOrConfigResult)


async def _remove(kind: SecretOrConfigKind, request: SwarmRequest) -> Response:
    item = resolve(kind, request.ref, await _all(kind, request))
    await request.ask(control.RemoveSecretOrConfig(kind, item.id), control.Removed)
    return Response(status_code=204)


ROUTES: SwarmRoutes = {
    route: partial(handler, kind)
    for kind in KINDS
    for route, handler in (
        (f"GET /{kind}s", _list),
        (f"POST /{kind}s/create", _create),
        (f"GET /{kind}s/{{ref}}", _inspect),
        (f"POST /{kind}s/{{ref}}/update", _update),
        (f"DELETE /{kind}s/{{ref}}", _remove),
    )
}
