"""Serve `docker exec` by running commands in the simulated shell (`exec_shell.py`)."""

from __future__ import annotations

import asyncio
from functools import partial

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_shells import build_container_shell
from simswarm.serve.endpoints.containers import find_running_container
from simswarm.serve.request import ApiRequest, Routes, json_response
from simswarm.serve.streams import STDERR, STDOUT, Chunks, RawStream, frame
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.background import spawn
from simswarm.worlds.sim.machine.containers import KILLED
from simswarm.worlds.sim.machine.engine import SIMULATED_PID
from simswarm.worlds.sim.machine.shell import Output, Shell, UnknownCommand

MAX_STORED_EXECS = 1000
CANNOT_EXECUTE = 126


async def _create_exec(request: ApiRequest) -> Response:
    body = request.body("request.ExecConfig")
    execs = request.daemon.execs
    if not body["Cmd"]:
        raise ApiError(400, "No exec command specified")
    container = find_running_container(request, request.ref)
    id = request.daemon.generate_id()
    execs[id] = body | {"ContainerID": container.state.id, "Running": False, "ExitCode": None}
    request.daemon.emit_exec_event("create", container.state, request.wall, id, body["Cmd"])
    if len(execs) > MAX_STORED_EXECS:
        del execs[next(iter(execs))]
    return json_response({"Id": id}, 201)


def _find_exec(request: ApiRequest) -> JsonObject:
    if request.ref not in request.daemon.execs:
        raise ApiError(404, f"No such exec instance: {request.ref}")
    return request.daemon.execs[request.ref]


async def _inspect_exec(request: ApiRequest) -> JsonObject:
    instance = _find_exec(request)
    command = {"entrypoint": instance["Cmd"][0], "arguments": instance["Cmd"][1:]}
    has_started = instance["Running"] or instance["ExitCode"] is not None
    return {
        "ID": request.ref,
        **{key: instance[key] for key in ("Running", "ExitCode", "ContainerID")},
        "ProcessConfig": {"tty": instance["Tty"], **command, "privileged": False},
        **{f"Open{name}": instance[f"Attach{name}"] for name in ("Stdin", "Stderr", "Stdout")},
        "CanRemove": False,
        "DetachKeys": "",
        "Pid": SIMULATED_PID if has_started else 0,
    }


async def _resize_exec_tty(request: ApiRequest) -> None:
    _find_exec(request)


async def _start_exec(request: ApiRequest) -> Response:
    body = request.body("request.ExecStartCheck")
    instance = _find_exec(request)
    container = find_running_container(request, instance["ContainerID"])
    if instance["Running"] or instance["ExitCode"] is not None:
        raise ApiError(409, f"Error: Exec command {request.ref} has already run")
    shell = build_container_shell(request, container)
    shell.variables.update(entry.partition("=")[::2] for entry in instance["Env"])
    shell.has_terminal = instance["Tty"]
    shell.user = instance["User"] or shell.user
    shell.directory = instance["WorkingDir"] or shell.directory
    instance["Running"] = True
    request.daemon.emit_exec_event(
        "start", container.state, request.wall, request.ref, instance["Cmd"]
    )
    run_command = partial(_run_exec_command, request, instance, container, shell)
    if not body["Detach"]:
        return RawStream(run_command, request.get_stream_media_type(tty=instance["Tty"]))
    no_input = asyncio.StreamReader()
    no_input.feed_eof()
    spawn(_discard_output(run_command(no_input, is_detached=True)))
    return Response()


async def _discard_output(output: Chunks) -> None:
    async for _ in output:
        pass


async def _run_exec_command(
    request: ApiRequest,
    instance: JsonObject,
    container: LocalContainer,
    shell: Shell,
    stdin: asyncio.StreamReader,
    *,
    is_detached: bool = False,
) -> Chunks:
    """Run the command of an exec instance, yield its output, and record its exit code."""
    wait = request.session.sleep if is_detached else request.session.wait
    code = KILLED
    tty = instance["Tty"]
    process = shell.run(instance["Cmd"])
    try:
        while (
            instance["Cmd"] == ["cat"]
            and instance["AttachStdin"]
            and (data := await stdin.read(2**16))
        ):
            yield frame(STDOUT, data, tty=tty)
        while container.state.running:
            step = next(process)
            if isinstance(step, Output):
                if step.data and instance["AttachStderr" if step.is_error else "AttachStdout"]:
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
        instance.update(Running=False, ExitCode=code)
        result = {"execID": request.ref, "exitCode": str(code)}
        request.daemon.report("exec_die", container.state, request.wall, **result)


ROUTES: Routes = {
    "POST /containers/{ref}/exec": _create_exec,
    "POST /exec/{ref}/start": _start_exec,
    "POST /exec/{ref}/resize": _resize_exec_tty,
    "GET /exec/{ref}/json": _inspect_exec,
}
