"""`/services` and `/tasks`, without their logs.

Source: moby daemon/cluster/services.go and tasks.go, as recorded.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from starlette.responses import Response

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError, api_error
from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.docker.api.service_json import port_json, service_json, task_json
from simswarm.docker.api.service_specs import as_accepted, service_spec, with_defaults
from simswarm.docker.client.filters import SERVICES, TASKS, Test, select
from simswarm.docker.client.pinning import NOT_PINNED
from simswarm.docker.errors import Refusal, rpc_error
from simswarm.serve.endpoints.network_views import (
    PREDEFINED,
    attached_network_json,
    host_ports,
    local_networks,
)
from simswarm.serve.endpoints.nodes import find_node
from simswarm.serve.request import (
    ApiRequest,
    SwarmRequest,
    SwarmRoutes,
    json_response,
    resolve,
)
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.tasks import is_dirty
from simswarm.swarm.model.image_names import is_image_name, tagged
from simswarm.swarm.model.objects import STATE_NAMES, Service, Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.swarm.wire import control

_RUNTIME: Mapping[str, Test] = {"runtime": lambda item, value: value == "container"}
_SERVICE_FILTERS = {**SERVICES, **_RUNTIME}
_TASK_FILTERS = {key: TASKS[key] for key in ("id", "name", "label", "desired-state")} | {**_RUNTIME}
_LOCAL_NETWORK = (
    "The network {} cannot be used with services. Only networks scoped to the swarm can be used, "
    "such as those created with the overlay driver."
)


async def find_service(request: SwarmRequest, ref: str) -> Service:
    """Look a service up by id, name or prefix."""
    found = await request.ask(control.ListServices((ref,), (), (ref,)), control.ServiceList)
    return resolve("service", ref, found.services)


async def find_task(request: SwarmRequest) -> Task:
    """Look up the task that the path names."""
    found = await request.ask(control.ListTasks(), control.TaskList)
    return resolve("task", request.ref, found.tasks)


def _json(request: SwarmRequest, service: Service, tasks: Sequence[Task] | None = None) -> Json:
    shown = service_json(service, tasks=tasks) | request.metadata(service)
    versions = {"Spec": service.spec_version, "PreviousSpec": service.previous_spec_version}
    for key, version in versions.items():
        if key in shown:
            shown[key] = request.state.specs.get((service.id, version), shown[key])
    if (status := service.update_status) is not None:
        times = omit_empty(StartedAt=status.started_at, CompletedAt=status.completed_at)
        shown["UpdateStatus"] |= {key: request.timestamp(at) for key, at in times.items()}
    if service.job is not None:
        shown["JobStatus"]["LastExecution"] = request.timestamp(service.job.last_execution)
    return shown


async def _list(request: SwarmRequest) -> object:
    filters = request.filters(_SERVICE_FILTERS, 400)
    with_status = request.api.asked >= 41 and request.strict_flag("status")
    services = (await request.ask(control.ListServices(), control.ServiceList)).services
    tasks: dict[str, list[Task]] = {}
    if with_status:
        tasks = {service.id: [] for service in services}
        for task in (await request.ask(control.ListTasks(), control.TaskList)).tasks:
            tasks.setdefault(task.service_id, []).append(task)
    shown = [_json(request, service, tasks.get(service.id)) for service in services]
    return select(shown, filters, _SERVICE_FILTERS)


async def _inspect(request: SwarmRequest) -> Json:
    inserts_defaults = request.strict_flag("insertDefaults")
    shown = _json(request, await find_service(request, request.ref))
    if inserts_defaults:
        shown["Spec"] = with_defaults(shown["Spec"])
    return shown


async def _network_id(request: SwarmRequest, ref: str) -> str:
    known = (await request.ask(control.ListNetworks(), control.NetworkList)).networks
    try:
        return resolve("network", ref, known).id
    except ApiError as error:
        if error.status != 404:
            raise
        missing = error.message
    if ref in PREDEFINED:
        raise ApiError(404, f"could not find the corresponding predefined swarm network: {missing}")
    for network in local_networks(request) if isinstance(request, ApiRequest) else ():
        if network["Name"] == ref or network["Id"].startswith(ref):
            raise ApiError(403, _LOCAL_NETWORK.format(network["Name"]))
    raise ApiError(500, missing)


async def _prepare(request: SwarmRequest, body: Json) -> tuple[ServiceSpec, list[str]]:
    """Resolve a spec's networks and, for old clients, its image. Return it with warnings."""
    request.require_manager()
    body |= as_accepted(body, request.api)
    task, warnings = body["TaskTemplate"], []
    for reference in task.get("Networks", body.get("Networks", ())):
        reference["Target"] = await _network_id(request, reference["Target"])
    image = task.get("ContainerSpec", {}).get("Image", "")
    if request.api.asked < 30 and is_image_name(image) and "@" not in image:
        registry = request.session.world.registry if isinstance(request, ApiRequest) else None
        if registry is not None and (digest := registry.digest_of(image)):
            task["ContainerSpec"]["Image"] = f"{tagged(image)}@{digest}"
        else:
            warnings.append(NOT_PINNED.format(image))
    return service_spec(body), warnings


