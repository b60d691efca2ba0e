"""Implements the parts of `ls`, `inspect` and `rm` that are common to all object types.

Source: docker/cli cli/command/inspect/inspector.go, cli/command/formatter.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence

from simswarm.docker.client import operations
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    ScriptedCommand,
    ScriptFunction,
    Syntax,
)
from simswarm.docker.client.go_types import decode_go_value
from simswarm.docker.client.script import Conversation, Script
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.errors import NameNotResolved, Refusal, format_template_error
from simswarm.docker.flags import FILTER, FORMAT, QUIET, Flag, FlagSet, ParsedArguments, UsageError
from simswarm.swarm.base.gotemplate import BadTemplate, parse_template, render, to_json
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.versions import OLDEST, version


def build_list_syntax(
    script: ScriptFunction,
    *flags: Flag,
    min_args: int = 0,
    max_args: int | None = 0,
    common_flags: Sequence[Flag] = (FILTER, FORMAT, QUIET),
) -> Syntax:
    """Return the syntax of a list command that accepts `common_flags` and `flags`."""

    def make(parsed: ParsedArguments) -> Command:
        _check_template(parsed, format_template_error)
        return ScriptedCommand(script, parsed)

    return Syntax(make, FlagSet(*common_flags, *flags), min_args, max_args)


def build_inspect_syntax(kind: str, script: ScriptFunction, *flags: Flag) -> Syntax:
    """Return the syntax of the `inspect` command for an object type.

    `script` must produce its output with `format_inspect`.
    """

    def inspect(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
        try:
            return (yield from script(parsed, context))
        except InspectFailed:
            raise
        except Refusal as refusal:  # the lookup request itself failed
            if parsed.is_set("pretty"):
                raise
            output = "" if parsed.last("format") else "[]"
            raise Refusal(_with_exit_status(kind, refusal.error, 1), output) from None

    def make(parsed: ParsedArguments) -> Command:
        _check_template(
            parsed, lambda error: _with_exit_status(kind, format_template_error(error), 64)
        )
        return ScriptedCommand(inspect, parsed)

    return Syntax(make, FlagSet(Flag("format", shorthand="f"), *flags), 1, None)


def _check_template(parsed: ParsedArguments, describe: Callable[[BadTemplate], str]) -> None:
    template = "" if parsed.is_set("pretty") else parsed.last("format") or ""
    try:
        parse_template(template)
    except BadTemplate as error:
        raise UsageError(describe(error), template) from None


class InspectFailed(Refusal):
    """An `inspect` failure: an object does not exist, or the template refers to a missing field."""


def format_inspect(
    kind: str,
    parsed: ParsedArguments,
    client: ClientChoice,
    find: Callable[[str], JsonMapping],
    describe: Callable[[JsonMapping], str] | None = None,
) -> str:
    """Look up the objects named on the command line, and format them as `docker inspect` does.

    Args:
        kind: The object type, such as `service`.
        parsed: The object names and the flags. Without `--format`, objects are printed as JSON.
        client: The client version, which determines the fields available to templates.
        find: A function that returns an object's JSON, given its name.
        describe: A function that formats an object for `--pretty`.

    Raises:
        InspectFailed: At least one object could not be found or formatted.
    """
    items = []
    errors = []
    for name in parsed.args:
        try:
            items.append(find(name))
        except NameNotResolved as error:
            no = "no" if kind == "service" else "No"  # Docker's capitalization differs
            errors.append(error.error if error.ambiguous else f"Error: {no} such {kind}: {name}")
    if describe is not None and parsed.is_set("pretty"):
        if errors:
            raise InspectFailed(errors[0])
        return "\n".join(map(describe, items))
    lines = []
    template = parsed.last("format")
    if template == "json" and client.is_at_least(23):
        lines.append(to_json(items))
    elif template:
        for item in items:
            try:
                lines.append(render_object(template, kind, item, client))
            except BadTemplate as error:
                errors.append(format_template_error(error))
    output = "\n".join(lines) if template else json.dumps(items, indent=4, ensure_ascii=False)
    if errors:
        raise InspectFailed(_with_exit_status(kind, "\n".join(errors), 1), output)
    return output


GO_TYPES = {
    "service": "swarm.Service",
    "node": "swarm.Node",
    "secret": "swarm.Secret",
    "config": "swarm.Config",
    "network": "network.Inspect",
    "volume": "volume.Volume",
}
_JSON_FALLBACK_KINDS = ("secret", "config", "network")
"""The object types for which a failed `--format` template is retried on the raw JSON."""


def render_object(template: str, kind: str, item: JsonMapping, client: ClientChoice) -> str:
    """Render a `--format` template for the JSON of an object, whose kind is in `GO_TYPES`."""
    major = (version(client.name) or OLDEST)[0]
    try:
        return render(template, decode_go_value(GO_TYPES[kind], item, major))
    except BadTemplate:
        if kind not in _JSON_FALLBACK_KINDS:
            raise
        return render(template, item)


def _with_exit_status(kind: str, text: str, code: int) -> str:
    """Format an `inspect` error as `Status: …, Code: …`. As in Docker, networks are exempt."""
    return f"Status: {text}, Code: {code}" if text and kind != "network" else text


class RemoveCommand(Value, frozen=True):
    """The `rm` command of any object type."""

    kind: str
    names: tuple[str, ...]
    force: bool = False

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return operations.remove_objects(self.kind, self.names, force=self.force)


def build_remove_syntax(kind: str, *flags: Flag) -> Syntax:
    """Return the syntax of `rm`."""

    def make(parsed: ParsedArguments) -> Command:
        return RemoveCommand(kind, parsed.args, parsed.is_set("force"))

    return Syntax(make, FlagSet(*flags), 1, None)
