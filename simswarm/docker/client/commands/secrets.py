"""Implements the `docker secret` and `docker config` commands, which share their code.

Source: docker/cli cli/command/{secret,config}, as recorded.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence

from simswarm.docker import values
from simswarm.docker.api.object_json import secret_or_config_to_json
from simswarm.docker.client.command import Command, CommandContext, Group, Syntax
from simswarm.docker.client.filters import SECRETS_AND_CONFIGS, apply_filters
from simswarm.docker.client.formatters.table import LABELS, Columns, format_list
from simswarm.docker.client.objects import (
    build_inspect_syntax,
    build_list_syntax,
    build_remove_syntax,
    format_inspect,
)
from simswarm.docker.client.operations import find_by_name_or_id, list_secrets_or_configs
from simswarm.docker.client.script import Script, conversation, send_request
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import PRETTY, Flag, FlagSet, ListFormat, ParsedArguments, UsageError
from simswarm.docker.units import (
    format_label_lines,
    format_pretty_time,
    format_time_ago,
    natural_sort_key,
)
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, labels
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.wire.control import CreateSecretOrConfig, SecretOrConfigResult

STDIN = "-"


class CreateSecretOrConfigCommand(Value, frozen=True):
    """The `docker secret create` or `docker config create` command."""

    kind: SecretOrConfigKind
    name: str
    file: str
    labels: tuple[tuple[str, str], ...] = ()
    driver: str = ""
    """The secret driver that provides the payload, in place of a file."""
    templating: str = ""

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Read the file and create the secret or config from its content."""
        data = b"" if self.driver else self._read_payload(context)
        spec = SecretOrConfigSpec(self.name, data, self.labels, self.driver, self.templating)
        created = yield from send_request(
            CreateSecretOrConfig(self.kind, spec), SecretOrConfigResult
        )
        return created.item.id

    def _read_payload(self, context: CommandContext) -> bytes:
        is_strict = context.versions.is_at_least(28, 1)
        legacy_prefix = f'Error reading content from "{self.file}": '
        prefix = legacy_prefix if self.kind == "secret" else ""
        if is_strict:
            source = "STDIN" if self.file == STDIN else self.file
            prefix = (
                f"{legacy_prefix if self.kind == 'config' else ''}error reading from {source}: "
            )
        try:
            data = context.read_argument_file(self.file) if self.file else b""
        except NotFound as error:
            raise Refusal(prefix + error.message) from None
        if is_strict and not self.file:
            raise Refusal(f"{self.kind} file is required")
        if is_strict and not data:
            raise Refusal(f"{prefix}data is empty")
        return data


_HEADINGS = {"CreatedAt": "CREATED", "UpdatedAt": "UPDATED"}
COLUMNS: Mapping[SecretOrConfigKind, Columns] = {
    "secret": Columns(
        "ID Name Driver CreatedAt UpdatedAt", "Labels", _HEADINGS, type="*secret.secretContext"
    ),
    "config": Columns(
        "ID Name CreatedAt UpdatedAt", "Labels", _HEADINGS, type="*config.configContext"
    ),
}


def format_secret_or_config_list(
    kind: SecretOrConfigKind,
    secrets_and_configs: Sequence[JsonMapping],
    list_format: ListFormat,
    now: Instant,
) -> str:
    """Format the output of `secret ls` or `config ls`, in natural sort order by name."""
    rows = []
    for config in sorted(
        secrets_and_configs, key=lambda item: natural_sort_key(item["Spec"]["Name"])
    ):
        spec = config["Spec"]
        row = {
            "ID": config["ID"],
            "Name": spec["Name"],
            "CreatedAt": format_time_ago(config["CreatedAt"], now),
            "UpdatedAt": format_time_ago(config["UpdatedAt"], now),
            "Labels": ",".join(f"{key}={value}" for key, value in sorted(spec["Labels"].items())),
            LABELS: spec["Labels"],
        }
        if kind == "secret":
            row["Driver"] = spec.get("Driver", {}).get("Name", "")
        rows.append(row)
    return format_list(COLUMNS[kind], rows, list_format)


def describe_secret(secret: JsonMapping) -> str:
    """Format a secret for `inspect --pretty`."""
    spec = secret["Spec"]
    return "\n".join(
        (
            f"ID:              {secret['ID']}",
            f"Name:              {spec['Name']}",
            *_format_labels(spec),
            f"Driver:            {spec.get('Driver', {}).get('Name', '')}",
            f"Created at:        {format_pretty_time(secret['CreatedAt'])}",
            f"Updated at:        {format_pretty_time(secret['UpdatedAt'])}",
        )
    )


def describe_config(config: JsonMapping) -> str:
    """Format a config, including its content, for `inspect --pretty`."""
    spec = config["Spec"]
    return "\n".join(
        (
            f"ID:\t\t\t{config['ID']}",
            f"Name:\t\t\t{spec['Name']}",
            *_format_labels(spec),
            f"Created at:            \t{format_pretty_time(config['CreatedAt'])}",
            f"Updated at:            \t{format_pretty_time(config['UpdatedAt'])}",
            "Data:",
            base64.b64decode(spec.get("Data", "")).decode("utf-8", "replace"),
        )
    )


def _format_labels(spec: JsonMapping) -> list[str]:
    return format_label_lines("Labels:", spec.get("Labels") or {})


def build_command_group(kind: SecretOrConfigKind) -> Group:
    """Return the command group `docker secret` or `docker config`."""

    def create(parsed: ParsedArguments) -> Command:
        driver = parsed.last("driver") or ""
        object_labels = labels(dict(parsed.convert_all("label", values.parse_label)))
        name, file = (*parsed.args, "")[:2]  # a missing file is refused later, not here
        if driver and file:
            raise UsageError("When using secret driver secret data must be empty", file)
        templating = parsed.last("template-driver") or ""
        return CreateSecretOrConfigCommand(kind, name, file, object_labels, driver, templating)

    def ls(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
        items = [
            secret_or_config_to_json(item) for item in (yield from list_secrets_or_configs(kind))
        ]
        matching = apply_filters(items, parsed.filters, SECRETS_AND_CONFIGS)
        return format_secret_or_config_list(kind, matching, parsed.list_format, context.now)

    def inspect(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
        known = yield from list_secrets_or_configs(kind)
        describe = describe_secret if kind == "secret" else describe_config
        return format_inspect(
            kind,
            parsed,
            context.versions,
            lambda name: secret_or_config_to_json(find_by_name_or_id(kind, known, name)),
            describe,
        )

    flags = [Flag("label", shorthand="l", check=values.parse_label), Flag("template-driver")]
    if kind == "secret":
        flags.append(Flag("driver", shorthand="d"))
    commands = {
        "create": Syntax(create, FlagSet(*flags), 1 if kind == "secret" else 2, 2),
        "inspect": build_inspect_syntax(kind, inspect, PRETTY),
        "ls": build_list_syntax(ls),
        "rm": build_remove_syntax(kind),
    }
    return Group(kind, commands, aliases={"list": "ls", "remove": "rm"})
