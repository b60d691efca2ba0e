"""Implements the `docker volume` commands for cluster volumes (Docker Engine 23 and later).

`ls` and `inspect` also show the local volumes that tasks have created on the node. The other
commands only handle cluster volumes: a volume belongs to the cluster if it is created with a flag
that only cluster volumes have. Topologies aren't modelled.

Source: docker/cli cli/command/volume, cli/command/formatter/volume.go; moby
daemon/cluster/volumes.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal

from simswarm.docker import values
from simswarm.docker.api.object_json import AVAILABILITY_BY_NAME, SHARING_BY_NAME, volume_to_json
from simswarm.docker.client.command import (
    Command,
    CommandContext,
    Group,
    Syntax,
    make_script_factory,
)
from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.client.objects import (
    build_inspect_syntax,
    build_list_syntax,
    build_remove_syntax,
    format_inspect,
)
from simswarm.docker.client.operations import find_by_name_or_id, list_volumes
from simswarm.docker.client.script import Script, conversation, send_request
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import (
    FORCE,
    FORMAT,
    QUIET,
    Flag,
    FlagSet,
    ListFormat,
    ParsedArguments,
    UsageError,
)
from simswarm.docker.units import natural_sort_key
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.values import Value, labels, replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import AccessMode, Scope, Sharing, VolumeSecret, VolumeSpec
from simswarm.swarm.wire.control import CreateVolume, UpdateVolume, VolumeResult


class CreateVolumeCommand(Value, frozen=True):
    """The `docker volume create` command."""

    spec: VolumeSpec

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Send the request that creates the volume.

        The command does not wait for the CSI plugin to provision the volume.
        """
        return (yield from send_request(CreateVolume(self.spec), VolumeResult)).volume.spec.name


def _list_if_manager() -> Script[Sequence[Volume]]:
    """List the cluster volumes. As in dockerd, there are none if the node can't read them."""
    try:
        return (yield from list_volumes())
    except Refusal:
        return ()


