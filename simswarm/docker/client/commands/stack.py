"""Implements the `docker stack` commands.

The engine has no stack object: a stack is a label on services, networks, secrets and configs. Stack
files are read by `CommandContext.stack` and deployed by `deploy.py`.

Source: docker/cli cli/command/stack; recorded engine responses.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar, cast, get_args

from simswarm.docker.client import operations
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    Syntax,
    make_script_factory,
)
from simswarm.docker.client.commands.service import (
    build_task_list_syntax,
    format_task_table,
    services_with_task_counts,
)
from simswarm.docker.client.deploy import ResolveImage, deploy
from simswarm.docker.client.filters import SERVICES, apply_filters
from simswarm.docker.client.formatters.services import format_service_list, format_stack_list
from simswarm.docker.client.formatters.stack_config import format_stack_config
from simswarm.docker.client.objects import build_list_syntax
from simswarm.docker.client.script import (
    NoEffect,
    Script,
    StderrWarning,
    conversation,
    return_output_or_raise,
    run_all,
    send_request,
)
from simswarm.docker.compose.model import Config, Purpose, StackRefusal, StackWarning
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import DETACH, FORMAT, QUIET, Flag, FlagSet, ParsedArguments, UsageError
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import Value, label, replace
from simswarm.swarm.model.objects import Network, SecretOrConfig, Service
from simswarm.swarm.model.versions import version
from simswarm.swarm.wire.control import Removed, Request

T = TypeVar("T", bound=Service | SecretOrConfig | Network)


class DeployCommand(Value, frozen=True):
    """The `docker stack deploy` command."""

    stack: str
    files: tuple[str, ...]
    """The stack files, which are merged in order."""
    prune: bool = False
    resolve_image: ResolveImage = "always"
    is_detached: bool = False
    """True if `--detach` was given explicitly, which suppresses Docker's warning about it."""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read the stack files, then create or update the objects that they declare."""
        config = yield from _read_stack(self.files, context)
        if not self.is_detached and (version(config.client) or _DETACH_SINCE) >= _DETACH_SINCE:
            config = replace(config, remarks=(*config.remarks, StackWarning(_DETACH_WARNING)))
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
    """The `docker stack config` command."""

    files: tuple[str, ...]
    purpose: Purpose

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read and merge the stack files, and print the result without contacting a node."""
        return format_stack_config((yield from _read_stack(self.files, context)))


def _read_stack(files: Sequence[str], context: CommandContext) -> Script[Config]:
    try:
        return context.load_stack(files)
    except StackRefusal as refusal:
        for remark in refusal.remarks:
            yield StderrWarning(remark.text)
        raise Refusal(refusal.message) from None


_DETACH_SINCE = (26,)
"""The first client whose `stack deploy` has `--detach`."""
_DETACH_WARNING = (
    "Since --detach=false was not specified, tasks will be created in the background.\n"
    "In a future release, --detach=false will become the default."
)


def _list_stacks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    """List the stacks with their service counts, based on the services' namespace label."""
    counts: dict[str, int] = {}
    for service in (yield from operations.list_services()):
        stack = label(service.spec.labels, NAMESPACE_LABEL)
        if stack is not None:
            counts[stack] = counts.get(stack, 0) + 1
    return format_stack_list(counts, parsed.list_format, context.versions)


def _list_stack_services(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    services = _filter_by_stack((yield from operations.list_services()), parsed.args[0])
    items = services_with_task_counts(services, (yield from operations.list_tasks()))
    matching = apply_filters(items, parsed.filters, SERVICES)
    return (
        format_service_list(matching, parsed.list_format)
        if matching
        else _NOTHING_FOUND.format(parsed.args[0])
    )


def _list_stack_tasks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    services = yield from operations.list_services()
    tasks = yield from operations.list_tasks()
    nodes = yield from operations.list_nodes()
    service_ids = [service.id for service in _filter_by_stack(services, parsed.args[0])]
    tasks = [task for task in tasks if task.service_id in service_ids]
    if not tasks:
        raise Refusal(f"nothing found in stack: {parsed.args[0]}")
    return format_task_table(parsed, context, tasks, services, nodes)


_NOTHING_FOUND = "Nothing found in stack: {}"


def _remove_stack(stack: str, context: CommandContext) -> Script[str]:
    """Remove the services of a stack, then the secrets, configs and networks that they used."""
    removals: list[tuple[str, str, Request]] = []
    for kind in ("service", "secret", "config", "network"):
        find, request = operations.REMOVALS[kind]
        listing = operations.list_networks(context.network_copies) if kind == "network" else find()
        items = _filter_by_stack((yield from listing), stack)
        removals += [
            (f"{kind} {item.spec.name}", f"{kind} {item.id}", request(item.id, False))
            for item in items
        ]
    if not removals:
        yield NoEffect(_NOTHING_FOUND.format(stack))  # Docker exits with status 0.
        return _NOTHING_FOUND.format(stack)
    errors = []
    for _, description, removal in removals:
        try:
            yield from send_request(removal, Removed)
        except Refusal as refusal:
            errors.append(f"Failed to remove {description}: {refusal.error}")
    if errors:
        errors.append(f"Failed to remove some resources from stack: {stack}")
    return return_output_or_raise(
        "\n".join(f"Removing {description}" for description, _, _ in removals), "\n".join(errors)
    )


def _remove_stacks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    return run_all(*(_remove_stack(name, context) for name in parsed.args), keep_going=True)


def _filter_by_stack(items: Sequence[T], stack: str) -> list[T]:
    return [item for item in items if label(item.spec.labels, NAMESPACE_LABEL) == stack]


def _get_compose_files(parsed: ParsedArguments) -> tuple[str, ...]:
    files = tuple(file for text in parsed.all("compose-file") if text for file in text.split(","))
    if not files:
        raise UsageError("Please specify a Compose file (with --compose-file)")
    return files


def _make_config_command(parsed: ParsedArguments) -> Command:
    is_raw = parsed.is_set("skip-interpolation")
    return ConfigCommand(
        _get_compose_files(parsed), "config without variables" if is_raw else "config"
    )


def _make_deploy_command(parsed: ParsedArguments) -> Command:
    files = _get_compose_files(parsed)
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


def _with_stack_validation(syntax: Syntax) -> Syntax:
    """Add `--orchestrator` to a syntax, and validate that flag and the stack names when parsing."""

    def make(parsed: ParsedArguments) -> Command:
        orchestrator = parsed.last("orchestrator") or "swarm"
        if orchestrator in ("kubernetes", "all"):
            feature = f"--orchestrator {orchestrator} of docker stack"
            raise Unsupported(f"{feature} is not supported", feature=feature)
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
        "config": Syntax(
            _make_config_command, FlagSet(_FILE, Flag("skip-interpolation", "switch"))
        ),
        "deploy": _with_stack_validation(Syntax(_make_deploy_command, _DEPLOY, 1, 1)),
        "ls": _with_stack_validation(build_list_syntax(_list_stacks, common_flags=(FORMAT,))),
        "services": _with_stack_validation(
            build_list_syntax(_list_stack_services, min_args=1, max_args=1)
        ),
        "ps": _with_stack_validation(build_task_list_syntax(_list_stack_tasks, 1, 1)),
        "rm": _with_stack_validation(
            Syntax(make_script_factory(_remove_stacks), FlagSet(DETACH), 1, None)
        ),
    },
    aliases={"up": "deploy", "list": "ls", "remove": "rm", "down": "rm"},
)
