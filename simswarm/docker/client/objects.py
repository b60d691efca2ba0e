"""The commands `ls`, `inspect` and `rm`, which work alike for all kinds of objects.

Source: docker/cli cli/command/inspect/inspector.go, cli/command/formatter.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from simswarm.docker.client import operations
from simswarm.docker.client.command import Command, CommandContext, Scripted, ScriptFunction, Syntax
from simswarm.docker.client.go_types import typed
from simswarm.docker.client.script import Conversation, Script
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.errors import NameNotResolved, Refusal, template_error
from simswarm.docker.flags import FILTER, FORMAT, QUIET, Flag, FlagSet, Parsed, UsageError
from simswarm.swarm.base.gotemplate import BadTemplate, parse_template, render, to_json
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.versions import OLDEST, version

Json = Mapping[str, Any]


def list_syntax(
    script: ScriptFunction,
    *flags: Flag,
    min_args: int = 0,
    max_args: int | None = 0,
    usual: Sequence[Flag] = (FILTER, FORMAT, QUIET),
) -> Syntax:
    """Return the syntax of a command that prints a list; it has the `usual` flags and `flags`."""

    def make(parsed: Parsed) -> Command:
        _check_template(parsed, template_error)
        return Scripted(script, parsed)

    return Syntax(make, FlagSet(*usual, *flags), min_args, max_args)


def inspect_syntax(kind: str, script: ScriptFunction, *flags: Flag) -> Syntax:
    """Return the syntax of `inspect`; `script` must end with `format_inspect`."""

    def inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
        try:
            return (yield from script(parsed, context))
        except NotInspected:
            raise
        except Refusal as refusal:  # nothing could be looked up
            if parsed.is_set("pretty"):
                raise
            output = "" if parsed.last("format") else "[]"
            raise Refusal(_status(kind, refusal.error, 1), output) from None

    def make(parsed: Parsed) -> Command:
        _check_template(parsed, lambda error: _status(kind, template_error(error), 64))
        return Scripted(inspect, parsed)

    return Syntax(make, FlagSet(Flag("format", shorthand="f"), *flags), 1, None)


def _check_template(parsed: Parsed, describe: Callable[[BadTemplate], str]) -> None:
    form = "" if parsed.is_set("pretty") else parsed.last("format") or ""
    try:
        parse_template(form)
    except BadTemplate as error:
        raise UsageError(describe(error), form) from None


class NotInspected(Refusal):
    """Some of the objects don't exist, or the template asks for a missing field."""


def format_inspect(
    kind: str,
    parsed: Parsed,
    client: ClientChoice,
    find: Callable[[str], Json],
    describe: Callable[[Json], str] | None = None,
) -> str:
    """Print objects as `inspect` does.

    Args:
        kind: The kind of the objects, in docker's word.
        parsed: Names, and the format; without one the objects are shown as JSON.
        client: Its version decides which fields there are.
        find: Finds an object by its name.
        describe: Describes one object in words, for `--pretty`.

    Raises:
        NotInspected: not all could be printed.
    """
    found, failed = [], []
    for one in parsed.args:
        try:
            found.append(find(one))
        except NameNotResolved as error:
            no = "no" if kind == "service" else "No"  # so it is recorded
            failed.append(error.error if error.ambiguous else f"Error: {no} such {kind}: {one}")
    if describe is not None and parsed.is_set("pretty"):
        if failed:
            raise NotInspected(failed[0])
        return "\n".join(map(describe, found))
    shown, form = [], parsed.last("format")
    if form == "json" and client.is_at_least(23):
        shown.append(to_json(found))
    elif form:
        for item in found:
            try:
                shown.append(_rendered(form, kind, item, client))
            except BadTemplate as error:
                failed.append(template_error(error))
    output = "\n".join(shown) if form else json.dumps(found, indent=4, ensure_ascii=False)
    if failed:
        raise NotInspected(_status(kind, "\n".join(failed), 1), output)
    return output


_TYPES = {
    "service": "swarm.Service",
    "node": "swarm.Node",
    "secret": "swarm.Secret",
    "config": "swarm.Config",
    "network": "network.Inspect",
    "volume": "volume.Volume",
}
_WITH_JSON = ("secret", "config", "network")
"""Kinds for which docker tries a template on the plain JSON if it fails on the Go type."""


def _rendered(form: str, kind: str, item: Json, client: ClientChoice) -> str:
    major = (version(client.name) or OLDEST)[0]
    try:
        return render(form, typed(_TYPES[kind], item, major))
    except BadTemplate:
        if kind not in _WITH_JSON:
            raise
        return render(form, item)


def _status(kind: str, text: str, code: int) -> str:
    """Add the exit code to errors of `inspect`, except for networks, as docker does."""
    return f"Status: {text}, Code: {code}" if text and kind != "network" else text


class RemoveCommand(Value, frozen=True):
    """`rm` of any kind of objects."""

    kind: str
    names: tuple[str, ...]
    force: bool = False

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return operations.remove(self.kind, self.names, force=self.force)


def remove_syntax(kind: str, *flags: Flag) -> Syntax:
    """Return the syntax of `rm`."""

    def make(parsed: Parsed) -> Command:
        return RemoveCommand(kind, parsed.args, parsed.is_set("force"))

    return Syntax(make, FlagSet(*flags), 1, None)