async def _remember(request: SwarmRequest, service: Service, body: Json) -> None:
    """Keep a spec as it was sent, and now and then drop those that nothing refers to."""
    state = request.state
    if len(state.specs) >= state.prune_specs_at:
        with suppress(Refusal, ApiError):  # The write has succeeded; the next one tries again.
            used = await _used_spec_versions(request)
            state.specs = {key: spec for key, spec in state.specs.items() if key in used}
            state.prune_specs_at = 2 * len(state.specs) + 100
    named = body | {"Name": service.spec.name}
    state.specs[service.id, service.spec_version] = decode(named, "swarm.ServiceSpec")


async def _used_spec_versions(request: SwarmRequest) -> set[tuple[str, int | None]]:
    tasks = (await request.ask(control.ListTasks(), control.TaskList)).tasks
    used = {(task.service_id, task.spec_version) for task in tasks}
    for service in (await request.ask(control.ListServices(), control.ServiceList)).services:
        used |= {(service.id, service.spec_version), (service.id, service.previous_spec_version)}
    return used


async def _create(request: SwarmRequest) -> Response:
    body = request.body("swarm.ServiceSpec")
    spec, warnings = await _prepare(request, body)
    created = await request.ask(control.CreateService(spec, name_it=True), control.ServiceResult)
    await _remember(request, created.service, body)
    told = {"Warnings": warnings or None} if warnings or request.api.newest >= 44 else {}
    return json_response({"ID": created.service.id, **told}, 201)


async def _update(request: SwarmRequest) -> Json:
    body, version = request.body("swarm.ServiceSpec"), request.object_version("service")
    spec, warnings = await _prepare(request, body)
    service = await find_service(request, request.ref)
    if request.query("registryAuthFrom") not in ("", "spec", "previous-spec"):
        raise ApiError(500, "unsupported registryAuthFrom value")
    if request.query("registryAuthFrom") == "previous-spec" and service.previous_spec is None:
        raise ApiError(500, "service does not have a previous spec")
    if (rollback := request.query("rollback")) not in ("", "none", "previous"):
        raise ApiError(500, f"unrecognized rollback option {rollback}")
    spec = replace(spec, name=spec.name or service.id)  # dockerd makes one up, which is a new one
    update = control.UpdateService(service.id, version, spec, rollback == "previous")
    shown = decode(_json(request, service)["Spec"], "swarm.ServiceSpec")
    if body.get("Networks") != shown.get("Networks") and (
        body["TaskTemplate"].get("Networks") == shown["TaskTemplate"].get("Networks")
    ):
        text = "networks must be migrated to TaskSpec before being changed"
        raise api_error(rpc_error("unimplemented", text))
    if spec.task == service_spec(shown).task:
        # A scenario's service may have details that JSON can't express. Keep its tasks running.
        update = replace(update, spec=replace(spec, task=service.spec.task))
    updated = await request.ask(update, control.ServiceResult)
    if not update.rollback:
        await _remember(request, updated.service, body)
    if isinstance(request, ApiRequest):
        unseen = request.session.runner.simulation.copy.warnings
        warnings += [f"simswarm: {text}" for text in unseen]
        unseen.clear()
    return {"Warnings": warnings or None}


async def _remove(request: SwarmRequest) -> None:
    service = await find_service(request, request.ref)
    await request.ask(control.RemoveService(service.id), control.Removed)


