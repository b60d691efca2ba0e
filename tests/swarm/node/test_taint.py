"""After a run with crashes and partitions, a byte-level search finds no leaked key."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.swarm.base.effects import Deliver, Send, Write
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.model.specs import ClusterSpec, NodeRole
from simswarm.swarm.wire.control import GetCluster, Rotate, UnlockSwarm, UpdateCluster
from simswarm.worlds.sim.world import SimulatedWorld
from tests.swarm.node.enrolment import FOUNDER, get_credentials


class Taps:
    """Everything that left a node or came to one, and all that the manager wrote."""

    def __init__(self) -> None:
        self.written: list[bytes] = []
        self.delivered: dict[str, list[bytes]] = {}
        self.sent: dict[str, list[bytes]] = {}

    def on_boot(self, host: Any, image: Any, effects: Any) -> None:
        self.on_step(host, None, effects)

    def on_step(self, host: Any, given: Any, effects: Any) -> None:
        if isinstance(given, Deliver):
            self.delivered.setdefault(host.name, []).append(given.frame)
        for effect in effects:
            if isinstance(effect, Write) and host.name == "m1":
                self.written.extend(effect.records)
            if isinstance(effect, Send):
                self.sent.setdefault(host.name, []).append(effect.frame)

    def on_record(self, record: Any) -> None: ...

    def on_crash(self, host: Any) -> None: ...


def ask(world: SimulatedWorld, request: Any) -> Any:
    answers: list[Any] = []
    world.call("m1", request, answers.append, 20 * SECOND)
    world.run(world.now + 1 * SECOND)
    return answers[0]


def found_cluster(world: SimulatedWorld) -> Cluster:
    return world.host("m1").node.manager.store.find(Cluster)[0]


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_keys_stay_where_they_belong(seed):
    world = SimulatedWorld(seed)
    taps = Taps()
    world.add_observer(taps)
    world.add(replace(FOUNDER, cluster=ClusterSpec(autolock=True)))
    world.boot("m1")
    world.run(2 * SECOND)
    secrets: dict[str, bytes] = {}

    def remember() -> None:
        """Add the current keys and tokens to `secrets`."""
        found = found_cluster(world)
        assert found.root_ca is not None
        secrets[f"root {len(secrets)}"] = found.root_ca.key
        secrets[f"unlock {len(secrets)}"] = found.unlock_key
        secrets[f"manager token {len(secrets)}"] = found.root_ca.manager_token.encode()
        secrets[f"tls {len(secrets)}"] = get_credentials(world, "m1").key

    remember()
    token = found_cluster(world).root_ca.worker_token
    for name in ("w1", "w2"):
        world.add(NodeConfig(name, name, NodeRole.WORKER, ("m1",), join_token=token))
        world.boot(name)
    world.run(world.now + 5 * SECOND)
    for step in range(4):
        cluster = ask(world, GetCluster()).cluster
        spec = replace(cluster.spec, force_rotation=step // 2)
        rotate = (Rotate.MANAGER_TOKEN, Rotate.UNLOCK_KEY)
        ask(world, UpdateCluster(cluster.id, cluster.meta.version, spec, rotate))
        remember()
        if step == 1:
            world.partition([["w1"], ["m1", "w2"]])
        elif step == 2:
            world.heal()
            world.crash("w2", "unsynced")
            world.boot("w2")
        world.run(world.now + 10 * SECOND)
    key = ask(world, UnlockSwarm("")).message
    assert key == "swarm is not locked"
    remember()
    world.mark_origin()
    trace = repr(world.trace).encode()
    for name, secret in secrets.items():
        assert len(secret) >= 32
        assert secret not in trace, name
        assert secret.hex().encode() not in trace, name
        for worker in ("w1", "w2"):
            assert not any(secret in frame for frame in taps.delivered[worker]), name
            assert not any(secret in one for one in world.host(worker).disk.load().values()), name
        assert not any(secret in record for record in taps.written), name
    # the worker's own key leaves it in no message
    for worker in ("w1", "w2"):
        assert not any(get_credentials(world, worker).key in frame for frame in taps.sent[worker])


def test_the_search_finds_a_key_that_is_present():
    """A swarm that isn't locked has its keys on the manager's disk in clear: they are found."""
    world = SimulatedWorld(1)
    world.add(replace(FOUNDER, members=(Member(1, "m1", "m1"),)))
    world.boot("m1")
    world.run(2 * SECOND)
    assert any(
        get_credentials(world, "m1").key in image for image in world.host("m1").disk.load().values()
    )
