"""The commands `docker secret …` and `docker config …`, which are the same for both.

Source: docker/cli cli/command/{secret,config}, as recorded.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.object_json import secret_or_config_json
from simswarm.docker.client.command import Command, CommandContext, Group, Syntax
from simswarm.docker.client.filters import SECRETS_AND_CONFIGS, select
from simswarm.docker.client.formatters.table import LABELS, Columns, format_list
from simswarm.docker.client.objects import (
    format_inspect,
    inspect_syntax,
    list_syntax,
    remove_syntax,
)
from simswarm.docker.client.operations import pick, secrets_and_configs
from simswarm.docker.client.script import Script, ask, conversation
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import PRETTY, Flag, FlagSet, ListFormat, Parsed, UsageError
from simswarm.docker.units import ago, natural_sort_key, pretty_time, titled
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, labels
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire.control import CreateSecretOrConfig, SecretOrConfigResult

STDIN = "-"


class CreateSecretOrConfigCommand(Value, frozen=True):
    """`docker secret create`, `docker config create`."""

    kind: SecretOrConfigKind
    name: str
    file: str
    labels: tuple[tuple[str, str], ...] = ()
    driver: str = ""
    """The secret driver that provides the payload, in place of a file."""
    templating: str = ""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read the file and send what it holds."""
        data = b"" if self.driver else self._read(context)
        spec = SecretOrConfigSpec(self.name, data, self.labels, self.driver, self.templating)
        created = yield from ask(CreateSecretOrConfig(self.kind, spec), SecretOrConfigResult)
        return created.item.id

    def _read(self, context: CommandContext) -> bytes:
        is_strict = context.versions.is_at_least(28, 1)
        old = f'Error reading content from "{self.file}": '
        before = old if self.kind == "secret" else ""
        if is_strict:
            source = "STDIN" if self.file == STDIN else self.file
            before = f"{old if self.kind == 'config' else ''}error reading from {source}: "
        try:
            data = context.read(self.file) if self.file else b""
        except NotFound as error:
            raise Refusal(before + error.message) from None
        if is_strict and not self.file:
            raise Refusal(f"{self.kind} file is required")
        if is_strict and not data:
            raise Refusal(f"{before}data is empty")
        return data


Json = Mapping[str, Any]
_HEADINGS = {"CreatedAt": "CREATED", "UpdatedAt": "UPDATED"}
COLUMNS: Mapping[SecretOrConfigKind, Columns] = {
    "secret": Columns(
        "ID Name Driver CreatedAt UpdatedAt", "Labels", _HEADINGS, type="*secret.secretContext"
    ),
    "config": Columns(
        "ID Name CreatedAt UpdatedAt", "Labels", _HEADINGS, type="*config.configContext"
    ),
}


def secret_or_config_list(
    kind: SecretOrConfigKind,
    secrets_and_configs: Sequence[Json],
    list_format: ListFormat,
    now: Instant,
) -> str:
    """Print secrets or configs in natural order of their names."""
    rows = []
    for one in sorted(secrets_and_configs, key=lambda one: natural_sort_key(one["Spec"]["Name"])):
        spec = one["Spec"]
        row = {
            "ID": one["ID"],
            "Name": spec["Name"],
            "CreatedAt": ago(one["CreatedAt"], now),
            "UpdatedAt": ago(one["UpdatedAt"], now),
            "Labels": ",".join(f"{key}={value}" for key, value in sorted(spec["Labels"].items())),
            LABELS: spec["Labels"],
        }
        if kind == "secret":
            row["Driver"] = spec.get("Driver", {}).get("Name", "")
        rows.append(row)
    return format_list(COLUMNS[kind], rows, list_format)


def described_secret(secret: Json) -> str:
    """Describe a secret for `inspect --pretty`."""
    spec = secret["Spec"]
    return "\n".join(
        (
            f"ID:              {secret['ID']}",
            f"Name:              {spec['Name']}",
            *_labels(spec),
            f"Driver:            {spec.get('Driver', {}).get('Name', '')}",
            f"Created at:        {pretty_time(secret['CreatedAt'])}",
            f"Updated at:        {pretty_time(secret['UpdatedAt'])}",
        )
    )


def described_config(config: Json) -> str:
    """Describe a config for `inspect --pretty`, with its content."""
    spec = config["Spec"]
    return "\n".join(
        (
            f"ID:\t\t\t{config['ID']}",
            f"Name:\t\t\t{spec['Name']}",
            *_labels(spec),
            f"Created at:            \t{pretty_time(config['CreatedAt'])}",
            f"Updated at:            \t{pretty_time(config['UpdatedAt'])}",
            "Data:",
            base64.b64decode(spec.get("Data", "")).decode("utf-8", "replace"),
        )
    )


def _labels(spec: Json) -> list[str]:
    labels = spec.get("Labels") or {}
    return titled("Labels:", (f" - {key}={value}" for key, value in sorted(labels.items())))


def group(kind: SecretOrConfigKind) -> Group:
    """Return the commands for one kind."""

    def create(parsed: Parsed) -> Command:
        driver = parsed.last("driver") or ""
        given = labels(dict(parsed.each("label", values.label)))
        name, file = (*parsed.args, "")[:2]  # a secret without a file is for the swarm to refuse
        if driver and file:
            raise UsageError("When using secret driver secret data must be empty", file)
        templating = parsed.last("template-driver") or ""
        return CreateSecretOrConfigCommand(kind, name, file, given, driver, templating)

    def ls(parsed: Parsed, context: CommandContext) -> Script[str]:
        shown = [secret_or_config_json(one) for one in (yield from secrets_and_configs(kind))]
        kept = select(shown, parsed.filters, SECRETS_AND_CONFIGS)
        return secret_or_config_list(kind, kept, parsed.list_format, context.now)

    def inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
        known = yield from secrets_and_configs(kind)
        describe = described_secret if kind == "secret" else described_config
        return format_inspect(
            kind,
            parsed,
            context.versions,
            lambda name: secret_or_config_json(pick(kind, known, name)),
            describe,
        )

    flags = [Flag("label", shorthand="l", check=values.label), Flag("template-driver")]
    flags += [Flag("driver", shorthand="d")] if kind == "secret" else []
    commands = {
        "create": Syntax(create, FlagSet(*flags), 1 if kind == "secret" else 2, 2),
        "inspect": inspect_syntax(kind, inspect, PRETTY),
        "ls": list_syntax(ls),
        "rm": remove_syntax(kind),
    }
    return Group(kind, commands, aliases={"list": "ls", "remove": "rm"})
