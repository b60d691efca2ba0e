"""Serves the Engine API's `/containers` endpoints, except logs and `exec`.

Containers of tasks belong to the simulation: stopping one is a recorded `container` event. Those of
`docker run` exist only in their `Daemon`; the swarm doesn't know of them.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator, Coroutine, Mapping
from contextlib import suppress

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, not_simulated
from simswarm.docker.api.object_json import Json
from simswarm.docker.client.filters import Test, has_label, select
from simswarm.docker.units import moment
from simswarm.scenario.model import Event
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_views import (
    details_json,
    find_container,
    health_of,
    summary_json,
    usage_json,
)
from simswarm.serve.endpoints.images import image_to_run
from simswarm.serve.endpoints.network_views import connect, find_network, summary_of
from simswarm.serve.endpoints.networks import check_attachable
from simswarm.serve.endpoints.pruning import has_labels, until_of
from simswarm.serve.request import (
    RETURN_TIME,
    ApiRequest,
    Routes,
    json_response,
    matches_pattern,
)
from simswarm.serve.streams import POLL_SECONDS, Stream, json_line
from simswarm.swarm.base.engine import ContainerConfig, ContainerMount, ContainerOptions
from simswarm.swarm.base.values import labels
from simswarm.worlds.sim.machine.checks.refusal import CANNOT_START, ENGINE_FAILED
from simswarm.worlds.sim.machine.containers import KILLED, Container, OutputLine
from simswarm.worlds.sim.machine.shell import Shell, UnknownCommand

_EXIT_BY_SIGNAL = {"": KILLED, "9": KILLED, "KILL": KILLED, "15": 0, "TERM": 0}
_IGNORED_SIGNALS = ("1", "HUP", "10", "USR1", "12", "USR2", "18", "CONT", "28", "WINCH")
"""A container's first process ignores them, or reloads its settings."""
_FILTER_WORDS = {
    "status": (
        "created restarting running removing paused exited dead",
        "Invalid filter 'status={}'",
    ),
    "health": ("starting healthy unhealthy none", "Unrecognised filter value for health: {}"),
    "is-task": ("true false 1 0", "Invalid filter 'is-task=[{}]'"),
}
"""The values that a filter takes, and the message for any other."""
_processes: set[asyncio.Task[None]] = set()
"""Commands that run in the background; the event loop holds only weak references."""


def _filters(request: ApiRequest) -> Mapping[str, Test]:
    def state(item: Mapping[str, str]) -> Container:
        return request.daemon.containers[item["Id"]].state

    def created(ref: str) -> int:
        return find_container(request, ref).created

    def image_id(name: str) -> str:
        image = request.host.engine.images.find(name)
        return name if image is None else image.id

    return {
        "id": lambda item, value: item["Id"].startswith(value),
        "name": lambda item, value: (
            matches_pattern(item["Names"][0], value) or matches_pattern(item["Names"][0][1:], value)
        ),
        "isolation": lambda item, value: True,  # only Windows has several isolation modes
        "label": lambda item, value: has_label(item["Labels"], value),
        "status": lambda item, value: item["State"] == value,
        "exited": lambda item, value: str(state(item).exit_code) == value,
        "health": lambda item, value: health_of(state(item)) == value,
        "is-task": lambda item, value: bool(state(item).config.task) == (value in ("true", "1")),
        "ancestor": lambda item, value: item["ImageID"] == image_id(value),
        "before": lambda item, value: created(item["Id"]) < created(value),
        "since": lambda item, value: created(item["Id"]) > created(value),
        "volume": lambda item, value: any(value in mount.values() for mount in item["Mounts"]),
        "network": lambda item, value: any(
            value == name or endpoint["NetworkID"].startswith(value)
            for name, endpoint in item["NetworkSettings"]["Networks"].items()
        ),
    }