def _list_volumes(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    items = [*context.list_local_volumes(), *map(volume_to_json, (yield from _list_if_manager()))]
    return format_volume_list(items, parsed.list_format, cluster=parsed.is_set("cluster"))


def _inspect_volumes(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    local = {volume["Name"]: volume for volume in context.list_local_volumes()}
    is_local_only = local.keys() >= set(parsed.args)
    known = yield from _list_if_manager() if is_local_only else list_volumes()
    return format_inspect(
        "volume",
        parsed,
        context.versions,
        lambda name: local.get(name) or volume_to_json(find_by_name_or_id("volume", known, name)),
    )


def _update_volume(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    """Implement `docker volume update`, which sends a request even if nothing changed."""
    volume = find_by_name_or_id("volume", (yield from list_volumes()), parsed.args[0])
    name = parsed.last("availability") or ""
    availability = AVAILABILITY_BY_NAME.get(name, volume.spec.availability)
    spec = replace(volume.spec, availability=availability)
    yield from send_request(UpdateVolume(volume.id, volume.meta.version, spec), VolumeResult)
    return ""


_HEADINGS = {"Name": "VOLUME NAME"}
COLUMNS = Columns(
    "Driver Name",
    "Group Availability Status Scope Mountpoint Labels Links Size",
    _HEADINGS,
    "Name",
    "*formatter.volumeContext",
)
CLUSTER_COLUMNS = Columns("Name Group Driver Availability Status", "", _HEADINGS, "Name")


def format_volume_list(
    volumes: Sequence[JsonMapping], list_format: ListFormat, *, cluster: bool
) -> str:
    """Format the output of `volume ls`, in natural sort order by name.

    With `cluster`, show only cluster volumes, with their own columns, and ignore any template.
    """
    rows = [
        {
            "Name": volume["Name"],
            "Driver": volume["Driver"],
            "Scope": volume["Scope"],
            "Mountpoint": volume["Mountpoint"],
            "Labels": ",".join(f"{key}={text}" for key, text in (volume["Labels"] or {}).items()),
            "Links": "N/A",
            "Size": "N/A",
            **_build_cluster_fields(volume.get("ClusterVolume")),
        }
        for volume in sorted(volumes, key=lambda volume: natural_sort_key(volume["Name"]))
        if not cluster or "ClusterVolume" in volume
    ]
    return (
        format_list(CLUSTER_COLUMNS, rows, ListFormat("", list_format.quiet))
        if cluster
        else format_list(COLUMNS, rows, list_format)
    )


def _build_cluster_fields(volume: JsonMapping | None) -> Mapping[str, str]:
    if volume is None:
        return dict.fromkeys(("Group", "Availability", "Status"), "N/A")
    return {
        "Group": volume["Spec"].get("Group", ""),
        "Availability": volume["Spec"]["Availability"],
        "Status": _format_volume_status(volume),
    }


def _format_volume_status(volume: JsonMapping) -> str:
    if not volume.get("Info"):
        return "pending creation"
    count = len(volume.get("PublishStatus", ()))
    return f"in use ({count} node{'' if count == 1 else 's'})" if count else "created"


_CLUSTER = ("group", "scope", "sharing", "availability", "type", "limit-bytes", "required-bytes")
"""The flags of `docker volume create` that select a cluster volume instead of a local one.

As in Docker, `--secret` is not one of them.
"""
_CREATE = FlagSet(
    Flag("driver", shorthand="d"),
    Flag("opt", shorthand="o"),
    *map(Flag, ("name", "label", "secret", *_CLUSTER)),
    *(Flag(f"topology-{kind}", supported=False) for kind in ("required", "preferred")),
)
_KINDS: Mapping[str, Literal["mount", "block"]] = {"mount": "mount", "block": "block"}
_SCOPES = {"multi": Scope.MULTI}


def is_cluster_volume_requested(parsed: ParsedArguments) -> bool:
    """Return True if the flags of `docker volume create` select a cluster volume."""
    return any(flag in parsed.given for flag in _CLUSTER)


def _make_create_command(parsed: ParsedArguments) -> Command:
    if not is_cluster_volume_requested(parsed):
        raise Unsupported(
            "docker volume create would create a node-local volume, which is not modelled: add "
            "--type mount to create a cluster volume"
        )
    return CreateVolumeCommand(_build_volume_spec(get_requested_name(parsed), parsed))


def get_requested_name(parsed: ParsedArguments) -> str:
    """Return the name in `docker volume create`, which is empty if the daemon is to choose one."""
    name = parsed.last("name") or ""
    if parsed.args and name:
        raise UsageError(
            "conflicting options: cannot specify a volume-name through both --name and as a "
            "positional arg"
        )
    return (*parsed.args, name)[0]


def _build_volume_spec(name: str, parsed: ParsedArguments) -> VolumeSpec:
    """Build a cluster volume spec from the flags of `docker volume create`.

    As in Docker Engine, an unknown enum value is replaced by the enum's zero value.
    """
    access = AccessMode(
        _KINDS.get(parsed.last("type") or "block", ""),
        _SCOPES.get(parsed.last("scope") or "", Scope.SINGLE),
        SHARING_BY_NAME.get(parsed.last("sharing") or "", Sharing.NONE),
    )
    secrets = parsed.convert_all("secret", values.parse_key_value)
    options = labels(dict(parsed.convert_all("opt", values.parse_key_value)))
    return VolumeSpec(
        name,
        Driver(parsed.last("driver") or "local", options),
        labels(dict(parsed.convert_all("label", values.parse_key_value))),
        parsed.last("group") or "",
        access,
        AVAILABILITY_BY_NAME.get(parsed.last("availability") or "", Availability.ACTIVE),
        tuple(VolumeSecret(key, id) for key, id in labels(dict(secrets))),
        required_bytes=max(parsed.convert_last("required-bytes", values.parse_size) or 0, 0),
        limit_bytes=max(parsed.convert_last("limit-bytes", values.parse_size) or 0, 0),
    )


GROUP = Group(
    "volume",
    {
        "create": Syntax(_make_create_command, _CREATE, 0, 1),
        "inspect": build_inspect_syntax("volume", _inspect_volumes),
        # docker's filters apply only to local volumes; cluster volumes always match
        "ls": build_list_syntax(
            _list_volumes,
            Flag("cluster", "switch"),
            common_flags=(Flag("filter", shorthand="f", supported=False), FORMAT, QUIET),
        ),
        "rm": build_remove_syntax("volume", FORCE),
        "update": Syntax(make_script_factory(_update_volume), FlagSet(Flag("availability")), 1, 1),
    },
    aliases={"list": "ls", "remove": "rm"},
    unimplemented_commands=("prune",),
)
