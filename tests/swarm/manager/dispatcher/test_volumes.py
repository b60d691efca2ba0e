"""The dispatcher assigns cluster volumes to nodes, and records their release."""

from __future__ import annotations

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Secret, Volume
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.model.volumes import (
    AccessMode,
    Publication,
    PublishState,
    VolumeInfo,
    VolumeSecret,
    VolumeSpec,
)
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignSecretOrConfig,
    AssignVolume,
    ReleaseSecretOrConfig,
    ReleaseVolume,
    VolumesReleased,
)
from tests.swarm.manager.dispatcher.harness import DispatcherHarness, build_node

PENDING, PUBLISHED, TO_RELEASE, RELEASED = PublishState
SECRET = Secret("s1", SecretOrConfigSpec("key", b"x"))
HERE, GOING = (kind("v1", "ebs", "data") for kind in (AssignVolume, ReleaseVolume))


def volume(state: PublishState, node: str = "w1", *secrets: str) -> Volume:
    own = tuple(VolumeSecret(f"k{id}", id) for id in secrets)
    spec = VolumeSpec("data", Driver("ebs"), access=AccessMode("mount"), secrets=own)
    publications = (Publication(f"id-{node}", state),)
    return Volume("v1", spec, info=VolumeInfo("data"), publications=publications)


def opened(*items) -> tuple[DispatcherHarness, str]:
    harness = DispatcherHarness(build_node("w1"), SECRET, *items)
    session = harness.register("w1")
    harness.open_assignments("w1", session)
    return harness, session


def changes(harness: DispatcherHarness) -> list:
    harness.run(SECOND)
    return [change for message in harness.take(Assignments) for change in message.changes]


def test_dis15_a_volume_is_sent_once_it_is_published_there():
    harness, _ = opened(volume(PENDING))
    assert changes(harness) == []
    harness.put(volume(PUBLISHED, "w2"))
    assert changes(harness) == []
    harness.put(volume(PUBLISHED))
    assert changes(harness) == [HERE]
    harness.put(replace(volume(PUBLISHED), pending_delete=True))
    assert changes(harness) == [], "nothing changes for the node"
    harness.put(volume(TO_RELEASE))
    assert changes(harness) == [GOING]


def test_dis15_a_node_that_comes_back_is_sent_its_volumes_again():
    assert changes(opened(volume(PUBLISHED))[0]) == [HERE]
    assert changes(opened(volume(TO_RELEASE))[0]) == [GOING]
    assert changes(opened(volume(RELEASED))[0]) == []


def test_dis16_a_volumes_secrets_travel_with_it():
    harness, _ = opened(volume(PUBLISHED, "w1", "s1"))
    (secret, sent) = changes(harness)
    assert isinstance(secret, AssignSecretOrConfig)
    assert (secret.item.id, sent) == ("s1", HERE)
    harness.put(volume(TO_RELEASE, "w1", "s1"))
    assert changes(harness) == [GOING], "its plugin may need them until it is let go"
    harness.put(volume(RELEASED, "w1", "s1"))
    assert changes(harness) == [ReleaseSecretOrConfig("secret", "s1")]


def test_a_release_by_a_node_is_applied_once():
    harness, session = opened(volume(TO_RELEASE))
    for state, after in ((TO_RELEASE, RELEASED), (PENDING, PENDING)):
        harness.put(volume(state))
        harness.receive("w1", VolumesReleased("id-w1", session, ("v1", "gone")))
        harness.run(SECOND)
        stored = harness.store.get(Volume, "v1")
        assert stored is not None
        assert stored.publications == (Publication("id-w1", after),)
