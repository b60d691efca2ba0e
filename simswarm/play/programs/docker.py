"""Implement `docker`: select the node and the command, and report errors as the Docker CLI does."""

from __future__ import annotations

from dataclasses import replace

from simswarm.docker.api.versions import get_default_api
from simswarm.docker.client.command_table import Help, Selection
from simswarm.docker.client.commands import COMMANDS
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import UsageError
from simswarm.play.limits import check_replica_refusal
from simswarm.play.program import FAILURE, CommandError, Invocation, build_not_simulated_error
from simswarm.play.programs.docker_daemon import require_daemon, resolve_docker_host
from simswarm.play.programs.docker_status import get_run_failure_status, get_usage_status
from simswarm.play.programs.local import LOCAL_COMMANDS
from simswarm.play.programs.local.run import RUN
from simswarm.play.programs.swarm_commands import run_swarm_command
from simswarm.swarm.base.errors import Unsupported

PLAYGROUND_COMMANDS = COMMANDS.with_commands(
    {words: command.syntax for words, command in LOCAL_COMMANDS.items()}
)
"""The commands of the docker client, and the node-local commands that only the playground has."""


async def docker(invocation: Invocation) -> int:
    """Run a docker command on the current node, or on the node that `--host` names."""
    try:
        return await _dispatch(invocation)
    except UsageError as error:
        topic = " ".join(["docker", *_find_help_topic(invocation)])
        raise CommandError(
            f"{error.message}\nSee '{topic} --help'.", get_usage_status(error)
        ) from None
    except Unsupported as error:
        check_replica_refusal(error.message)
        what = error.feature or error.message
        raise build_not_simulated_error("; ".join(filter(None, (what, error.hint)))) from None
    except Refusal as refusal:
        await invocation.print(refusal.output)
        await invocation.print_error(refusal.error)
        return FAILURE


async def _dispatch(invocation: Invocation) -> int:
    if list(invocation.arguments) in (["--version"], ["-v"]):
        client = invocation.playground.session.runner.state.versions.name
        await invocation.print(f"Docker version {get_default_api(client).release}, build simswarm")
        return 0
    selection = PLAYGROUND_COMMANDS.select(invocation.arguments)
    if isinstance(selection, Help):
        await invocation.print(selection.text)
        return 0
    try:
        return await _run_command(invocation, selection)
    except CommandError as error:
        if selection.syntax is RUN.syntax and error.status == FAILURE:
            raise CommandError(error.message, get_run_failure_status(error.message)) from None
        raise


async def _run_command(invocation: Invocation, selection: Selection) -> int:
    if host := selection.host or invocation.environment.get("DOCKER_HOST"):
        invocation = replace(invocation, node=resolve_docker_host(invocation, host))
        invocation.report_target(invocation.node)
    local = LOCAL_COMMANDS.get(tuple(selection.name.split()))
    if local is None:
        address = invocation.playground.session.addresses.get_ip(invocation.node)
        status = await run_swarm_command(invocation, selection.words)
        await _warn_of_foreign_address(invocation, address)
        return status
    await require_daemon(invocation)
    return await local.run(invocation, selection.parsed)


async def _warn_of_foreign_address(invocation: Invocation, previous: str) -> None:
    """Warn if the node has begun to advertise another node's address, which Docker accepts."""
    addresses = invocation.playground.session.addresses
    node = invocation.node
    address = addresses.get_ip(node)
    for other in invocation.playground.nodes if address != previous else ():
        if other != node and addresses.get_ip(other) == address:
            await invocation.print_error(
                f"simswarm: {address} is the address of {other}, and {node} has {previous}. On "
                f"real machines, the others would contact {other} instead of {node}."
            )


def _find_help_topic(invocation: Invocation) -> list[str]:
    """Return the leading arguments that name a command or a group of commands."""
    first, second = [*invocation.arguments, "", ""][:2]
    group = PLAYGROUND_COMMANDS.groups.get(first)
    if group is None:
        return [first] if first in PLAYGROUND_COMMANDS.top_level.commands else []
    return [first, second] if group.aliases.get(second, second) in group.commands else [first]
