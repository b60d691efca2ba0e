"""The commands `docker stack …`. The engine knows no stacks: they are labels on objects.

Source: docker/cli cli/command/stack; engine answers as recorded.
Not here: reading stack files (`CommandContext.stack`), deploying them (`deploy.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar, cast, get_args

from simswarm.docker.client import operations
from simswarm.docker.client.command import Command, CommandContext, Group, Syntax, scripted
from simswarm.docker.client.commands.service import (
    services_with_numbers,
    task_list_syntax,
    task_table,
)
from simswarm.docker.client.deploy import ResolveImage, deploy
from simswarm.docker.client.filters import SERVICES, select
from simswarm.docker.client.formatters.services import service_list, stack_list
from simswarm.docker.client.formatters.stack_config import stack_config
from simswarm.docker.client.objects import list_syntax
from simswarm.docker.client.script import Script, Warn, ask, conversation, finish, run_all
from simswarm.docker.compose.model import Config, Purpose, Remark, StackRefusal
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import DETACH, FORMAT, QUIET, Flag, FlagSet, Parsed, UsageError
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import Value, label, replace
from simswarm.swarm.model.objects import Network, SecretOrConfig, Service
from simswarm.swarm.model.versions import version
from simswarm.swarm.wire.control import Removed, Request

T = TypeVar("T", bound=Service | SecretOrConfig | Network)


class DeployCommand(Value, frozen=True):
    """`docker stack deploy`."""

    stack: str
    files: tuple[str, ...]
    """Docker merges them."""
    prune: bool = False
    resolve_image: ResolveImage = "always"
    is_detached: bool = False
    """True if `--detach` is given, not assumed."""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read the files, then create or update what they declare."""
        config = yield from _read(self.files, context)
        if not self.is_detached and (version(config.client) or _DETACHES) >= _DETACHES:
            config = replace(config, remarks=(*config.remarks, Remark(_DETACHED)))
        return (
            yield from deploy(
                config,
                self.stack,
                prune=self.prune,
                resolve_image=self.resolve_image,
                local=context.local_networks,
                copies=context.network_copies,
                registry=context.registry,
            )
        )


