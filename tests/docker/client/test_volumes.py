"""`docker volume …` for cluster volumes matches docker 23 and later."""

from __future__ import annotations

import json

import pytest

from simswarm.docker.api.object_json import volume_to_json
from simswarm.docker.client import UsageError, parse
from simswarm.docker.client.commands.volume import CreateVolumeCommand, format_volume_list
from simswarm.docker.flags import ListFormat
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import (
    AccessMode,
    Publication,
    PublishState,
    Scope,
    Sharing,
    VolumeInfo,
    VolumeSecret,
    VolumeSpec,
)

FULL = (
    "volume create -d ebs -o iops=9 --label a=b --group fast --scope multi --sharing onewriter "
    "--availability pause --type mount --secret key=s1 --limit-bytes 2g --required-bytes 1g data"
)


def test_flags_become_a_spec():
    command = parse(FULL).command
    assert command == CreateVolumeCommand(
        VolumeSpec(
            "data",
            Driver("ebs", (("iops", "9"),)),
            (("a", "b"),),
            "fast",
            AccessMode("mount", Scope.MULTI, Sharing.ONE_WRITER),
            Availability.PAUSE,
            (VolumeSecret("key", "s1"),),
            required_bytes=1 << 30,
            limit_bytes=2 << 30,
        )
    )


def test_one_flag_makes_a_cluster_volume_and_the_rest_has_defaults():
    command = parse("volume create --group fast data").command
    assert isinstance(command, CreateVolumeCommand)
    assert command.spec == VolumeSpec(
        "data", Driver("local"), group="fast", access=AccessMode("block")
    )


@pytest.mark.parametrize(
    ("line", "error", "text"),
    [
        ("create data", Unsupported, "a node-local volume, which is not modelled: add --type"),
        ("create --secret a=b data", Unsupported, "a node-local volume"),
        ("create --type mount --topology-required a=b d", Unsupported, "--topology-required"),
        ("ls --filter name=x", Unsupported, "--filter of docker volume ls"),
        ("prune", Unsupported, "not supported yet"),
        ("create --type mount --name a b", UsageError, "through both --name and as a"),
        ("create --type mount --limit-bytes much d", UsageError, "invalid size: 'much'"),
        ("update", UsageError, "requires exactly 1 argument"),
    ],
)
def test_the_client_refuses_invalid_volume_commands_before_sending(line, error, text):
    with pytest.raises(error, match=text):
        parse(f"volume {line}")


def made(name: str, group: str, driver: str, *nodes: str, **fields) -> Volume:
    info = fields.pop("info", VolumeInfo(name))
    spec = VolumeSpec(name, Driver(driver), group=group, access=AccessMode("mount"), **fields)
    publications = tuple(Publication(node, PublishState.PUBLISHED) for node in nodes)
    return Volume(name, spec, info=info, publications=publications)


def test_the_list_of_cluster_volumes_matches_docker():
    volumes = [
        made("volume4", "group2", "driver2", "n1", "n2"),
        made("volume1", "group1", "driver1", info=None),
        made("volume2", "group1", "driver1", availability=Availability.PAUSE),
        made("volume3", "group2", "driver2", "n1"),
    ]
    said = format_volume_list(
        [volume_to_json(volume) for volume in volumes], ListFormat(), cluster=True
    )
    assert said.splitlines() == [
        "VOLUME NAME   GROUP     DRIVER    AVAILABILITY   STATUS",
        "volume1       group1    driver1   active         pending creation",
        "volume2       group1    driver1   pause          created",
        "volume3       group2    driver2   active         in use (1 node)",
        "volume4       group2    driver2   active         in use (2 nodes)",
    ]


@pytest.fixture(scope="module")
def swarm() -> Cluster:
    swarm = Cluster(1, 0, engine="23", volume_plugins={"ebs": {}})
    swarm.docker(FULL.replace("--secret key=s1 ", ""))
    swarm.advance(3)
    return swarm


def refused(swarm: Cluster, line: str) -> str:
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(line)
    return raised.value.message


def test_lists_show_driver_and_name(swarm):
    assert swarm.docker("volume ls").splitlines() == ["DRIVER    VOLUME NAME", "ebs       data"]
    assert swarm.docker("volume ls -q") == swarm.docker("volume ls -q --cluster") == "data"


def test_a_volume_is_shown_as_the_api_has_it(swarm):
    (shown,) = json.loads(swarm.docker("volume inspect data"))
    assert [shown[key] for key in ("Driver", "Labels", "Options", "Scope")] == [
        "ebs", {"a": "b"}, {"iops": "9"}, "global"
    ]  # fmt: skip
    assert shown["ClusterVolume"]["Spec"] == {
        "Group": "fast",
        "AccessMode": {"Scope": "multi", "Sharing": "onewriter", "MountVolume": {}},
        "AccessibilityRequirements": {},
        "CapacityRange": {"RequiredBytes": 1 << 30, "LimitBytes": 2 << 30},
        "Availability": "pause",
    }
    assert shown["ClusterVolume"]["Info"] == {"VolumeID": "data"}
    assert "PublishStatus" not in shown["ClusterVolume"]


def test_only_availability_is_updated(swarm):
    form = "volume ls --format {{.Availability}}"
    assert swarm.docker("volume update --availability drain data") == ""
    assert swarm.docker(form) == "drain"
    swarm.docker("volume update data")
    assert swarm.docker(form) == "drain"


def test_invalid_input_is_refused(swarm):
    assert (
        refused(swarm, "volume rm nosuch") == "Error response from daemon: volume nosuch not found"
    )
    assert swarm.docker("volume rm --force nosuch") == "nosuch"
    assert (
        refused(swarm, "volume update nosuch")
        == "Error response from daemon: volume nosuch not found"
    )
    assert "volume nosuch not found" in refused(swarm, "volume inspect nosuch")
    assert refused(swarm, "volume create --type mount --secret key=nosuch other") == (
        "Error response from daemon: rpc error: code = InvalidArgument desc = "
        "secret not found: nosuch"
    )
    assert "name conflicts with an existing object" in refused(
        swarm, FULL.replace("--secret key=s1 ", "")
    )