# ── tasks ────────────────────────────────────────────────────────────────────────────────────


async def _tasks_json(request: SwarmRequest, tasks: Sequence[Task]) -> list[Json]:
    used = {attachment.network_id for task in tasks for attachment in task.networks}
    known = (await request.ask(control.ListNetworks(), control.NetworkList)).networks
    networks = {one.id: attached_network_json(request, one) for one in known if one.id in used}
    versions = {(task.service_id, task.spec_version): task for task in tasks}
    specs = {version: _sent_spec(request, task) for version, task in versions.items()}
    return [
        _task_json(request, task, specs[task.service_id, task.spec_version], networks)
        for task in tasks
    ]


def _sent_spec(request: SwarmRequest, task: Task) -> Json | None:
    """Return a task's spec as a client has sent it; None if it comes from the scenario."""
    sent = request.state.specs.get((task.service_id, task.spec_version))
    return sent and {key: item for key, item in sent["TaskTemplate"].items() if key != "Runtime"}


def _task_json(request: SwarmRequest, task: Task, spec: Json | None, networks: Json) -> Json:
    shown = task_json(task, spec, request.shown)
    if task.status.state < TaskState.STARTING:
        shown["Status"].pop("ContainerStatus", None)
    for attachment in shown.get("NetworksAttachments", ()):
        attachment["Network"] = networks.get(attachment["Network"]["ID"], attachment["Network"])
    if ports := [port_json(port) for port in host_ports(task) for _ in ("IPv4", "IPv6")]:
        shown["Status"]["PortStatus"] = {"Ports": ports}
    volumes = [omit_empty(ID=one.id, Source=one.source, Target=one.target) for one in task.volumes]
    shown["Volumes"] = volumes or None
    return shown


async def _list_tasks(request: SwarmRequest) -> object:
    filters = request.filters((*_TASK_FILTERS, "service", "node", "_up-to-date"))
    services = [await find_service(request, ref) for key, ref in filters if key == "service"]
    nodes = [(await find_node(request, ref))[0] for key, ref in filters if key == "node"]
    for key, value in filters:
        if key == "desired-state" and value.lower() not in STATE_NAMES.values():
            raise ApiError(500, f"Invalid desired-state filter: '{value}'")
    wanted = control.ListTasks(
        tuple(item.id for item in services), tuple(item.id for item in nodes)
    )
    # Tasks that only wait for the reaper are left out. If `docker stack rm --detach=false` sees
    # them in fewer polls than there are tasks, it never ends.
    tasks = [
        task
        for task in (await request.ask(wanted, control.TaskList)).tasks
        if task.desired_state is not TaskState.REMOVE or task.status.state <= TaskState.RUNNING
    ]
    if "_up-to-date" in dict(filters):
        tasks = await _up_to_date(request, tasks)
    rest = tuple(pair for pair in filters if pair[0] in _TASK_FILTERS)
    if not rest:
        return await _tasks_json(request, tasks)
    rows = [
        {"ID": task.id, "Name": task.name, "ServiceLabels": dict(task.service_labels)}
        | {"DesiredState": STATE_NAMES[task.desired_state], "Task": task}
        for task in tasks
    ]
    return await _tasks_json(request, [row["Task"] for row in select(rows, rest, _TASK_FILTERS)])


async def _up_to_date(request: SwarmRequest, tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks that have their service's present spec."""
    services = (await request.ask(control.ListServices(), control.ServiceList)).services
    nodes = (await request.ask(control.ListNodes(), control.NodeList)).nodes
    service_by_id, node_by_id = {one.id: one for one in services}, {one.id: one for one in nodes}
    return [
        task
        for task in tasks
        if task.service_id in service_by_id
        and not is_dirty(service_by_id[task.service_id], task, node_by_id.get(task.node_id))
    ]


async def _inspect_task(request: SwarmRequest) -> Json:
    return (await _tasks_json(request, [await find_task(request)]))[0]


ROUTES: SwarmRoutes = {
    "GET /services": _list,
    "POST /services/create": _create,
    "GET /services/{ref}": _inspect,
    "POST /services/{ref}/update": _update,
    "DELETE /services/{ref}": _remove,
    "GET /tasks": _list_tasks,
    "GET /tasks/{ref}": _inspect_task,
}