async def _list(request: ApiRequest) -> object:
    tests = _filters(request)
    filters, limit = request.filters((*tests, "publish", "expose")), request.count("limit") or None
    for key, value in filters:
        if key not in tests:
            raise not_simulated(f"the filter '{key}' for containers")
        if key in _FILTER_WORDS and value not in _FILTER_WORDS[key][0].split():
            raise ApiError(400, _FILTER_WORDS[key][1].format(value))
        if key == "exited" and not re.fullmatch("[-+]?[0-9]+", value):
            reason = f'strconv.Atoi: parsing "{value}": invalid syntax'
            prefix = f"invalid filter 'exited={value}': " * (request.api.newest >= 42)
            raise ApiError(400 if prefix else 500, prefix + reason)
        if key in ("before", "since"):
            find_container(request, value)
    shows_all = request.flag("all") or limit or "status" in dict(filters)
    shown = [
        summary_json(request, container)
        for container in reversed(request.daemon.containers.values())
        if shows_all or container.state.running
    ]
    return select(shown, filters, tests)[:limit]


async def _inspect(request: ApiRequest) -> Json:
    return details_json(request, find_container(request, request.ref))


def find_running(request: ApiRequest, ref: str, prefix: str = "") -> LocalContainer:
    """Look up a container that must be running; `prefix` begins the message if it isn't."""
    container = find_container(request, ref)
    if not container.state.running:
        raise ApiError(409, f"{prefix}Container {container.state.id} is not running")
    return container


async def _top(request: ApiRequest) -> Json:
    config = find_running(request, request.ref).state.config
    command = " ".join(config.command + config.args)
    process = [config.options.user or "root", "1", "0", "0", "00:00", "?", "00:00:00", command]
    titles = ["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"]
    return {"Processes": [process], "Titles": titles}


async def _stats(request: ApiRequest) -> Response:
    """Report the limits of a container. It uses no resources."""
    container = find_container(request, request.ref)
    state, usage = container.state, usage_json(request, container)

    async def samples() -> AsyncGenerator[bytes, None]:
        while True:
            times = dict.fromkeys(("read", "preread"), moment(time.time_ns()))
            yield json_line(
                {"id": state.id, "name": f"/{state.config.name}", **times}
                | {"pids_stats": {"current": int(state.running)}, **usage}
            )
            if not state.running or (request.query("stream") and not request.flag("stream")):
                return
            await asyncio.sleep(1)

    return Stream(samples(), "application/json")


def _mounts(host_config: Json) -> tuple[ContainerMount, ...]:
    """Convert `Mounts`, and `Binds` such as `data:/var/data:ro`."""
    mounts = [
        ContainerMount(
            one.get("Type", ""), one.get("Source", ""), one.get("Target", ""), "ReadOnly" in one
        )
        for one in host_config.get("Mounts") or ()
    ]
    for bind in host_config.get("Binds") or ():
        source, target, mode = (*bind.split(":", 2), "")[:3] if ":" in bind else ("", bind, "")
        kind = "bind" if source.startswith("/") else "volume"
        mounts.append(ContainerMount(kind, source, target, "ro" in mode.split(",")))
    return tuple(mounts)


async def _create(request: ApiRequest) -> Response:
    body, daemon = request.body("request.ContainerConfig"), request.daemon
    id, image, host_config = daemon.new_id(), body["Image"], body["HostConfig"]
    name = request.query("name").removeprefix("/") or f"container_{id[:8]}"
    if not re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+", name):
        allowed = "only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed"
        raise ApiError(400, f"Invalid container name ({name}), {allowed}")
    version = image_to_run(request, image)
    mode = host_config.get("NetworkMode", "default")
    network = await find_network(request, "bridge" if mode == "default" else mode, to_attach=True)
    for other in daemon.containers.values():
        if other.state.config.name == name:
            text = f'The container name "/{name}" is already in use by container "{other.state.id}"'
            hint = "You have to remove (or rename) that container to be able to reuse that name"
            raise ApiError(409, f"Conflict. {text}. {hint}.")
    config = ContainerConfig(
        name,
        image,
        task="",
        service="",
        slot=None,
        command=tuple(body["Entrypoint"]),
        args=tuple(body["Cmd"]),
        env=tuple(body["Env"]),
        hostname=body["Hostname"],
        labels=labels(body["Labels"]),
        mounts=_mounts(host_config),
        options=ContainerOptions(tty=body["Tty"], open_stdin=body["OpenStdin"]),
    )
    world = request.session.world
    behaviour = world.images.of(version.name)
    state = Container(id, behaviour.complete(config), behaviour, version)
    container = LocalContainer(state, request.now, {}, mode, host_config["AutoRemove"])
    container.settings, container.stdin_once = host_config, body["StdinOnce"]
    connect(request, container, network, body["NetworkingConfig"]["EndpointsConfig"].get(mode, {}))
    daemon.containers[id] = container
    daemon.report("create", state, request.wall)
    return json_response({"Id": id, "Warnings": []}, 201)


