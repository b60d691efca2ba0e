"""The commands `docker volume …`, for cluster volumes (Docker Engine 23 and later).

Volumes of a single node are not modelled: a volume belongs to the cluster if it is created with a
flag that only cluster volumes have. Topologies aren't modelled either.

Source: docker/cli cli/command/volume, cli/command/formatter/volume.go; moby
daemon/cluster/volumes.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from simswarm.docker import values
from simswarm.docker.api.object_json import volume_json
from simswarm.docker.client.command import Command, CommandContext, Group, Syntax, scripted
from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.client.objects import (
    format_inspect,
    inspect_syntax,
    list_syntax,
    remove_syntax,
)
from simswarm.docker.client.operations import pick, volumes
from simswarm.docker.client.script import Script, ask, conversation
from simswarm.docker.flags import (
    FORCE,
    FORMAT,
    QUIET,
    Flag,
    FlagSet,
    ListFormat,
    Parsed,
    UsageError,
)
from simswarm.docker.units import natural_sort_key
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import Value, labels, replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import AccessMode, Scope, Sharing, VolumeSecret, VolumeSpec
from simswarm.swarm.wire.control import CreateVolume, UpdateVolume, VolumeResult


class CreateVolumeCommand(Value, frozen=True):
    """`docker volume create`."""

    spec: VolumeSpec

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Request the volume; docker doesn't wait until the plugin has created it."""
        return (yield from ask(CreateVolume(self.spec), VolumeResult)).volume.spec.name


def _list(parsed: Parsed, context: CommandContext) -> Script[str]:
    shown = [volume_json(one) for one in (yield from volumes())]
    return volume_list(shown, parsed.list_format, cluster=parsed.is_set("cluster"))


def _inspect(parsed: Parsed, context: CommandContext) -> Script[str]:
    known = yield from volumes()
    return format_inspect(
        "volume", parsed, context.versions, lambda name: volume_json(pick("volume", known, name))
    )


def _update(parsed: Parsed, context: CommandContext) -> Script[str]:
    """Read the volume and write its spec, even without a change, as docker does."""
    volume = pick("volume", (yield from volumes()), parsed.args[0])
    wanted = _AVAILABILITY.get(parsed.last("availability") or "", volume.spec.availability)
    spec = replace(volume.spec, availability=wanted)
    yield from ask(UpdateVolume(volume.id, volume.meta.version, spec), VolumeResult)
    return ""


Json = Mapping[str, Any]
_HEADINGS = {"Name": "VOLUME NAME"}
COLUMNS = Columns(
    "Driver Name",
    "Group Availability Status Scope Mountpoint Labels Links Size",
    _HEADINGS,
    "Name",
    "*formatter.volumeContext",
)
CLUSTER_COLUMNS = Columns("Name Group Driver Availability Status", "", _HEADINGS, "Name")


def volume_list(volumes: Sequence[Json], list_format: ListFormat, *, cluster: bool) -> str:
    """Print volumes in natural order of their names. `cluster`: show the columns for cluster
    volumes, which no template can change."""
    rows = [
        {
            "Name": one["Name"],
            "Driver": one["Driver"],
            "Scope": one["Scope"],
            "Mountpoint": one["Mountpoint"],
            "Labels": ",".join(f"{key}={text}" for key, text in (one["Labels"] or {}).items()),
            "Links": "N/A",
            "Size": "N/A",
            "Group": one["ClusterVolume"]["Spec"].get("Group", ""),
            "Availability": one["ClusterVolume"]["Spec"]["Availability"],
            "Status": _status(one["ClusterVolume"]),
        }
        for one in sorted(volumes, key=lambda one: natural_sort_key(one["Name"]))
    ]
    return (
        format_list(CLUSTER_COLUMNS, rows, ListFormat("", list_format.quiet))
        if cluster
        else format_list(COLUMNS, rows, list_format)
    )


def _status(volume: Json) -> str:
    if not volume.get("Info"):
        return "pending creation"
    count = len(volume.get("PublishStatus", ()))
    return f"in use ({count} node{'' if count == 1 else 's'})" if count else "created"


_CLUSTER = ("group", "scope", "sharing", "availability", "type", "limit-bytes", "required-bytes")
"""Flags that make a volume a cluster volume. `--secret` alone doesn't, as in docker."""
_CREATE = FlagSet(
    Flag("driver", shorthand="d"),
    Flag("opt", shorthand="o"),
    *map(Flag, ("name", "label", "secret", *_CLUSTER)),
    *(Flag(f"topology-{kind}", supported=False) for kind in ("required", "preferred")),
)
_KINDS: Mapping[str, Literal["mount", "block"]] = {"mount": "mount", "block": "block"}
_SCOPES = {"multi": Scope.MULTI}
_SHARING = {"readonly": Sharing.READ_ONLY, "onewriter": Sharing.ONE_WRITER, "all": Sharing.ALL}
_AVAILABILITY = {
    "active": Availability.ACTIVE,
    "pause": Availability.PAUSE,
    "drain": Availability.DRAIN,
}


def _create(parsed: Parsed) -> Command:
    if not any(flag in parsed.given for flag in _CLUSTER):
        raise Unsupported(
            "docker volume create makes a volume of one node, which is not modelled: say --type "
            "mount for a cluster volume"
        )
    name = parsed.last("name") or ""
    if parsed.args and name:
        raise UsageError(
            "conflicting options: cannot specify a volume-name through both --name and as a "
            "positional arg"
        )
    return CreateVolumeCommand(_spec((*parsed.args, name)[0], parsed))


def _spec(name: str, parsed: Parsed) -> VolumeSpec:
    """Convert the flags as the engine does: an unknown word means the lowest value."""
    access = AccessMode(
        _KINDS.get(parsed.last("type") or "block", ""),
        _SCOPES.get(parsed.last("scope") or "", Scope.SINGLE),
        _SHARING.get(parsed.last("sharing") or "", Sharing.NONE),
    )
    secrets = parsed.each("secret", values.key_value)
    options = labels(dict(parsed.each("opt", values.key_value)))
    return VolumeSpec(
        name,
        Driver(parsed.last("driver") or "local", options),
        labels(dict(parsed.each("label", values.key_value))),
        parsed.last("group") or "",
        access,
        _AVAILABILITY.get(parsed.last("availability") or "", Availability.ACTIVE),
        tuple(VolumeSecret(key, id) for key, id in labels(dict(secrets))),
        required_bytes=max(parsed.one("required-bytes", values.size) or 0, 0),
        limit_bytes=max(parsed.one("limit-bytes", values.size) or 0, 0),
    )


GROUP = Group(
    "volume",
    {
        "create": Syntax(_create, _CREATE, 0, 1),
        "inspect": inspect_syntax("volume", _inspect),
        # docker's filters are for volumes of one node: every cluster volume passes them
        "ls": list_syntax(
            _list,
            Flag("cluster", "switch"),
            usual=(Flag("filter", shorthand="f", supported=False), FORMAT, QUIET),
        ),
        "rm": remove_syntax("volume", FORCE),
        "update": Syntax(scripted(_update), FlagSet(Flag("availability")), 1, 1),
    },
    aliases={"list": "ls", "remove": "rm"},
    not_yet=("prune",),
)
