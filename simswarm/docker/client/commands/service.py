"""The commands `docker service …`, except for `logs`. Tasks of nodes and stacks are listed like a
service's.

Source: docker/cli cli/command/service, cli/command/task/print.go; texts recorded from docker
20.10.24.
Not here: the flags of `create` and `update` (`service_flags.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.go_structs import fields_of
from simswarm.docker.api.service_json import service_json, task_json
from simswarm.docker.client import operations
from simswarm.docker.client.command import Command, CommandContext, Group, ScriptFunction, Syntax
from simswarm.docker.client.commands.service_flags import CREATE_FLAGS, UPDATE_FLAGS, service_change
from simswarm.docker.client.commands.service_logs import LOGS
from simswarm.docker.client.filters import SERVICES, TASKS, select
from simswarm.docker.client.formatters.service_details import described
from simswarm.docker.client.formatters.services import service_list
from simswarm.docker.client.formatters.tasks import Names, task_list
from simswarm.docker.client.new_services import NewService
from simswarm.docker.client.objects import (
    format_inspect,
    inspect_syntax,
    list_syntax,
    remove_syntax,
)
from simswarm.docker.client.operations import pick
from simswarm.docker.client.script import Conversation, Script, conversation, finish
from simswarm.docker.client.spec_changes import ENV, ListChange, ServiceChange
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal
from simswarm.docker.flags import (
    DETACH,
    PRETTY,
    QUIET,
    BadValue,
    Flag,
    FlagSet,
    Parsed,
    UsageError,
)
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import Node, Service, Task
from simswarm.swarm.model.specs import ServiceSpec

_POOR = "poorly formatted environment"


class AfterEnvFiles(UsageError):
    """A mistake in `service create` that docker reports only if it can read these files."""

    def __init__(self, error: UsageError, files: tuple[str, ...]) -> None:
        super().__init__(error.message, error.word)
        self.files = files


class CreateCommand(Value, frozen=True):
    """`docker service create`."""

    service: NewService
    env_files: tuple[str, ...] = ()
    """Files of variables; those of the command line take precedence."""
    resolves_image: bool = True

    @property
    def spec(self) -> ServiceSpec:
        """The spec, as far as the command line itself tells it."""
        return self.service.spec

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the command's script."""
        read = self._read(context) if self.env_files else ()
        settings = self.service.settings.in_environment(context.variable)
        variables = ListChange((*read, *settings.lists.get(ENV, ListChange()).add))
        settings = replace(settings, lists={**settings.lists, ENV: variables})
        is_new = context.versions.is_at_least(25)
        service = replace(self.service, settings=settings, start_period_makes_a_check=is_new)
        registry = context.registry if self.resolves_image else None
        return (yield from operations.create(service.spec, context.network_copies, registry))

    def _read(self, context: CommandContext) -> tuple[str, ...]:
        try:
            return values.variables(context.read(*self.env_files), context.variable)
        except NotFound as error:
            raise Refusal(error.message) from None
        except BadValue as error:
            names_file = context.versions.is_at_least(27, 4)
            named = f"invalid env file ({', '.join(self.env_files)})"
            raise Refusal(f"{named if names_file else _POOR}: {error}") from None


class UpdateCommand(Value, frozen=True):
    """`docker service update` and `rollback`. With `rollback`, `change` is not used."""

    service: str
    change: ServiceChange = ServiceChange()
    rollback: bool = False
    resolves_image: bool = True

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        if self.rollback:
            return operations.rollback([self.service])
        change = self.change.in_environment(context.variable)
        registry = context.registry if self.resolves_image else None
        return operations.update(self.service, change, context.network_copies, registry)


class ScaleCommand(Value, frozen=True):
    """`docker service scale`: replicas by service, in order; in their place, why docker refuses the
    number."""

    services: tuple[tuple[str, int | str], ...]

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return operations.scale(self.services)


def _list(parsed: Parsed, context: CommandContext) -> Script[str]:
    services = yield from operations.services()
    shown = services_with_numbers(services, (yield from operations.tasks()))
    return service_list(select(shown, parsed.filters, SERVICES), parsed.list_format)


def task_table(
    parsed: Parsed,
    context: CommandContext,
    tasks: Sequence[Task],
    services: Sequence[Service],
    nodes: Sequence[Node],
) -> str:
    """Print the tasks that pass the filters, with the names of services and nodes.

    Raises:
        Refusal: a wrong filter, or one that names a node that isn't there.
    """
    known = {one.id: one.spec.name for one in services}
    resolve = not parsed.is_set("no-resolve")
    names = Names(known, {one.id: one.hostname for one in nodes}) if resolve else Names({}, {})
    filters = tuple(
        (key, _node_id(nodes, value) if key == "node" else value) for key, value in parsed.filters
    )
    shown = [
        {
            **task_json(one),
            "Name": _full_name(one, known),
            "ServiceLabels": dict(one.service_labels),
        }
        for one in tasks
    ]
    kept, no_trunc = select(shown, filters, TASKS), parsed.is_set("no-trunc")
    return task_list(kept, names, parsed.list_format, context.now, no_trunc=no_trunc)


def _node_id(nodes: Sequence[Node], name: str) -> str:
    try:
        return pick("node", nodes, name).id
    except NameNotResolved as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def _full_name(task: Task, services: Mapping[str, str]) -> str:
    service = services.get(task.service_id, task.service_name)
    return f"{service}.{task.slot or task.node_id}.{task.id}"


