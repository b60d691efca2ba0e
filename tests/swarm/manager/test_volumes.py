"""Cluster volumes in the control API: validation, immutable fields, and removal while in use."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.model.specs import Availability, ContainerSpec, Mount, ServiceSpec, TaskSpec
from simswarm.swarm.model.volumes import AccessMode, Publication, Sharing, VolumeSecret, VolumeSpec
from simswarm.swarm.store import Put
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateSecretOrConfig,
    CreateService,
    CreateVolume,
    ListVolumes,
    Removed,
    RemoveVolume,
    UpdateVolume,
    VolumeList,
    VolumeResult,
)
from tests.swarm.manager.control_api import ControlApiHarness

SPEC = VolumeSpec("data", Driver("ebs"), access=AccessMode("mount"), group="fast")


def create(harness: ControlApiHarness, spec: VolumeSpec = SPEC) -> Volume:
    made = harness.request(CreateVolume(spec))
    assert isinstance(made, VolumeResult), made
    return made.volume


def put(harness: ControlApiHarness, volume: Volume) -> None:
    harness.index += 1
    harness.store.apply([Put(volume)], harness.index)


def refusal(result) -> str:
    assert isinstance(result, CallFailed), result
    return f"{result.code}: {result.message}"


@pytest.mark.parametrize(
    ("change", "text"),
    [
        ({"driver": None}, "driver must be specified"),
        ({"name": ""}, "meta: name must be provided"),
        ({"access": None}, "AccessMode must not be nil"),
        (
            {"access": AccessMode()},
            "Volume AccessMode must specify either Mount or Block access type",
        ),
        ({"secrets": (VolumeSecret("k", "s1"),)}, "secret not found: s1"),
        (
            {"secrets": (VolumeSecret("k", "s1"), VolumeSecret("l", "s2"))},
            "secrets not found: s1, s2",
        ),
    ],
)
def test_api23_an_invalid_volume_is_refused(change, text):
    harness = ControlApiHarness("23.0")
    refused = harness.request(CreateVolume(replace(SPEC, **change)))
    assert refusal(refused) == f"invalid argument: {text}"
    assert harness.store.find(Volume) == []


def test_api23_a_volume_is_kept_under_a_name_of_its_own():
    harness = ControlApiHarness("23.0")
    secret = harness.request(CreateSecretOrConfig("secret", SecretOrConfigSpec("key", b"x"))).item
    spec = replace(SPEC, secrets=(VolumeSecret("k", secret.id),))
    made = create(harness, spec)
    assert (made.spec, made.info, made.publications) == (spec, None, ())
    taken = refusal(harness.request(CreateVolume(SPEC)))
    assert taken == "unknown: name conflicts with an existing object"


def test_api23_listed_volumes_match_every_filter():
    harness = ControlApiHarness("23.0")
    data = create(harness)
    logs = create(harness, replace(SPEC, name="logs", driver=Driver("nfs")))

    def listed(**filters) -> list[str]:
        found = harness.request(ListVolumes(**filters))
        assert isinstance(found, VolumeList)
        return sorted(volume.spec.name for volume in found.volumes)

    assert listed() == listed(groups=("fast",)) == ["data", "logs"]
    assert listed(names=("data",)) == listed(prefixes=(data.id[:9],)) == ["data"]
    assert listed(drivers=("nfs",), groups=("fast",)) == ["logs"]
    assert listed(names=("data",), prefixes=(logs.id,)) == []


def test_api23_only_labels_and_availability_can_be_changed():
    harness = ControlApiHarness("23.0")
    made = create(harness)

    def update(version: int = made.meta.version, **changes):
        return harness.request(UpdateVolume(made.id, version, replace(SPEC, **changes)))

    for word, changes in {
        "Name": {"name": "other"},
        "Group": {"group": "slow"},
        "AccessibilityRequirements": {"required": ((("zone", "a"),),)},
        "Driver": {"driver": Driver("ebs", (("type", "gp3"),))},
        "AccessMode": {"access": AccessMode("mount", sharing=Sharing.ALL)},
        "Secrets": {"secrets": (VolumeSecret("k", "s"),)},
        "CapacityRange": {"limit_bytes": 1},
    }.items():
        assert refusal(update(**changes)) == f"invalid argument: {word} cannot be updated"
    changed = update(labels=(("a", "b"),), availability=Availability.DRAIN)
    assert isinstance(changed, VolumeResult)
    assert changed.volume.spec.availability is Availability.DRAIN
    assert changed.volume.spec.labels == (("a", "b"),)
    assert refusal(update()) == "unknown: update out of sequence"
    assert refusal(update(0)) == "invalid argument: VolumeVersion must not be empty"
    nobody = harness.request(UpdateVolume("x", 1, SPEC))
    assert refusal(nobody) == "not found: volume x not found"


def test_api23_a_volume_in_use_is_removed_only_by_force():
    harness = ControlApiHarness("23.0")
    made = create(harness)
    used = replace(made, publications=(Publication("n1"),))
    put(harness, used)
    in_use = "failed precondition: volume is still in use"
    assert refusal(harness.request(RemoveVolume(made.id))) == in_use
    put(harness, made)
    assert harness.request(RemoveVolume(made.id)) == Removed(made.id)
    (waiting,) = harness.store.find(Volume)
    assert waiting.pending_delete, "its plugin has to remove it first"
    put(harness, used)
    assert harness.request(RemoveVolume(made.id, force=True)) == Removed(made.id)
    assert harness.store.find(Volume) == []
    assert (
        refusal(harness.request(RemoveVolume(made.id))) == f"not found: volume {made.id} not found"
    )


def test_swarms_older_than_23_refuse_cluster_volumes():
    harness = ControlApiHarness("20.10")
    text = "unimplemented: cluster volumes need Docker Engine 23.0 or later: this swarm's is older"
    for request in (
        CreateVolume(SPEC),
        ListVolumes(),
        RemoveVolume("x"),
        UpdateVolume("x", 1, SPEC),
    ):
        assert refusal(harness.request(request)) == text
    mounts = (Mount("cluster", "data", "/data"),)
    service = ServiceSpec("db", TaskSpec(ContainerSpec("db:1", mounts=mounts)))
    refused = refusal(harness.request(CreateService(service)))
    assert refused == 'invalid argument: invalid MountType: "cluster"'
    assert not isinstance(ControlApiHarness("23.0").request(CreateService(service)), CallFailed)
