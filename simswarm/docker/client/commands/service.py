"""Implements the `docker service` commands, except for `logs`.

The task listing in this module is also used by `node ps` and `stack ps`. The flags of `create` and
`update` are defined in `service_flags.py`.

Source: docker/cli cli/command/service, cli/command/task/print.go; messages recorded from docker
20.10.24.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.go_structs import iter_struct_fields
from simswarm.docker.api.service_json import service_to_json, task_to_json
from simswarm.docker.client import operations
from simswarm.docker.client.command import Command, CommandContext, Group, ScriptFunction, Syntax
from simswarm.docker.client.commands.service_flags import (
    CREATE_FLAGS,
    UPDATE_FLAGS,
    parse_service_change,
)
from simswarm.docker.client.commands.service_logs import LOGS
from simswarm.docker.client.filters import SERVICES, TASKS, apply_filters
from simswarm.docker.client.formatters.service_details import describe_service
from simswarm.docker.client.formatters.services import format_service_list
from simswarm.docker.client.formatters.tasks import format_task_list
from simswarm.docker.client.new_services import NewService
from simswarm.docker.client.objects import (
    build_inspect_syntax,
    build_list_syntax,
    build_remove_syntax,
    format_inspect,
)
from simswarm.docker.client.operations import find_by_name_or_id
from simswarm.docker.client.script import Conversation, Script, conversation, return_output_or_raise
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
    ParsedArguments,
    UsageError,
)
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.image_names import find_reference_error
from simswarm.swarm.model.objects import Node, Service, Task
from simswarm.swarm.model.specs import ServiceSpec

_OLD_ENV_FILE_ERROR = "poorly formatted environment"


class DeferredUsageError(UsageError):
    """A `service create` usage error that Docker reports only after reading the env files."""

    def __init__(self, error: UsageError, files: tuple[str, ...]) -> None:
        super().__init__(error.message, error.word)
        self.files = files


class CreateCommand(Value, frozen=True):
    """The `docker service create` command."""

    service: NewService
    env_files: tuple[str, ...] = ()
    """The `--env-file` paths. Variables given with `--env` take precedence."""
    resolves_image: bool = True

    @property
    def spec(self) -> ServiceSpec:
        """The service spec from the command line alone, without env files or ID lookups."""
        return self.service.spec

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the requests that create the service."""
        file_variables = self._read_env_files(context) if self.env_files else ()
        settings = self.service.settings.fill_from_client_environment(context.get_env_variable)
        variables = ListChange((*file_variables, *settings.lists.get(ENV, ListChange()).add))
        settings = replace(settings, lists={**settings.lists, ENV: variables})
        is_new = context.versions.is_at_least(25)
        service = replace(self.service, settings=settings, start_period_enables_check=is_new)
        registry = context.registry if self.resolves_image else None
        return (
            yield from operations.create_service(service.spec, context.network_copies, registry)
        )

    def _read_env_files(self, context: CommandContext) -> tuple[str, ...]:
        try:
            return values.parse_env_file(
                context.read_argument_file(*self.env_files), context.get_env_variable
            )
        except NotFound as error:
            raise Refusal(error.message) from None
        except BadValue as error:
            names_file = context.versions.is_at_least(27, 4)
            prefix = f"invalid env file ({', '.join(self.env_files)})"
            raise Refusal(f"{prefix if names_file else _OLD_ENV_FILE_ERROR}: {error}") from None


class UpdateCommand(Value, frozen=True):
    """The `docker service update` or `rollback` command. A rollback ignores `change`."""

    service: str
    change: ServiceChange = ServiceChange()
    rollback: bool = False
    resolves_image: bool = True

    def start(self, context: CommandContext) -> Conversation:
        """Start the requests that update or roll back the service."""
        if self.rollback:
            return operations.roll_back_services([self.service])
        change = self.change.fill_from_client_environment(context.get_env_variable)
        registry = context.registry if self.resolves_image else None
        return operations.update_service(self.service, change, context.network_copies, registry)