def _tasks(parsed: Parsed, context: CommandContext) -> Script[str]:
    services = yield from operations.services()
    tasks = yield from operations.tasks()
    nodes = yield from operations.nodes()
    missing, wanted = [], []
    for name in parsed.args:
        try:
            wanted.append(pick("service", services, name).id)
        except NameNotResolved as error:
            if error.ambiguous:
                raise Refusal(f"multiple services found with provided prefix: {name}") from None
            missing.append(f"no such service: {name}")
    mine = [one for one in tasks if one.service_id in wanted]
    shown = task_table(parsed, context, mine, services, nodes) if wanted else ""
    return finish(shown, "\n".join(missing))


def _inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
    known = yield from operations.services()
    networks: dict[str, str] = {}
    if parsed.is_set("pretty"):
        networks = {one.id: one.spec.name for one in (yield from operations.networks())}

    def find(name: str) -> Mapping[str, Any]:
        shown = service_json(pick("service", known, name), with_defaults=True)
        for key in shown.keys() & {"Spec", "PreviousSpec"}:
            task = shown[key]["TaskTemplate"]
            task["ContainerSpec"] = _with_privileges(task["ContainerSpec"], context.versions)
        return shown

    return format_inspect(
        "service", parsed, context.versions, find, lambda one: described(one, networks, context.now)
    )


def _with_privileges(container: Mapping[str, Any], versions: ClientChoice) -> Mapping[str, Any]:
    """Add the empty `Privileges` that `stack deploy` sends, and the field that a client adds."""
    of_stack = NAMESPACE_LABEL in container.get("Labels", {})
    if not of_stack and "Privileges" not in container:
        return container
    privileges = {"CredentialSpec": None, "SELinuxContext": None, **container.get("Privileges", {})}
    if versions.is_at_least(25):
        privileges.setdefault("NoNewPrivileges", False)
    shown = {**container, "Privileges": privileges}
    order = (one.key for one in fields_of("swarm.ContainerSpec", client=0))
    return {key: shown[key] for key in order if key in shown} | shown


def services_with_numbers(services: Sequence[Service], tasks: Sequence[Task]) -> list[Any]:
    """Convert services to JSON, with the numbers of their tasks."""
    by_service: dict[str, list[Task]] = {}
    for task in tasks:
        by_service.setdefault(task.service_id, []).append(task)
    return [service_json(one, tasks=by_service.get(one.id, ())) for one in services]


def _create(parsed: Parsed) -> Command:
    files = parsed.all("env-file")
    try:
        return CreateCommand(_new_service(parsed), files, not parsed.is_set("no-resolve-image"))
    except UsageError as error:
        raise AfterEnvFiles(error, files) if files else error from None


def _new_service(parsed: Parsed) -> NewService:
    image, *args = parsed.args
    service = NewService(
        image,
        tuple(args),
        parsed.last("name") or "",
        "replicated" if parsed.last("mode") is None else str(parsed.last("mode")),
        service_change(parsed, is_update=False),
    )
    try:
        service.spec  # noqa: B018 - docker refuses it before it asks anybody
    except Refusal as refusal:
        raise UsageError(refusal.error) from None
    return service


def _update(parsed: Parsed) -> Command:
    rollback = parsed.is_set("rollback")
    if rollback and not set(parsed.given) <= {"rollback", DETACH.name, QUIET.name}:
        raise UsageError("other flags may not be combined with --rollback", "--rollback")
    change = service_change(parsed, is_update=True)
    return UpdateCommand(parsed.args[0], change, rollback, not parsed.is_set("no-resolve-image"))


def _scale(parsed: Parsed) -> Command:
    services: list[tuple[str, int | str]] = []
    for word in parsed.args:
        name, equals, count = word.partition("=")
        if not equals:
            raise UsageError(f"Invalid scale specifier '{word}'.", word)
        try:
            services.append((name, values.replicas(count, base=10)))
        except BadValue as error:
            services.append((name, f"invalid replicas value {count}: {error}"))
    wrong = [f"{name}: {count}" for name, count in services if isinstance(count, str)]
    if len(wrong) == len(services):
        raise UsageError("\n".join(wrong), parsed.args[0])
    return ScaleCommand(tuple(services))


def task_list_syntax(script: ScriptFunction, min_args: int, max_args: int | None) -> Syntax:
    """Return the syntax of `ps`."""
    flags = Flag("no-trunc", "switch"), Flag("no-resolve", "switch")
    return list_syntax(script, *flags, min_args=min_args, max_args=max_args)


GROUP = Group(
    "service",
    {
        "create": Syntax(_create, FlagSet(*CREATE_FLAGS, interspersed=False), 1, None),
        "update": Syntax(_update, FlagSet(*UPDATE_FLAGS), 1, 1),
        "scale": Syntax(_scale, FlagSet(DETACH, QUIET), 1, None),
        "rollback": Syntax(
            lambda parsed: UpdateCommand(parsed.args[0], rollback=True),
            FlagSet(DETACH, QUIET),
            1,
            1,
        ),
        "rm": remove_syntax("service"),
        "logs": LOGS,
        "ls": list_syntax(_list),
        "ps": task_list_syntax(_tasks, 1, None),
        "inspect": inspect_syntax("service", _inspect, PRETTY),
    },
    aliases={"list": "ls", "remove": "rm"},
)