async def _start(request: ApiRequest) -> Response:
    container = find_container(request, request.ref)
    ids = [endpoint["NetworkID"] for endpoint in container.endpoints.values()]
    networks = [await find_network(request, id, to_attach=True) for id in ids]
    old = container.state
    if old.running:
        return Response(status_code=304)
    if old.config.task:
        raise not_simulated("starting the container of a task by hand")
    container.state = Container(old.id, old.config, old.behaviour, old.image)
    try:
        for network in networks:
            check_attachable(network)
        if old.start_error:
            raise ApiError(400, old.start_error.text(request.host.engine.machine.engine))
    except ApiError as error:
        container.state.fail_to_start(CANNOT_START if error.status == 400 else ENGINE_FAILED)
        if container.auto_remove:
            _destroy(request, container)
        raise
    container.state.start(request.now)
    if _copies_input(old.config):
        container.state.output = []
    for network in networks:
        request.daemon.connect(container, summary_of(network), request.wall)
    request.daemon.report("start", container.state, request.wall)
    run_in_background(_run(request, container))
    return Response(status_code=204)


def run_in_background(command: Coroutine[None, None, None]) -> None:
    """Run a command as an asyncio task that no request waits for."""
    process = asyncio.create_task(command)
    _processes.add(process)
    process.add_done_callback(_processes.discard)


async def _run(request: ApiRequest, container: LocalContainer) -> None:
    state, session = container.state, request.session
    process = Shell.of(state.id, state.config).run(state.config.command + state.config.args)
    try:
        while state.running:
            await session.sleep(state.resume(process, request.now))
    except StopIteration as end:
        await _exit(request, container, end.value)
    except UnknownCommand:
        pass  # it runs until it is stopped


def _copies_input(config: ContainerConfig) -> bool:
    return (
        not config.task and config.options.open_stdin and config.command + config.args == ("cat",)
    )


async def feed(request: ApiRequest, container: LocalContainer, stdin: asyncio.StreamReader) -> None:
    """Pass a client's input to a container that runs `cat`. Other programs ignore theirs."""
    config = container.state.config
    if not _copies_input(config):
        return
    while container.state.started is None and container.state.id in request.daemon.containers:
        await asyncio.sleep(POLL_SECONDS)  # clients attach first
    state = container.state
    with suppress(ConnectionError, ValueError):  # the latter for a line that is too long
        while (line := await stdin.readline()) and state.running:
            text = line.decode(errors="replace").removesuffix("\n")
            state.output = state.output or []
            state.output.append(OutputLine(request.now, text))
    if container.stdin_once and not config.options.tty:
        await _exit(request, container, 0)


async def _exit(
    request: ApiRequest,
    container: LocalContainer,
    code: int,
    *,
    signal: int = 0,
    is_stop: bool = False,
) -> None:
    """End a container, by itself or by a signal."""
    state, config = container.state, container.state.config
    if not state.running:
        return
    if config.task:
        action = {"target": f"{config.service}.{config.task}", "exit": code}
        request.session.inject(Event.model_validate({"at": "0s", "container": action}))
        await request.session.spend(RETURN_TIME)
        return
    if signal:
        request.daemon.report("kill", state, request.wall, signal=str(signal))
    state.end(code, request.now)
    request.daemon.report_exit(container, request.wall, request.api, is_stop=is_stop)
    if container.auto_remove:
        _destroy(request, container)


def _destroy(request: ApiRequest, container: LocalContainer) -> None:
    if request.daemon.containers.pop(container.state.id, None) is not None:
        request.daemon.report("destroy", container.state, request.wall)
        if container.auto_remove:
            request.daemon.remove_anonymous_volumes(container.state, request.wall)


