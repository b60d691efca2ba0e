"""The leader's calls to CSI plugins, following swarmkit's csi/manager_test.go."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import CancelTimer, RunEngine, SetTimer
from simswarm.swarm.base.engine import CallVolumePlugin, Done, Failed
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.volume_plugins import VolumePlugins
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.volumes import (
    AccessMode,
    Publication,
    PublishState,
    VolumeInfo,
    VolumeSpec,
)
from tests.swarm.manager.orchestrator import harness

PENDING, PUBLISHED, _, LETTING_GO = PublishState
NEW = Volume("v1", VolumeSpec("data", Driver("ebs"), access=AccessMode("mount")))
MADE = replace(NEW, info=VolumeInfo("data"))


class Bench(harness.ControlLoopHarness):
    """Hands over what plugins are asked for."""

    def __init__(self, *items) -> None:
        super().__init__()
        self.asked: dict[int, CallVolumePlugin] = {}
        self.load(*items)
        self.plugins = VolumePlugins(Leadership(self.store, self.out, Entropy(1)))
        self.start(self.plugins)

    def take_timers(self) -> None:
        for effect in self.out.drain():
            if isinstance(effect, SetTimer):
                self.timers[effect.key] = effect.at
            elif isinstance(effect, CancelTimer):
                self.timers.pop(effect.key, None)
            elif isinstance(effect, RunEngine):
                self.asked[effect.id] = effect.command

    def answer(self, outcome=None) -> CallVolumePlugin:
        ((id, command),) = self.asked.items()
        del self.asked[id]
        self.plugins.on_result(id, outcome or Done())
        self.take_timers()
        return command

    @property
    def volume(self) -> Volume | None:
        return self.store.get(Volume, "v1")


def on(*publications: tuple[str, PublishState]) -> Volume:
    return replace(
        MADE, publications=tuple(Publication(*publication) for publication in publications)
    )


def test_api23_a_volume_is_made_by_its_plugin_after_it_was_asked_for():
    bench = Bench()
    bench.put(NEW)
    assert bench.answer() == CallVolumePlugin("ebs", "create", "data")
    assert bench.volume.info == VolumeInfo("data")
    assert bench.asked == {}


def test_a_new_leader_resumes_unfinished_volume_operations():
    assert Bench(NEW).answer().operation == "create"
    assert Bench(on(("n1", PUBLISHED))).asked == {}


def test_api23_a_volume_is_published_to_nodes_and_unpublished():
    bench = Bench(on(("n1", PENDING), ("n2", LETTING_GO), ("n3", PUBLISHED)))
    assert bench.answer() == CallVolumePlugin("ebs", "publish", "data", "n1")
    assert bench.answer() == CallVolumePlugin("ebs", "unpublish", "data", "n2")
    assert bench.volume.publications == (Publication("n1", PUBLISHED), Publication("n3", PUBLISHED))


def test_a_failure_is_reported_and_retried():
    bench = Bench(on(("n1", PENDING)))
    bench.answer(Failed("no room"))
    assert bench.volume.find_publication("n1") == Publication(
        "n1", PENDING, "error publishing volume: no room"
    )
    bench.run(0.19)
    assert bench.asked == {}
    bench.run(0.01)
    bench.answer()
    assert bench.volume.find_publication("n1") == Publication("n1", PUBLISHED)


def test_changes_during_a_plugin_call_are_kept():
    bench = Bench(on(("n1", PENDING)))
    bench.put(on(("n1", PENDING), ("n2", PENDING)))
    assert bench.answer().node == "n1"
    assert bench.volume.find_publication("n2") is not None
    assert bench.answer().node == "n2"
    assert [publication.state for publication in bench.volume.publications] == [
        PUBLISHED,
        PUBLISHED,
    ]


@pytest.mark.parametrize("volume", [NEW, MADE])
def test_api23_a_volume_pending_deletion_is_removed_when_its_plugin_confirms(volume):
    bench = Bench(replace(volume, pending_delete=True))
    if volume is NEW:
        assert bench.answer().operation == "create"
    bench.answer(Failed("busy"))
    assert bench.volume is not None
    bench.run(1)
    assert bench.answer() == CallVolumePlugin("ebs", "delete", "data")
    assert bench.volume is None


def test_a_volume_removed_by_force_stays_removed():
    bench = Bench(on(("n1", PENDING)))
    bench.delete(Volume, "v1")
    bench.answer()
    assert bench.volume is None
