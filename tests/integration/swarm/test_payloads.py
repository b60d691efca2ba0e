"""A secret's payload never leaves the nodes that need it, whatever faults a swarm suffers.

The payload is real here, and unique; everything that nodes write and send is searched for it.
"""

from __future__ import annotations

from functools import partial

from simswarm.docker.client.deploy import deploy
from simswarm.docker.compose.model import Config, FileObjectConfig
from simswarm.runner.cluster import Cluster
from simswarm.runner.events.client import ClientRequest
from simswarm.swarm.base.effects import Send, Write

PAYLOAD = b"b7Lq-unique-and-secret-93Xz"


class Searcher:
    """Looks for the payload in all effects of all nodes."""

    def __init__(self) -> None:
        self.written: list[str] = []
        self.sent: set[tuple[str, str]] = set()

    def on_boot(self, host, image, effects) -> None:
        assert not any(PAYLOAD in content for content in image.values())
        self.on_step(host, None, effects)

    def on_step(self, host, given, effects) -> None:
        for effect in effects:
            if isinstance(effect, Write) and any(PAYLOAD in record for record in effect.records):
                self.written.append(f"{host.name}: {effect.file}")
            elif isinstance(effect, Send) and PAYLOAD in effect.frame:
                self.sent.add((host.name, effect.target))

    def on_record(self, record) -> None:
        assert PAYLOAD.decode() not in str(record)

    def on_crash(self, host) -> None:
        pass


def test_a_payload_goes_to_managers_and_to_the_nodes_of_its_tasks_and_to_no_disk():
    swarm = Cluster(
        3, 4, seed=5, raft={"snapshot_interval": 20}, nodes={"w2": {"labels": {"a": "b"}}}
    )
    searcher = Searcher()
    swarm._runner.world.add_observer(searcher)
    secret = FileObjectConfig("pw", data=PAYLOAD)
    make = partial(deploy, Config("", secrets=(("pw", secret),)))
    swarm._runner.simulation.clients.ask(ClientRequest("secret create pw -", make))
    swarm.advance(1)
    swarm.docker("service create --name db --secret pw --constraint node.labels.a==b postgres:16")
    swarm.docker("service create --name web --mode global nginx")
    swarm.advance(until="converged")
    swarm.crash("w2")
    swarm.crash("leader")
    swarm.advance(40)
    swarm.restart("all")
    swarm.advance(until="converged")
    swarm.docker("service update --force db")
    swarm.advance(until="converged")
    assert searcher.written == []
    targets = {target for _, target in searcher.sent}
    assert "w2" in targets
    assert targets <= {"m1", "m2", "m3", "w2"}
    assert swarm.violations == []
