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
from tests.swarm.manager.control_api import Bench

SPEC = VolumeSpec("data", Driver("ebs"), access=AccessMode("mount"), group="fast")


def create(bench: Bench, spec: VolumeSpec = SPEC) -> Volume:
    made = bench.ask(CreateVolume(spec))
    assert isinstance(made, VolumeResult), made
    return made.volume


def put(bench: Bench, volume: Volume) -> None:
    bench.index += 1
    bench.store.apply([Put(volume)], bench.index)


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
    bench = Bench("23.0")
    refused = bench.ask(CreateVolume(replace(SPEC, **change)))
    assert refusal(refused) == f"invalid argument: {text}"
    assert bench.store.find(Volume) == []


def test_api23_a_volume_is_kept_under_a_name_of_its_own():
    bench = Bench("23.0")
    secret = bench.ask(CreateSecretOrConfig("secret", SecretOrConfigSpec("key", b"x"))).item
    spec = replace(SPEC, secrets=(VolumeSecret("k", secret.id),))
    made = create(bench, spec)
    assert (made.spec, made.info, made.publications) == (spec, None, ())
    taken = refusal(bench.ask(CreateVolume(SPEC)))
    assert taken == "unknown: name conflicts with an existing object"


def test_api23_listed_volumes_match_every_filter():
    bench = Bench("23.0")
    data = create(bench)
    logs = create(bench, replace(SPEC, name="logs", driver=Driver("nfs")))

    def listed(**filters) -> list[str]:
        found = bench.ask(ListVolumes(**filters))
        assert isinstance(found, VolumeList)
        return sorted(volume.spec.name for volume in found.volumes)

    assert listed() == listed(groups=("fast",)) == ["data", "logs"]
    assert listed(names=("data",)) == listed(prefixes=(data.id[:9],)) == ["data"]
    assert listed(drivers=("nfs",), groups=("fast",)) == ["logs"]
    assert listed(names=("data",), prefixes=(logs.id,)) == []


def test_api23_only_labels_and_availability_can_be_changed():
    bench = Bench("23.0")
    made = create(bench)

    def update(version: int = made.meta.version, **changes):
        return bench.ask(UpdateVolume(made.id, version, replace(SPEC, **changes)))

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
    nobody = bench.ask(UpdateVolume("x", 1, SPEC))
    assert refusal(nobody) == "not found: volume x not found"


def test_api23_a_volume_in_use_is_removed_only_by_force():
    bench = Bench("23.0")
    made = create(bench)
    used = replace(made, publications=(Publication("n1"),))
    put(bench, used)
    in_use = "failed precondition: volume is still in use"
    assert refusal(bench.ask(RemoveVolume(made.id))) == in_use
    put(bench, made)
    assert bench.ask(RemoveVolume(made.id)) == Removed(made.id)
    (waiting,) = bench.store.find(Volume)
    assert waiting.pending_delete, "its plugin has to remove it first"
    put(bench, used)
    assert bench.ask(RemoveVolume(made.id, force=True)) == Removed(made.id)
    assert bench.store.find(Volume) == []
    assert refusal(bench.ask(RemoveVolume(made.id))) == f"not found: volume {made.id} not found"


def test_swarms_older_than_23_refuse_cluster_volumes():
    bench = Bench("20.10")
    text = "unimplemented: cluster volumes need Docker Engine 23.0 or later: this swarm's is older"
    for request in (
        CreateVolume(SPEC),
        ListVolumes(),
        RemoveVolume("x"),
        UpdateVolume("x", 1, SPEC),
    ):
        assert refusal(bench.ask(request)) == text
    mounts = (Mount("cluster", "data", "/data"),)
    service = ServiceSpec("db", TaskSpec(ContainerSpec("db:1", mounts=mounts)))
    refused = refusal(bench.ask(CreateService(service)))
    assert refused == 'invalid argument: invalid MountType: "cluster"'
    assert not isinstance(Bench("23.0").ask(CreateService(service)), CallFailed)