class ConfigCommand(Value, frozen=True):
    """`docker stack config`."""

    files: tuple[str, ...]
    purpose: Purpose

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read the files and print the result; no node is asked."""
        return stack_config((yield from _read(self.files, context)))


def _read(files: Sequence[str], context: CommandContext) -> Script[Config]:
    try:
        return context.stack(files)
    except StackRefusal as refusal:
        for remark in refusal.remarks:
            yield Warn(remark.text)
        raise Refusal(refusal.message) from None


_DETACHES = (26,)
"""The first client whose `stack deploy` has `--detach`."""
_DETACHED = (
    "Since --detach=false was not specified, tasks will be created in the background.\n"
    "In a future release, --detach=false will become the default."
)


def _list(parsed: Parsed, context: CommandContext) -> Script[str]:
    """Count services by their label."""
    counts: dict[str, int] = {}
    for service in (yield from operations.services()):
        stack = label(service.spec.labels, NAMESPACE_LABEL)
        if stack is not None:
            counts[stack] = counts.get(stack, 0) + 1
    return stack_list(counts, parsed.list_format, context.versions)


def _services(parsed: Parsed, context: CommandContext) -> Script[str]:
    services = _of_stack((yield from operations.services()), parsed.args[0])
    shown = services_with_numbers(services, (yield from operations.tasks()))
    kept = select(shown, parsed.filters, SERVICES)
    return service_list(kept, parsed.list_format) if kept else _NOTHING.format(parsed.args[0])


def _tasks(parsed: Parsed, context: CommandContext) -> Script[str]:
    services = yield from operations.services()
    tasks = yield from operations.tasks()
    nodes = yield from operations.nodes()
    mine = [one.id for one in _of_stack(services, parsed.args[0])]
    tasks = [one for one in tasks if one.service_id in mine]
    if not tasks:
        raise Refusal(f"nothing found in stack: {parsed.args[0]}")
    return task_table(parsed, context, tasks, services, nodes)


_NOTHING = "Nothing found in stack: {}"


def find_missing_stack(output: str) -> str:
    """Return the line of an output that reports an unknown stack, for which Docker exits with 0."""
    return next((line for line in output.splitlines() if line.startswith(_NOTHING.format(""))), "")


def _remove_stack(stack: str, context: CommandContext) -> Script[str]:
    """Remove the services of a stack, then the secrets, configs and networks that they used."""
    removals: list[tuple[str, str, Request]] = []
    for kind in ("service", "secret", "config", "network"):
        find, request = operations.REMOVALS[kind]
        listing = operations.networks(context.network_copies) if kind == "network" else find()
        found = _of_stack((yield from listing), stack)
        removals += [
            (f"{kind} {one.spec.name}", f"{kind} {one.id}", request(one.id, False)) for one in found
        ]
    if not removals:
        return _NOTHING.format(stack)
    errors = []
    for _, what, removal in removals:
        try:
            yield from ask(removal, Removed)
        except Refusal as refusal:
            errors.append(f"Failed to remove {what}: {refusal.error}")
    if errors:
        errors.append(f"Failed to remove some resources from stack: {stack}")
    return finish("\n".join(f"Removing {what}" for what, _, _ in removals), "\n".join(errors))


def _remove(parsed: Parsed, context: CommandContext) -> Script[str]:
    return run_all(*(_remove_stack(name, context) for name in parsed.args), keep_going=True)


def _of_stack(items: Sequence[T], stack: str) -> list[T]:
    return [one for one in items if label(one.spec.labels, NAMESPACE_LABEL) == stack]


def _files(parsed: Parsed) -> tuple[str, ...]:
    files = tuple(file for text in parsed.all("compose-file") if text for file in text.split(","))
    if not files:
        raise UsageError("Please specify a Compose file (with --compose-file)")
    return files


def _config(parsed: Parsed) -> Command:
    is_raw = parsed.is_set("skip-interpolation")
    return ConfigCommand(_files(parsed), "config without variables" if is_raw else "config")


def _deploy(parsed: Parsed) -> Command:
    files = _files(parsed)
    resolve = parsed.last("resolve-image")
    if resolve is None:
        resolve = "always"
    if resolve not in get_args(ResolveImage):
        raise UsageError(f"Invalid option {resolve} for flag --resolve-image", resolve)
    return DeployCommand(
        parsed.args[0],
        files,
        parsed.is_set("prune"),
        cast("ResolveImage", resolve),
        "detach" in parsed.given,
    )


def _checked(syntax: Syntax) -> Syntax:
    """Add `--orchestrator`; check it and the names of stacks before a command is made."""

    def make(parsed: Parsed) -> Command:
        orchestrator = parsed.last("orchestrator") or "swarm"
        if orchestrator in ("kubernetes", "all"):
            raise Unsupported(f"--orchestrator {orchestrator} of docker stack is not supported")
        if orchestrator != "swarm":
            known = "please use either kubernetes, swarm or all"
            raise UsageError(f'specified orchestrator "{orchestrator}" is invalid, {known}')
        for name in parsed.args:
            if not name.strip("'\" \t\n"):
                raise UsageError(f'invalid stack name: "{name}"', name)
        return syntax.make(parsed)

    return syntax._replace(make=make, flags=syntax.flags.with_flags(Flag("orchestrator")))


_FILE = Flag("compose-file", shorthand="c")
_DEPLOY = FlagSet(
    _FILE,
    Flag("prune", "switch"),
    Flag("resolve-image"),
    Flag("with-registry-auth", "switch"),
    DETACH,
    QUIET,
)
GROUP = Group(
    "stack",
    {
        "config": Syntax(_config, FlagSet(_FILE, Flag("skip-interpolation", "switch"))),
        "deploy": _checked(Syntax(_deploy, _DEPLOY, 1, 1)),
        "ls": _checked(list_syntax(_list, usual=(FORMAT,))),
        "services": _checked(list_syntax(_services, min_args=1, max_args=1)),
        "ps": _checked(task_list_syntax(_tasks, 1, 1)),
        "rm": _checked(Syntax(scripted(_remove), FlagSet(DETACH), 1, None)),
    },
    aliases={"up": "deploy", "list": "ls", "remove": "rm", "down": "rm"},
)
