"""After a run with faults, a secret's bytes appear only on the nodes of its tasks.

They are on no disk, and in no trace, bundle or message to another node.
"""

from __future__ import annotations

import base64
import gzip
import zipfile
from typing import Any

import pytest

from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.effects import Deliver
from simswarm.swarm.model.objects import Secret
from tests.searches import sample

SCENARIO = """
simswarm: 1
name: taint
stack:
  services:
    db: {image: "db:1", secrets: [pw], deploy: {replicas: 1, restart_policy: {delay: 1s}}}
    web: {image: "web:1", deploy: {replicas: 4}}
  secrets: {pw: {file: pw}}
  x-simswarm: {files: {secret: {pw: {sha256: "SEED", size: 64}}}}
cluster: {managers: 3, workers: 4, dispatcher_heartbeat: 1s, raft: {snapshot_interval: 20}}
events:
  - {at: 5s, for: 8s, crash: leader}
  - {at: 20s, for: 10s, partition: [[m2, w1, w2], [m1, m3, w3, w4]]}
  - {at: 35s, for: 6s, crash: running(db)}
  - {at: 45s, docker: {command: swarm update --autolock=true, retry: 1s}}
  - {at: 50s, for: 5s, link: {loss: 20%, reorder: 20%}}
  - {at: 60s, docker: {command: service rm db, retry: 1s}}
until: 80s
"""


class Taps:
    """All that came to each machine."""

    def __init__(self) -> None:
        self.delivered: dict[str, list[bytes]] = {}

    def on_boot(self, host: Any, image: Any, effects: Any) -> None: ...

    def on_step(self, host: Any, given: Any, effects: Any) -> None:
        if isinstance(given, Deliver):
            self.delivered.setdefault(host.name, []).append(given.frame)

    def on_record(self, record: Any) -> None: ...

    def on_crash(self, host: Any) -> None: ...


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample(range(1, 7)))
def test_a_secret_is_found_nowhere_else(seed: int, tmp_path: Any) -> None:
    runner = ScenarioRunner(
        load_scenario(SCENARIO.replace("SEED", f"{seed:06x}")),
        RunOptions(seed=seed, keeps_summaries=True),
    )
    taps = Taps()
    runner.world.add_observer(taps)
    runner.form()
    runner.play()
    world = runner.world
    store = next(
        manager.store
        for name in ("m1", "m2", "m3")
        if (manager := getattr(world.host(name).node, "manager", None)) is not None
    )
    (payload,) = [one.spec.data for one in store.find(Secret)]
    assert len(payload) == 64
    run = runner.finish()
    records = list(run.trace.records("secret.delivered"))
    entitled = {record.node for record in records}
    assert entitled, "its tasks had it"
    workers = [f"w{number}" for number in range(1, 5)]
    for name in workers:
        had_it = any(payload in frame for frame in taps.delivered.get(name, ()))
        assert had_it <= (name in entitled), name
    assert any(payload in frame for frames in taps.delivered.values() for frame in frames)
    for name in (*workers, "m1", "m2", "m3"):
        assert not any(payload in file for file in world.host(name).disk.load().values()), name
    run.save(tmp_path / "run.swrun")
    spelled = (payload, payload.hex().encode(), base64.b64encode(payload))
    with zipfile.ZipFile(tmp_path / "run.swrun") as bundle:
        for entry in bundle.namelist():
            content = bundle.read(entry)
            content = gzip.decompress(content) if entry.endswith(".gz") else content
            assert not any(one in content for one in spelled), entry