class ScaleCommand(Value, frozen=True):
    """The `docker service scale` command."""

    services: tuple[tuple[str, int | str], ...]
    """(service, replicas) pairs in order. An invalid count is replaced by Docker's error message.
    """

    def start(self, context: CommandContext) -> Conversation:
        """Start the requests that set the replica count of each service."""
        return operations.scale_services(self.services)


def _list_services(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    services = yield from operations.list_services()
    items = services_with_task_counts(services, (yield from operations.list_tasks()))
    return format_service_list(apply_filters(items, parsed.filters, SERVICES), parsed.list_format)


def format_task_table(
    parsed: ParsedArguments,
    context: CommandContext,
    tasks: Sequence[Task],
    services: Sequence[Service],
    nodes: Sequence[Node],
) -> str:
    """Format the tasks that match the filters as a table, with service and node names resolved.

    Raises:
        Refusal: A filter is invalid, or names a node that does not exist.
    """
    service_names = {service.id: service.spec.name for service in services}
    node_names = {node.id: node.hostname for node in nodes}
    names = {} if parsed.is_set("no-resolve") else service_names | node_names
    filters = tuple(
        (key, _resolve_node_id(nodes, value) if key == "node" else value)
        for key, value in parsed.filters
    )
    items = [
        {
            **task_to_json(task),
            "Name": _format_full_task_name(task, service_names),
            "ServiceLabels": dict(task.service_labels),
        }
        for task in tasks
    ]
    matching = apply_filters(items, filters, TASKS)
    no_trunc = parsed.is_set("no-trunc")
    return format_task_list(matching, names, parsed.list_format, context.now, no_trunc=no_trunc)


def _resolve_node_id(nodes: Sequence[Node], name: str) -> str:
    try:
        return find_by_name_or_id("node", nodes, name).id
    except NameNotResolved as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def _format_full_task_name(task: Task, services: Mapping[str, str]) -> str:
    service = services.get(task.service_id, task.service_name)
    return f"{service}.{task.slot or task.node_id}.{task.id}"


def _list_service_tasks(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    services = yield from operations.list_services()
    tasks = yield from operations.list_tasks()
    nodes = yield from operations.list_nodes()
    missing = []
    service_ids = []
    for name in parsed.args:
        try:
            service_ids.append(find_by_name_or_id("service", services, name).id)
        except NameNotResolved as error:
            if error.ambiguous:
                raise Refusal(f"multiple services found with provided prefix: {name}") from None
            missing.append(f"no such service: {name}")
    service_tasks = [task for task in tasks if task.service_id in service_ids]
    output = (
        format_task_table(parsed, context, service_tasks, services, nodes) if service_ids else ""
    )
    return return_output_or_raise(output, "\n".join(missing))


def _inspect_services(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    known = yield from operations.list_services()
    networks: dict[str, str] = {}
    if parsed.is_set("pretty"):
        networks = {
            network.id: network.spec.name for network in (yield from operations.list_networks())
        }

    def find(name: str) -> Mapping[str, Any]:
        details = service_to_json(find_by_name_or_id("service", known, name), with_defaults=True)
        for key in details.keys() & {"Spec", "PreviousSpec"}:
            task = details[key]["TaskTemplate"]
            task["ContainerSpec"] = _with_privileges(task["ContainerSpec"], context.versions)
        return details

    return format_inspect(
        "service",
        parsed,
        context.versions,
        find,
        lambda service: describe_service(service, networks, context.now),
    )


def _with_privileges(container: Mapping[str, Any], versions: ClientChoice) -> Mapping[str, Any]:
    """Return the JSON of a container spec with the default `Privileges` fields filled in.

    `docker stack deploy` always sends `Privileges`, even if it is empty. Since version 25, the
    Docker CLI also includes `NoNewPrivileges`.
    """
    is_in_stack = NAMESPACE_LABEL in container.get("Labels", {})
    if not is_in_stack and "Privileges" not in container:
        return container
    privileges = {"CredentialSpec": None, "SELinuxContext": None, **container.get("Privileges", {})}
    if versions.is_at_least(25):
        privileges.setdefault("NoNewPrivileges", False)
    result = {**container, "Privileges": privileges}
    order = (field.key for field in iter_struct_fields("swarm.ContainerSpec", client=0))
    return {key: result[key] for key in order if key in result} | result


def services_with_task_counts(services: Sequence[Service], tasks: Sequence[Task]) -> list[Any]:
    """Convert services to API JSON, including their task counts."""
    by_service: dict[str, list[Task]] = {}
    for task in tasks:
        by_service.setdefault(task.service_id, []).append(task)
    return [service_to_json(service, tasks=by_service.get(service.id, ())) for service in services]


def _make_create_command(parsed: ParsedArguments) -> Command:
    files = parsed.all("env-file")
    try:
        return CreateCommand(
            _parse_new_service(parsed), files, not parsed.is_set("no-resolve-image")
        )
    except UsageError as error:
        raise DeferredUsageError(error, files) if files else error from None


def _parse_new_service(parsed: ParsedArguments) -> NewService:
    image, *args = parsed.args
    service = NewService(
        image,
        tuple(args),
        parsed.last("name") or "",
        "replicated" if parsed.last("mode") is None else str(parsed.last("mode")),
        parse_service_change(parsed, is_update=False),
    )
    try:
        service.spec  # noqa: B018 - validates the flags, as docker does before any request
    except Refusal as refusal:
        raise UsageError(refusal.error) from None
    _check_image_for_registry_auth(parsed, image)
    return service


def _check_image_for_registry_auth(parsed: ParsedArguments, image: str) -> None:
    """Refuse an invalid image name if the Docker CLI must find the credentials of its registry."""
    if parsed.is_set("with-registry-auth") and (error := find_reference_error(image)):
        raise UsageError(error, image)


def _make_update_command(parsed: ParsedArguments) -> Command:
    rollback = parsed.is_set("rollback")
    if rollback and not set(parsed.given) <= {"rollback", DETACH.name, QUIET.name}:
        raise UsageError("other flags may not be combined with --rollback", "--rollback")
    change = parse_service_change(parsed, is_update=True)
    if (image := parsed.last("image")) is not None:
        _check_image_for_registry_auth(parsed, image)
    return UpdateCommand(parsed.args[0], change, rollback, not parsed.is_set("no-resolve-image"))


def _make_scale_command(parsed: ParsedArguments) -> Command:
    services: list[tuple[str, int | str]] = []
    for word in parsed.args:
        name, equals, count = word.partition("=")
        if not equals:
            raise UsageError(f"Invalid scale specifier '{word}'.", word)
        try:
            services.append((name, values.parse_replicas(count, base=10)))
        except BadValue as error:
            services.append((name, f"invalid replicas value {count}: {error}"))
    errors = [f"{name}: {count}" for name, count in services if isinstance(count, str)]
    if len(errors) == len(services):
        raise UsageError("\n".join(errors), parsed.args[0])
    return ScaleCommand(tuple(services))


def build_task_list_syntax(script: ScriptFunction, min_args: int, max_args: int | None) -> Syntax:
    """Return the syntax of a `ps` command, which lists tasks."""
    flags = Flag("no-trunc", "switch"), Flag("no-resolve", "switch")
    return build_list_syntax(script, *flags, min_args=min_args, max_args=max_args)


GROUP = Group(
    "service",
    {
        "create": Syntax(_make_create_command, FlagSet(*CREATE_FLAGS, interspersed=False), 1, None),
        "update": Syntax(_make_update_command, FlagSet(*UPDATE_FLAGS), 1, 1),
        "scale": Syntax(_make_scale_command, FlagSet(DETACH, QUIET), 1, None),
        "rollback": Syntax(
            lambda parsed: UpdateCommand(parsed.args[0], rollback=True),
            FlagSet(DETACH, QUIET),
            1,
            1,
        ),
        "rm": build_remove_syntax("service"),
        "logs": LOGS,
        "ls": build_list_syntax(_list_services),
        "ps": build_task_list_syntax(_list_service_tasks, 1, None),
        "inspect": build_inspect_syntax("service", _inspect_services, PRETTY),
    },
    aliases={"list": "ls", "remove": "rm"},
)
