"""Implement `docker run`.

The container exists only in its node's `Daemon`. The simulation sees only its ports, so it survives
neither saving nor rewinding. `curl` reaches these ports through `senders.py`.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.service_json import mount_to_json
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.docker.values import parse_key_value, parse_mount, parse_published_ports
from simswarm.play.program import CommandError, Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.play.programs.local.execution import (
    ENV,
    INTERACTIVE,
    PROGRAM_LIMIT,
    TTY,
    ContainerConsole,
    build_timeout_error,
    build_unknown_program_error,
    is_shell,
    read_variables,
)
from simswarm.play.programs.local.lifecycle import start_container
from simswarm.play.programs.local.logs import LogPrinter, LogSelection
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_shells import build_container_shell
from simswarm.serve.session import WATCH_PERIOD
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.image_names import (
    find_reference_error,
    is_image_name,
    normalize_image_reference,
)
from simswarm.worlds.sim.machine.containers import KILLED

MAX_CONTAINERS = 50
"""The most containers of `docker run` on one node, including stopped ones."""


async def _run(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    container = await _create_container(invocation, client, parsed)
    id = container.state.id
    config = container.state.config
    await start_container(invocation, id)
    if parsed.is_set("detach"):
        await invocation.print(id)
        return 0
    stop = partial(_stop_container, client, id)
    stays_open = False
    try:
        if not is_shell(config.command + config.args):
            return await _print_output(invocation, client, container)
        if not parsed.is_set("interactive"):
            return 0
        shell = build_container_shell(client.request, container)
        status = await ContainerConsole(client, container, shell).run_shell(invocation, stop)
        stays_open = status is None
        return status or 0
    finally:
        if not stays_open:  # As in Docker, Ctrl-C stops an attached container.
            await stop()


async def _create_container(
    invocation: Invocation, client: DaemonClient, parsed: ParsedArguments
) -> LocalContainer:
    request = client.request
    image = parsed.args[0]
    if not is_image_name(image):
        raise CommandError(f"docker: {find_reference_error(image) or 'invalid reference format'}.")
    containers = request.daemon.containers.values()
    if sum(not container.state.config.task for container in containers) >= MAX_CONTAINERS:
        raise CommandError(
            f"simswarm: docker run can create at most {MAX_CONTAINERS} containers on a node; "
            "remove some with docker rm --force"
        )
    body = _build_container_config(invocation, parsed)
    for flag in _IGNORED_FLAGS:
        if flag.name in parsed.given and parsed.last(flag.name) not in ("no", "false"):
            await invocation.print_error(
                f"simswarm: --{flag.name} is not simulated for docker run, and has no effect"
            )
    if request.host.engine.images.find(image) is None:
        name = normalize_image_reference(image)
        await invocation.print_error(f"Unable to find image '{name}' locally")
    query = {"name": parsed.last("name") or ""}
    created = await client.call("POST /containers/create", query=query, body=body)
    return client.find_container(created["Id"])


def _build_container_config(invocation: Invocation, parsed: ParsedArguments) -> JsonObject:
    image, *words = parsed.args
    entrypoint = parsed.last("entrypoint")
    network = parsed.last("network") or parsed.last("net") or "default"
    return {
        "Image": image,
        "Entrypoint": [] if entrypoint is None else [entrypoint],
        "Cmd": words,
        "Env": read_variables(invocation, parsed),
        "Hostname": parsed.last("hostname") or "",
        "User": parsed.last("user") or "",
        "WorkingDir": parsed.last("workdir") or "",
        "Labels": dict(parsed.convert_all("label", parse_key_value)),
        "Tty": parsed.is_set("tty"),
        "OpenStdin": parsed.is_set("interactive"),
        "HostConfig": {
            "NetworkMode": network,
            "AutoRemove": parsed.is_set("rm"),
            "Binds": parsed.all("volume") or None,
            "Mounts": [mount_to_json(mount) for mount in parsed.convert_all("mount", parse_mount)],
            "PortBindings": _build_port_bindings(parsed),
        },
        "NetworkingConfig": {
            "EndpointsConfig": {network: {"Aliases": parsed.all("network-alias")}}
        },
    }


def _build_port_bindings(parsed: ParsedArguments) -> JsonObject:
    bindings: JsonObject = {}
    for ports in parsed.convert_all("publish", partial(parse_published_ports, with_host=True)):
        for port in ports:
            binding = {"HostIp": "", "HostPort": str(port.published or "")}
            bindings.setdefault(f"{port.target}/{port.protocol}", []).append(binding)
    return bindings


async def _print_output(
    invocation: Invocation, client: DaemonClient, container: LocalContainer
) -> int:
    """Print the output of an attached container until it exits, and return its exit code."""
    printer = LogPrinter(invocation, container, LogSelection())
    deadline = invocation.compute_deadline(PROGRAM_LIMIT)
    while client.is_running(container):
        if container.unknown_command:
            raise build_unknown_program_error(container.unknown_command)
        await printer.print_new_lines()
        if deadline is not None and invocation.playground.session.now >= deadline:
            raise build_timeout_error()
        await invocation.wait(WATCH_PERIOD)
    await printer.print_new_lines()
    return KILLED if container.state.exit_code is None else container.state.exit_code


async def _stop_container(client: DaemonClient, id: str) -> None:
    with suppress(ApiError):  # The container has already been removed.
        await client.call("POST /containers/{ref}/stop", id)


_IGNORED = "Ignored: it has no effect on a simulated container"
_IGNORED_FLAGS = (
    *(Flag(name, help=_IGNORED) for name in ("cap-add", "cap-drop", "cpus", "restart")),
    *(Flag(name, "switch", help=_IGNORED) for name in ("init", "privileged", "read-only")),
    Flag("memory", shorthand="m", help=_IGNORED),
)
RUN = define_command(
    _run,
    "Start a container that belongs to no service",
    FlagSet(
        Flag("detach", "switch", "d", help="Print the container's id instead of its output"),
        Flag("entrypoint", help="Replace the image's entrypoint"),
        ENV,
        Flag("hostname", shorthand="h", help="The container's host name"),
        INTERACTIVE,
        Flag("label", shorthand="l", help="Set a label, as KEY=VALUE"),
        Flag("mount", help="Mount a volume or directory, as in docker service create"),
        Flag("name", help="The container's name"),
        Flag("net", help="Same as --network"),
        Flag("network", help="Connect to a local network, or to an attachable overlay"),
        Flag("network-alias", help="Add a name for the containers on this node"),
        Flag("publish", shorthand="p", help="Publish a port on this node, as HOST_PORT:PORT"),
        Flag("rm", "switch", help="Remove the container when it exits"),
        TTY,
        Flag("user", shorthand="u", help="The user that runs the program"),
        Flag("volume", shorthand="v", help="Mount a volume or directory, as SOURCE:TARGET[:ro]"),
        Flag("workdir", shorthand="w", help="The program's working directory"),
        *_IGNORED_FLAGS,
        Flag("publish-all", "switch", "P", supported=False),
        *(
            Flag(name, supported=False)
            for name in (
                "add-host", "device", "dns", "env-file", "expose", "health-cmd",
                "health-interval", "health-retries", "health-timeout", "ip", "ipc", "link",
                "log-driver", "log-opt", "pid", "platform", "pull", "security-opt", "sysctl",
                "tmpfs", "ulimit", "volumes-from",
            )
        ),
        interspersed=False,
    ),
    "IMAGE [COMMAND] [ARG...]",
    (1, None),
)  # fmt: skip
