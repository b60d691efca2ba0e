"""`docker exec`: commands that `sim/machine/shell.py` interprets, with a container's files."""

from __future__ import annotations

import asyncio
from functools import partial

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.containers import find_running, run_in_background
from simswarm.serve.endpoints.network_views import endpoints_of
from simswarm.serve.request import ApiRequest, Routes, json_response
from simswarm.serve.streams import STDERR, STDOUT, Chunks, RawStream, frame
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.machine.containers import KILLED
from simswarm.worlds.sim.machine.shell import Output, Shell, UnknownCommand

EXECS_KEPT = 1000
CANNOT_EXECUTE = 126


async def _create(request: ApiRequest) -> Response:
    body, execs = request.body("request.ExecConfig"), request.daemon.execs
    if not body["Cmd"]:
        raise ApiError(400, "No exec command specified")
    container, id = find_running(request, request.ref), request.daemon.new_id()
    execs[id] = body | {"ContainerID": container.state.id, "Running": False, "ExitCode": None}
    request.daemon.report_exec("create", container.state, request.wall, id, body["Cmd"])
    if len(execs) > EXECS_KEPT:
        del execs[next(iter(execs))]
    return json_response({"Id": id}, 201)


def _find(request: ApiRequest) -> Json:
    if request.ref not in request.daemon.execs:
        raise ApiError(404, f"No such exec instance: {request.ref}")
    return request.daemon.execs[request.ref]


async def _inspect(request: ApiRequest) -> Json:
    found = _find(request)
    command = {"entrypoint": found["Cmd"][0], "arguments": found["Cmd"][1:]}
    return {
        "ID": request.ref,
        **{key: found[key] for key in ("Running", "ExitCode", "ContainerID")},
        "ProcessConfig": {"tty": found["Tty"], **command, "privileged": False},
        **{f"Open{name}": found[f"Attach{name}"] for name in ("Stdin", "Stderr", "Stdout")},
        "CanRemove": False,
        "DetachKeys": "",
        "Pid": 0,
    }


async def _resize(request: ApiRequest) -> None:
    _find(request)


async def _start(request: ApiRequest) -> Response:
    body, found = request.body("request.ExecStartCheck"), _find(request)
    container = find_running(request, found["ContainerID"])
    if found["Running"] or found["ExitCode"] is not None:
        raise ApiError(409, f"Error: Exec command {request.ref} has already run")
    shell = Shell.of(container.state.id, container.state.config)
    reveal = request.engines.state.reveal
    shell.files = {
        path: replace(file, data=reveal(file.data)) for path, file in shell.files.items()
    }
    shell.variables.update(entry.partition("=")[::2] for entry in found["Env"])
    shell.has_terminal = found["Tty"]
    shell.hosts = _neighbours(request, container)
    found["Running"] = True
    request.daemon.report_exec("start", container.state, request.wall, request.ref, found["Cmd"])
    talk = partial(_talk, request, found, container, shell)
    if not body["Detach"]:
        return RawStream(talk, request.stream_type(tty=found["Tty"]))
    no_input = asyncio.StreamReader()
    no_input.feed_eof()
    run_in_background(_discard(talk(no_input, is_detached=True)))
    return Response()


async def _discard(output: Chunks) -> None:
    async for _ in output:
        pass


def _neighbours(request: ApiRequest, container: LocalContainer) -> dict[str, str]:
    """Return the addresses of this node's containers on the same networks, by name and alias."""
    own, hosts = endpoints_of(request, container), dict[str, str]()
    for other in request.daemon.containers.values():
        for network, endpoint in endpoints_of(request, other).items():
            if other.state.running and network in own and network != "bridge":
                names = (other.state.config.name, *(endpoint["Aliases"] or ()))
                hosts |= dict.fromkeys(names, endpoint["IPAddress"])
    links = (link.partition(":") for endpoint in own.values() for link in endpoint["Links"] or ())
    return hosts | {alias: hosts[name] for name, _, alias in links if name in hosts}


async def _talk(
    request: ApiRequest,
    found: Json,
    container: LocalContainer,
    shell: Shell,
    stdin: asyncio.StreamReader,
    *,
    is_detached: bool = False,
) -> Chunks:
    wait = request.session.sleep if is_detached else request.session.wait
    code, tty, process = KILLED, found["Tty"], shell.run(found["Cmd"])
    try:
        while (
            found["Cmd"] == ["cat"] and found["AttachStdin"] and (data := await stdin.read(2**16))
        ):
            yield frame(STDOUT, data, tty=tty)
        while container.state.running:
            step = next(process)
            if isinstance(step, Output):
                if step.data and found["AttachStderr" if step.is_error else "AttachStdout"]:
                    yield frame(STDERR if step.is_error else STDOUT, step.data, tty=tty)
                continue
            end = request.session.now + step
            while container.state.running and request.session.now < end:
                await wait(min(SECOND, end - request.session.now))
                yield b""
    except StopIteration as ended:
        code = ended.value
    except UnknownCommand as unknown:
        code = CANNOT_EXECUTE
        yield frame(
            STDERR, f"simswarm does not simulate this command: {unknown}\n".encode(), tty=tty
        )
    finally:
        found.update(Running=False, ExitCode=code)
        result = {"execID": request.ref, "exitCode": str(code)}
        request.daemon.report("exec_die", container.state, request.wall, **result)


ROUTES: Routes = {
    "POST /containers/{ref}/exec": _create,
    "POST /exec/{ref}/start": _start,
    "POST /exec/{ref}/resize": _resize,
    "GET /exec/{ref}/json": _inspect,
}
