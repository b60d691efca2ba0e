"""Serve the Engine API's `/services` and `/tasks` endpoints, except logs.

Source: moby daemon/cluster/services.go and tasks.go, and recorded responses.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from starlette.responses import Response

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError, to_api_error
from simswarm.docker.api.object_json import omit_empty
from simswarm.docker.api.service_json import service_to_json, task_to_json
from simswarm.docker.api.service_specs import (
    convert_service_spec,
    drop_unsupported_fields,
    with_defaults,
)
from simswarm.docker.client.filters import SERVICES, TASKS, FilterPredicate, apply_filters
from simswarm.docker.client.local_networks import NOT_FOR_SERVICES
from simswarm.docker.client.pinning import NOT_PINNED
from simswarm.docker.errors import Refusal, format_rpc_error
from simswarm.serve.endpoints.network_views import (
    PREDEFINED,
    attached_network_to_json,
    get_local_networks,
)
from simswarm.serve.endpoints.nodes import find_node
from simswarm.serve.request import (
    ApiRequest,
    SwarmRequest,
    SwarmRoutes,
    json_response,
    resolve,
)
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.tasks import is_dirty
from simswarm.swarm.model.image_names import is_image_name, normalize_image_reference
from simswarm.swarm.model.objects import STATE_NAMES, Service, Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.swarm.wire import control

_RUNTIME: Mapping[str, FilterPredicate] = {"runtime": lambda item, value: value == "container"}
_SERVICE_FILTERS = {**SERVICES, **_RUNTIME}
_TASK_FILTERS = {key: TASKS[key] for key in ("id", "name", "label", "desired-state")} | {**_RUNTIME}


async def find_service(request: SwarmRequest, ref: str) -> Service:
    """Look up a service by id, name or id prefix."""
    response = await request.ask(control.ListServices((ref,), (), (ref,)), control.ServiceList)
    return resolve("service", ref, response.services)


async def find_task(request: SwarmRequest) -> Task:
    """Look up the task whose id, name or id prefix is in the request path."""
    response = await request.ask(control.ListTasks(), control.TaskList)
    return resolve("task", request.ref, response.tasks)


def _build_service_json(
    request: SwarmRequest, service: Service, tasks: Sequence[Task] | None = None
) -> JsonObject:
    data = service_to_json(service, tasks=tasks) | request.metadata(service)
    versions = {"Spec": service.spec_version, "PreviousSpec": service.previous_spec_version}
    for key, version in versions.items():
        if key in data:
            data[key] = request.state.specs.get((service.id, version), data[key])
    if (status := service.update_status) is not None:
        times = omit_empty(StartedAt=status.started_at, CompletedAt=status.completed_at)
        data["UpdateStatus"] |= {key: request.timestamp(at) for key, at in times.items()}
    if service.job is not None:
        data["JobStatus"]["LastExecution"] = request.timestamp(service.job.last_execution)
    return data


async def _list_services(request: SwarmRequest) -> object:
    filters = request.filters(_SERVICE_FILTERS, 400)
    with_status = request.api.requested >= 41 and request.parse_strict_bool("status")
    services = (await request.ask(control.ListServices(), control.ServiceList)).services
    tasks: dict[str, list[Task]] = {}
    if with_status:
        tasks = {service.id: [] for service in services}
        for task in (await request.ask(control.ListTasks(), control.TaskList)).tasks:
            tasks.setdefault(task.service_id, []).append(task)
    data = [_build_service_json(request, service, tasks.get(service.id)) for service in services]
    return apply_filters(request.reveal_for(filters, data), filters, _SERVICE_FILTERS)


async def _inspect_service(request: SwarmRequest) -> JsonObject:
    inserts_defaults = request.parse_strict_bool("insertDefaults")
    data = _build_service_json(request, await find_service(request, request.ref))
    if inserts_defaults:
        data["Spec"] = with_defaults(data["Spec"])
    return data


async def _resolve_network_id(request: SwarmRequest, ref: str) -> str:
    all_networks = (await request.ask(control.ListNetworks(), control.NetworkList)).networks
    try:
        return resolve("network", ref, all_networks).id
    except ApiError as error:
        if error.status != 404:
            raise
        missing = error.message
    if ref in PREDEFINED:
        raise ApiError(404, f"could not find the corresponding predefined swarm network: {missing}")
    for network in get_local_networks(request) if isinstance(request, ApiRequest) else ():
        if network["Name"] == ref or network["Id"].startswith(ref):
            raise ApiError(403, NOT_FOR_SERVICES.format(network["Name"]))
    raise ApiError(500, missing)


async def _prepare_service_spec(
    request: SwarmRequest, body: JsonObject
) -> tuple[ServiceSpec, list[str]]:
    """Convert a request body to a service spec; return the spec and any warnings.

    Network names are resolved to ids. Before API 1.30, the image is also pinned to a digest.
    """
    request.require_manager()
    body |= drop_unsupported_fields(body, request.api)
    task = body["TaskTemplate"]
    warnings = []
    for reference in task.get("Networks", body.get("Networks", ())):
        reference["Target"] = await _resolve_network_id(request, reference["Target"])
    image = task.get("ContainerSpec", {}).get("Image", "")
    if request.api.requested < 30 and is_image_name(image) and "@" not in image:
        registry = request.session.world.registry if isinstance(request, ApiRequest) else None
        if registry is not None and (digest := registry.resolve_digest(image)):
            task["ContainerSpec"]["Image"] = f"{normalize_image_reference(image)}@{digest}"
        else:
            warnings.append(NOT_PINNED.format(image))
    return convert_service_spec(body), warnings


async def _store_submitted_spec(request: SwarmRequest, service: Service, body: JsonObject) -> None:
    """Store a spec exactly as the client sent it, and periodically prune unreferenced specs."""
    state = request.state
    if len(state.specs) >= state.prune_specs_at:
        with suppress(Refusal, ApiError):  # The write succeeded; the next write retries pruning.
            used = await _find_used_spec_versions(request)
            state.specs = {key: spec for key, spec in state.specs.items() if key in used}
            state.prune_specs_at = 2 * len(state.specs) + 100
    named = body | {"Name": service.spec.name}
    state.specs[service.id, service.spec_version] = decode(named, "swarm.ServiceSpec")


async def _find_used_spec_versions(request: SwarmRequest) -> set[tuple[str, int | None]]:
    tasks = (await request.ask(control.ListTasks(), control.TaskList)).tasks
    used = {(task.service_id, task.spec_version) for task in tasks}
    for service in (await request.ask(control.ListServices(), control.ServiceList)).services:
        used |= {(service.id, service.spec_version), (service.id, service.previous_spec_version)}
    return used


async def _create_service(request: SwarmRequest) -> Response:
    body = request.body("swarm.ServiceSpec")
    spec, warnings = await _prepare_service_spec(request, body)
    created = await request.ask(
        control.CreateService(spec, generate_name=True), control.ServiceResult
    )
    await _store_submitted_spec(request, created.service, body)
    warning_fields = {"Warnings": warnings or None} if warnings or request.api.newest >= 44 else {}
    return json_response({"ID": created.service.id, **warning_fields}, 201)


async def _update_service(request: SwarmRequest) -> JsonObject:
    body = request.body("swarm.ServiceSpec")
    version = request.parse_object_version("service")
    spec, warnings = await _prepare_service_spec(request, body)
    service = await find_service(request, request.ref)
    if request.query("registryAuthFrom") not in ("", "spec", "previous-spec"):
        raise ApiError(500, "unsupported registryAuthFrom value")
    if request.query("registryAuthFrom") == "previous-spec" and service.previous_spec is None:
        raise ApiError(500, "service does not have a previous spec")
    if (rollback := request.query("rollback")) not in ("", "none", "previous"):
        raise ApiError(500, f"unrecognized rollback option {rollback}")
    # If the name is missing, dockerd generates a name, which differs from the current name.
    spec = replace(spec, name=spec.name or service.id)
    update = control.UpdateService(service.id, version, spec, rollback == "previous")
    shown = request.state.mask.reveal(_build_service_json(request, service)["Spec"])
    current = decode(shown, "swarm.ServiceSpec")
    if body.get("Networks") != current.get("Networks") and (
        body["TaskTemplate"].get("Networks") == current["TaskTemplate"].get("Networks")
    ):
        text = "networks must be migrated to TaskSpec before being changed"
        raise to_api_error(format_rpc_error("unimplemented", text))
    if spec.task == convert_service_spec(current).task:
        # A scenario's service may have details that JSON can't express. Keep its tasks running.
        update = replace(update, spec=replace(spec, task=service.spec.task))
    updated = await request.ask(update, control.ServiceResult)
    if not update.rollback:
        await _store_submitted_spec(request, updated.service, body)
    if isinstance(request, ApiRequest):
        pending_warnings = request.session.runner.simulation.copied_swarm.warnings
        warnings += [f"simswarm: {text}" for text in pending_warnings]
        pending_warnings.clear()
    return {"Warnings": warnings or None}


async def _remove_service(request: SwarmRequest) -> None:
    service = await find_service(request, request.ref)
    await request.ask(control.RemoveService(service.id), control.Removed)


# ── tasks ────────────────────────────────────────────────────────────────────────────────────


async def _tasks_to_json(request: SwarmRequest, tasks: Sequence[Task]) -> list[JsonObject]:
    used = {attachment.network_id for task in tasks for attachment in task.networks}
    all_networks = (await request.ask(control.ListNetworks(), control.NetworkList)).networks
    networks = {
        network.id: attached_network_to_json(request, network)
        for network in all_networks
        if network.id in used
    }
    versions = {(task.service_id, task.spec_version): task for task in tasks}
    specs = {version: _get_submitted_spec(request, task) for version, task in versions.items()}
    return [
        _build_task_json(request, task, specs[task.service_id, task.spec_version], networks)
        for task in tasks
    ]


def _get_submitted_spec(request: SwarmRequest, task: Task) -> JsonObject | None:
    """Return a task's spec as the client sent it, or None if the spec came from the scenario."""
    sent = request.state.specs.get((task.service_id, task.spec_version))
    return sent and {key: item for key, item in sent["TaskTemplate"].items() if key != "Runtime"}


