"""Define a node-local docker command, and report its errors as the Docker CLI does."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import NoReturn, TypeAlias

from simswarm.docker.api.errors import ApiError, NotSimulatedError
from simswarm.docker.client.command import Syntax
from simswarm.docker.errors import FROM_DAEMON, format_template_error
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments, UsageError
from simswarm.play.program import CommandError, Invocation, build_not_simulated_error
from simswarm.play.programs.docker_status import get_usage_status
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.gotemplate import BadTemplate

Implementation: TypeAlias = Callable[[Invocation, ParsedArguments], Awaitable[int]]
PRUNE_FLAGS = FlagSet(
    Flag("filter", "filter", help="Remove only what matches, such as label=KEY"),
    Flag("force", "switch", "f", help="Ignored: the playground never asks for confirmation"),
)


@dataclass(frozen=True)
class LocalCommand:
    """A docker command that concerns only the current node, such as `docker ps`."""

    syntax: Syntax
    implementation: Implementation

    async def run(self, invocation: Invocation, parsed: ParsedArguments) -> int:
        """Run the command on a node whose daemon is up, and return its exit status.

        Raises:
            CommandError: The command has failed.
        """
        try:
            return await self.implementation(invocation, parsed)
        except ApiError as error:
            raise _convert_api_error(error) from None
        except BadTemplate as error:
            raise CommandError(format_template_error(error)) from None
        except UsageError as error:
            raise CommandError(error.message, get_usage_status(error)) from None


def define_command(
    implementation: Implementation,
    summary: str,
    flags: FlagSet,
    operands: str = "",
    argument_counts: tuple[int, int | None] = (0, 0),
) -> LocalCommand:
    """Combine an implementation with its syntax. The other arguments are fields of `Syntax`."""
    syntax = Syntax(_refuse_outside_playground, flags, *argument_counts, summary, operands)
    return LocalCommand(syntax, implementation)


def _refuse_outside_playground(parsed: ParsedArguments) -> NoReturn:
    raise Unsupported("a node-local command can't be a scenario event")


def _convert_api_error(error: ApiError) -> CommandError:
    if isinstance(error, NotSimulatedError):
        return build_not_simulated_error(f"{error.feature}.")
    return CommandError(FROM_DAEMON + error.message)


async def apply_to_each(
    invocation: Invocation, names: Sequence[str], change: Callable[[str], Awaitable[object]]
) -> int:
    """Change several objects, and print each one's name or error. Return the exit status."""
    status = 0
    for name in names:
        try:
            await change(name)
        except ApiError as error:
            failure = _convert_api_error(error)
            await invocation.print_error(failure.message)
            status = max(status, failure.status)
        else:
            await invocation.print(name)
    return status


def format_prune_report(kind: str, deleted: Sequence[str] | None) -> str:
    """Format the output of `prune` for a kind of objects, such as `Volumes`."""
    lines = [f"Deleted {kind}:", *deleted, ""] if deleted else []
    return "\n".join([*lines, "Total reclaimed space: 0B"])
