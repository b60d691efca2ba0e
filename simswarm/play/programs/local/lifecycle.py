"""Implement the commands that start, stop and remove containers."""

from __future__ import annotations

from functools import partial

from simswarm.docker.api.errors import ApiError
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.docker.values import parse_integer
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import (
    PRUNE_FLAGS,
    apply_to_each,
    define_command,
    format_prune_report,
)
from simswarm.play.programs.local.daemon_client import DaemonClient, encode_filters
from simswarm.swarm.base.time import MILLISECOND, Duration

START_TIME: Duration = 100 * MILLISECOND
"""The time that starting a container takes. Its command prints its first lines meanwhile."""


async def start_container(invocation: Invocation, name: str, action: str = "start") -> None:
    """Start a container that belongs to no task. `action` is `start` or `restart`."""
    client = DaemonClient(invocation)
    await client.call(f"POST /containers/{{ref}}/{action}", name)
    await invocation.playground.wait(START_TIME)


async def _start(invocation: Invocation, parsed: ParsedArguments) -> int:
    return await apply_to_each(invocation, parsed.args, partial(start_container, invocation))


async def _restart(invocation: Invocation, parsed: ParsedArguments) -> int:
    restart = partial(start_container, invocation, action="restart")
    return await apply_to_each(invocation, parsed.args, restart)


async def _stop(invocation: Invocation, parsed: ParsedArguments) -> int:
    stop = partial(DaemonClient(invocation).call, "POST /containers/{ref}/stop")
    return await apply_to_each(invocation, parsed.args, stop)


async def _kill(invocation: Invocation, parsed: ParsedArguments) -> int:
    query = {"signal": parsed.last("signal") or ""}
    kill = partial(DaemonClient(invocation).call, "POST /containers/{ref}/kill", query=query)
    return await apply_to_each(invocation, parsed.args, kill)


async def _remove(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    names = list(parsed.args)
    if parsed.is_set("force"):  # As in Docker, a missing container is reported, but is no failure.
        for name in parsed.args:
            try:
                client.find_container(name)
            except ApiError as error:
                if error.status == 404:
                    await invocation.print_error(f"Error: {error.message}")
                    names.remove(name)
    query = {"force": str(parsed.is_set("force")), "v": str(parsed.is_set("volumes"))}
    remove = partial(client.call, "DELETE /containers/{ref}", query=query)
    return await apply_to_each(invocation, names, remove)


async def _prune(invocation: Invocation, parsed: ParsedArguments) -> int:
    query = {"filters": encode_filters(parsed)}
    report = await DaemonClient(invocation).call("POST /containers/prune", query=query)
    await invocation.print(format_prune_report("Containers", report["ContainersDeleted"]))
    return 0


_CONTAINERS = "CONTAINER [CONTAINER...]"
_STOP_FLAGS = FlagSet(
    Flag("time", shorthand="t", check=parse_integer, help="Ignored: containers stop at once"),
    Flag("timeout", check=parse_integer, help="Same as --time"),
)
START = define_command(_start, "Start stopped containers", FlagSet(), _CONTAINERS, (1, None))
RESTART = define_command(
    _restart, "Restart containers; Swarm replaces a task's", _STOP_FLAGS, _CONTAINERS, (1, None)
)
STOP = define_command(_stop, "Stop running containers", _STOP_FLAGS, _CONTAINERS, (1, None))
KILL = define_command(
    _kill,
    "Send a signal to running containers",
    FlagSet(Flag("signal", shorthand="s", help="The signal to send (default KILL)")),
    _CONTAINERS,
    (1, None),
)
REMOVE = define_command(
    _remove,
    "Remove containers",
    FlagSet(
        Flag("force", "switch", "f", help="Kill a running container first"),
        Flag("volumes", "switch", "v", help="Remove the container's anonymous volumes too"),
    ),
    _CONTAINERS,
    (1, None),
)
PRUNE = define_command(_prune, "Remove all stopped containers", PRUNE_FLAGS)