def _build_task_json(
    request: SwarmRequest, task: Task, spec: JsonObject | None, networks: JsonObject
) -> JsonObject:
    data = task_to_json(task, spec, request.to_client_time)
    if task.status.state < TaskState.STARTING:
        data["Status"].pop("ContainerStatus", None)
    for attachment in data.get("NetworksAttachments", ()):
        attachment["Network"] = networks.get(attachment["Network"]["ID"], attachment["Network"])
    volumes = [
        omit_empty(ID=volume.id, Source=volume.source, Target=volume.target)
        for volume in task.volumes
    ]
    data["Volumes"] = volumes or None
    return data


async def _list_tasks(request: SwarmRequest) -> object:
    filters = request.filters((*_TASK_FILTERS, "service", "node", "_up-to-date"))
    services = [await find_service(request, ref) for key, ref in filters if key == "service"]
    nodes = [(await find_node(request, ref))[0] for key, ref in filters if key == "node"]
    for key, value in filters:
        if key == "desired-state" and value.lower() not in STATE_NAMES.values():
            raise ApiError(500, f"Invalid desired-state filter: '{value}'")
    query = control.ListTasks(tuple(item.id for item in services), tuple(item.id for item in nodes))
    # Omit tasks that are only waiting for the task reaper. `docker stack rm --detach=false` hangs
    # if it sees them in fewer polls than there are tasks.
    tasks = [
        task
        for task in (await request.ask(query, control.TaskList)).tasks
        if task.desired_state is not TaskState.REMOVE or task.status.state <= TaskState.RUNNING
    ]
    if "_up-to-date" in dict(filters):
        tasks = await _select_up_to_date_tasks(request, tasks)
    other_filters = tuple(pair for pair in filters if pair[0] in _TASK_FILTERS)
    if not other_filters:
        return await _tasks_to_json(request, tasks)
    rows = [
        {"ID": task.id, "Name": task.name, "DesiredState": STATE_NAMES[task.desired_state]}
        | {"ServiceLabels": request.reveal_for(filters, dict(task.service_labels)), "Task": task}
        for task in tasks
    ]
    return await _tasks_to_json(
        request, [row["Task"] for row in apply_filters(rows, other_filters, _TASK_FILTERS)]
    )


async def _select_up_to_date_tasks(request: SwarmRequest, tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks that match their service's current spec."""
    services = (await request.ask(control.ListServices(), control.ServiceList)).services
    nodes = (await request.ask(control.ListNodes(), control.NodeList)).nodes
    service_by_id = {service.id: service for service in services}
    node_by_id = {node.id: node for node in nodes}
    return [
        task
        for task in tasks
        if task.service_id in service_by_id
        and not is_dirty(service_by_id[task.service_id], task, node_by_id.get(task.node_id))
    ]


async def _inspect_task(request: SwarmRequest) -> JsonObject:
    return (await _tasks_to_json(request, [await find_task(request)]))[0]


ROUTES: SwarmRoutes = {
    "GET /services": _list_services,
    "POST /services/create": _create_service,
    "GET /services/{ref}": _inspect_service,
    "POST /services/{ref}/update": _update_service,
    "DELETE /services/{ref}": _remove_service,
    "GET /tasks": _list_tasks,
    "GET /tasks/{ref}": _inspect_task,
}