async def _kill(request: ApiRequest) -> Response:
    prefix = f"Cannot kill container: {request.ref}: "
    container = find_running(request, request.ref, prefix)
    signal = request.query("signal").upper().removeprefix("SIG")
    if signal in _EXIT_BY_SIGNAL:
        code = _EXIT_BY_SIGNAL[signal]
        await _exit(request, container, code, signal=9 if code == KILLED else 15)
    elif signal not in _IGNORED_SIGNALS:
        raise not_simulated(f"the signal '{signal}'")
    return Response(status_code=204)


async def _stop(request: ApiRequest) -> Response:
    container = find_container(request, request.ref)
    status = 204 if container.state.running else 304
    await _exit(request, container, 0, signal=15, is_stop=True)
    return Response(status_code=status)


async def _restart(request: ApiRequest) -> Response:
    """Restart a container. A task's container is only stopped, and Swarm replaces it."""
    container = find_container(request, request.ref)
    auto_remove, container.auto_remove = container.auto_remove, False
    await _exit(request, container, 0, signal=15, is_stop=True)
    container.auto_remove = auto_remove
    if not container.state.config.task:
        await _start(request)
        request.daemon.report("restart", container.state, request.wall)
    return Response(status_code=204)


def _is_running_text(request: ApiRequest, state: Container) -> str:
    if request.api.newest < 44:
        hint = "Stop the container before attempting removal or force remove"
        return f"You cannot remove a running container {state.id}. {hint}"
    name = request.ref if request.api.newest >= 50 else f"/{state.config.name}"
    hint = "stop the container before removing or force remove"
    return f'cannot remove container "{name}": container is running: {hint}'


async def _remove(request: ApiRequest) -> Response:
    container = find_container(request, request.ref)
    if container.state.running and not request.flag("force"):
        raise ApiError(409, _is_running_text(request, container.state))
    await _exit(request, container, KILLED, signal=9)
    _destroy(request, container)
    if request.flag("v"):
        request.daemon.remove_anonymous_volumes(container.state, request.wall)
    return Response(status_code=204)


async def _prune(request: ApiRequest) -> Json:
    filters, deleted = request.filters(("label", "label!", "until")), []
    until = until_of(request, filters)
    for id, container in list(request.daemon.containers.items()):
        state, created = container.state, request.shown(request.host.wall(container.created))
        is_old = until is None or created <= until
        if not state.running and is_old and has_labels(dict(state.config.labels), filters):
            _destroy(request, container)
            deleted.append(id)
    request.daemon.report_object("container", "prune", "", request.wall, {"reclaimed": "0"})
    return {"ContainersDeleted": deleted or None, "SpaceReclaimed": 0}


async def _wait(request: ApiRequest) -> Response:
    container, condition = find_container(request, request.ref), request.query("condition")
    last_exit = container.state.ended
    if request.api.newest >= 42 and condition not in ("", "not-running", "next-exit", "removed"):
        raise ApiError(400, f'invalid condition: "{condition}"')

    def is_over() -> bool:
        if container.state.id not in request.daemon.containers:
            return True
        if condition == "next-exit":
            return container.state.ended not in (None, last_exit)
        return condition != "removed" and not container.state.running

    async def result() -> AsyncGenerator[bytes, None]:
        with request.session.streaming():
            while not is_over():
                await asyncio.sleep(POLL_SECONDS)
        error = {"Error": None} if request.api.newest < 42 else {}
        yield json_line({**error, "StatusCode": container.state.exit_code or 0})

    return Stream(result(), "application/json")


ROUTES: Routes = {
    "GET /containers/json": _list,
    "POST /containers/create": _create,
    "POST /containers/prune": _prune,
    "GET /containers/{ref}/json": _inspect,
    "GET /containers/{ref}/top": _top,
    "GET /containers/{ref}/stats": _stats,
    "POST /containers/{ref}/start": _start,
    "POST /containers/{ref}/kill": _kill,
    "POST /containers/{ref}/stop": _stop,
    "POST /containers/{ref}/restart": _restart,
    "POST /containers/{ref}/wait": _wait,
    "DELETE /containers/{ref}": _remove,
}
