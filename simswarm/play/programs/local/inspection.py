"""Implement `docker inspect`, which finds an object of any type, and `docker container inspect`.

Source: docker/cli cli/command/system/inspect.go, cli/command/inspect/inspector.go.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial

from simswarm.docker.api.errors import ApiError
from simswarm.docker.client.objects import GO_TYPES, render_object
from simswarm.docker.errors import FROM_DAEMON, format_template_error
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments, go_quote
from simswarm.play.program import FAILURE, CommandError, Invocation
from simswarm.play.programs.local.command import LocalCommand, define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.swarm.base.gotemplate import BadTemplate, parse_template, render, to_json
from simswarm.swarm.base.json_types import JsonObject

_ROUTES: Mapping[str, str] = {
    "container": "GET /containers/{ref}/json",
    "image": "GET /images/{ref:path}/json",
    "network": "GET /networks/{ref:path}",
    "volume": "GET /volumes/{ref}",
    "service": "GET /services/{ref}",
    "task": "GET /tasks/{ref}",
    "node": "GET /nodes/{ref}",
    "secret": "GET /secrets/{ref}",
    "config": "GET /configs/{ref}",
}
"""The route of each object type, in the order in which Docker searches the types."""
_MANAGER_KINDS = ("service", "task", "node", "secret", "config")
_FORMAT = Flag("format", shorthand="f", help="Print a Go template instead of JSON")


async def _inspect_any(invocation: Invocation, parsed: ParsedArguments) -> int:
    kind = parsed.last("type")
    if kind and kind not in _ROUTES:
        raise CommandError(f"{go_quote(kind)} is not a valid value for --type")
    return await _inspect(invocation, parsed, kind=kind or None)


async def _inspect(invocation: Invocation, parsed: ParsedArguments, *, kind: str | None) -> int:
    """Print objects of one kind, or of any kind, followed by the errors."""
    client = DaemonClient(invocation)
    template = parsed.last("format") or ""
    parse_template(template)
    objects = list[tuple[str, JsonObject]]()
    errors = list[str]()
    for name in parsed.args:
        try:
            found = await _find_object(client, name, kind, verbose=parsed.is_set("verbose"))
        except ApiError as error:
            errors.append(FROM_DAEMON + error.message)
            continue
        if found is None:
            errors.append(f"Error: No such {kind or 'object'}: {name}")
        else:
            objects.append(found)
    items = [item for _, item in objects]
    if not template:
        await invocation.print(json.dumps(items, indent=4, ensure_ascii=False))
    elif template == "json":
        await invocation.print(to_json(items))
    else:
        errors += await _print_with_template(invocation, template, objects)
    await invocation.print_error("\n".join(errors))
    return FAILURE if errors else 0


async def _find_object(
    client: DaemonClient, name: str, only_kind: str | None, *, verbose: bool
) -> tuple[str, JsonObject] | None:
    """Return the kind and the JSON of the first object with this name or id prefix."""
    is_manager = client.request.node.manager is not None
    kinds = [kind for kind in _ROUTES if is_manager or kind not in _MANAGER_KINDS]
    if not name:  # It would be a prefix of every id.
        return None
    for kind in [only_kind] if only_kind else kinds:
        try:
            return kind, await client.call(_ROUTES[kind], name, {"verbose": str(verbose)})
        except ApiError as error:
            if error.status != 404:
                raise
    return None


async def _print_with_template(
    invocation: Invocation, template: str, objects: Sequence[tuple[str, JsonObject]]
) -> list[str]:
    """Print one line for each object, and return the errors."""
    errors = []
    for kind, item in objects:
        try:
            await invocation.write(f"{_render(invocation, template, kind, item)}\n")
        except BadTemplate as error:
            errors.append(format_template_error(error))
    return errors


def _render(invocation: Invocation, template: str, kind: str, item: JsonObject) -> str:
    """Render a template with the fields of the Go struct, or else with the keys of the JSON."""
    with suppress(BadTemplate):
        if kind in GO_TYPES:
            versions = invocation.playground.session.runner.state.versions
            return render_object(template, kind, item, versions)
        return render(template, item)
    # The one field of containers and images whose name in Go differs from its key.
    return render(template, item | {"ID": item["Id"]} if "Id" in item else item)


def define_inspect_command(kind: str) -> LocalCommand:
    """Return the `inspect` command for one kind of objects, such as `volume`."""
    return define_command(
        partial(_inspect, kind=kind),
        f"Show the details of {kind}s",
        FlagSet(_FORMAT),
        f"{kind.upper()} [{kind.upper()}...]",
        (1, None),
    )


INSPECT = define_command(
    _inspect_any,
    "Show the details of containers, tasks or any other objects",
    FlagSet(
        _FORMAT,
        Flag("size", "switch", "s", supported=False),
        Flag("type", help="Search only one type of objects, such as container or task"),
    ),
    "NAME|ID [NAME|ID...]",
    (1, None),
)
