"""A search of a live swarm's real directory finds no secret's payload and no private key."""

from __future__ import annotations

import base64
import json
import os
import pickle
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from simswarm.interpreter import python_command
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.node.credentials import Credentials

PAYLOAD = b"the payload of a secret, Zq7x9Lm2pW"
VARIABLE = b"the value of a variable"
SCENARIO = f"""\
simswarm: 1
x-trace: full
cluster: {{managers: 1, workers: 1, raft: {{tick: 100ms}}}}
stack:
  services:
    web:
      image: "web:1"
      secrets: [used]
      environment: {{GREETING: {VARIABLE.decode()}}}
      deploy: {{mode: global}}
  secrets:
    used: {{file: payload}}
events:
  - {{at: 0.5s, docker: secret create unused payload}}
  - {{at: 1s, docker: secret rm unused}}
  - {{at: 1.5s, docker: swarm ca --rotate}}
"""
AUTOLOCK = """\
  - {at: 2s, docker: swarm update --autolock}
  - {at: 3s, docker: swarm unlock-key --rotate}
until: 4s
"""
RESTART = """\
  - {at: 2.5s, crash: {target: m1, containers: run}}
  - {at: 3s, restart: m1}
until: 15s
"""
"""A manager that restarts unlocked reports the log that it has recovered."""
M1 = "live/default/nodes/m1"
SPY = """\
import os, pickle
from simswarm.swarm.store import Store

class Spy:
    def __init__(self, process):
        self.process = process

    def on_changes(self, changes, index):
        credentials = self.process._driver.node and self.process._driver.node.node.credentials
        with open(os.environ["SPY_FILE"], "ab") as file:
            file.write(pickle.dumps([credentials, *(change.object for change in changes)]))

def watch(store, watcher, original=Store.watch):
    if type(watcher).__name__ == "NodeProcess":
        original(store, Spy(watcher))
    original(store, watcher)

Store.watch = watch
"""
"""A `sitecustomize` that copies a manager's objects, because its keys are generated at random."""


class Swarm(NamedTuple):
    """The files and keys that a live swarm has left behind."""

    folder: Path
    """The project's `.simswarm` directory."""
    clusters: list[Cluster]
    """Every version of the cluster object, with its real keys."""
    node_keys: set[bytes]
    """The private keys of the manager's own certificates."""
    has_autolock: bool

    def find(self, canaries: Iterable[bytes], below: str = "") -> set[str]:
        """Return the files that contain a canary, even if it is encoded once or twice."""
        forms = {twice for canary in canaries for once in encode(canary) for twice in encode(once)}
        files = [path for path in (self.folder / below).rglob("*") if path.is_file()]
        assert forms
        assert files
        contents = {str(path.relative_to(self.folder)): path.read_bytes() for path in files}
        return {name for name, data in contents.items() if any(form in data for form in forms)}


def encode(canary: bytes) -> Iterator[bytes]:
    """Yield a canary as it is, in hexadecimal, and in Base64 at all three alignments."""
    yield from (canary, canary.hex().encode(), canary.hex().upper().encode())
    for skipped in range(3):
        part = canary[skipped:]
        yield base64.b64encode(part[: len(part) // 3 * 3])


def read_objects(path: Path) -> Iterator[object]:
    with path.open("rb") as file:
        while file.peek():
            yield from pickle.load(file)


@pytest.fixture(scope="module", params=[False, True], ids=["without autolock", "with autolock"])
def swarm(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Swarm:
    project = tmp_path_factory.mktemp("project")
    spy = tmp_path_factory.mktemp("spy")
    (project / "payload").write_bytes(PAYLOAD)
    (project / "s.yaml").write_text(SCENARIO + (AUTOLOCK if request.param else RESTART))
    (spy / "sitecustomize.py").write_text(SPY)
    paths = os.pathsep.join(filter(None, [str(spy), os.environ.get("PYTHONPATH")]))
    variables = os.environ | {"PYTHONPATH": paths, "SPY_FILE": str(spy / "objects")}

    def live(line: str) -> subprocess.CompletedProcess[str]:
        command = python_command("-m", "simswarm", "live", *line.split())
        return subprocess.run(
            command, cwd=project, env=variables, capture_output=True, text=True, check=False
        )

    try:
        assert live("up --engine none --managers 1 --workers 1 --tick 100ms").returncode == 0
        done = live("run s.yaml --engine none --format json")
    finally:
        live("down --keep")
    assert done.stdout, done.stderr
    assert not [check for check in json.loads(done.stdout)["invariants"] if check["violations"]]
    objects = list(read_objects(spy / "objects"))
    clusters = [item for item in objects if isinstance(item, Cluster)]
    node_keys = {item.key for item in objects if isinstance(item, Credentials)}
    return Swarm(project / ".simswarm", clusters, node_keys, request.param)


def test_no_file_contains_a_secret(swarm):
    assert swarm.find([PAYLOAD]) == set()
    boots = (swarm.folder / M1 / "trace.ndjson").read_text().count('"booted"')
    assert boots == (1 if swarm.has_autolock else 2)


def test_no_file_contains_a_key_of_the_swarm(swarm):
    roots = [cluster.root_ca for cluster in swarm.clusters if cluster.root_ca]
    assert swarm.find(root.rotation.key for root in roots if root.rotation) == set()
    network_keys = {item.key for cluster in swarm.clusters for item in cluster.network_keys}
    assert swarm.find(network_keys) == set()
    if swarm.has_autolock:
        unlock_keys = {cluster.unlock_key for cluster in swarm.clusters} - {b""}
        assert len(unlock_keys) == 2
        assert swarm.find(unlock_keys) == set()


def test_only_a_disk_without_autolock_contains_the_keys_of_a_manager_and_of_the_root(swarm):
    root_keys = {cluster.root_ca.key for cluster in swarm.clusters if cluster.root_ca}
    folders = {Path(name).parent for name in swarm.find(swarm.node_keys | root_keys)}
    assert folders == (set() if swarm.has_autolock else {Path(M1, "disk")})


def test_tokens_and_variables_stay_in_a_private_directory(swarm):
    roots = [cluster.root_ca for cluster in swarm.clusters if cluster.root_ca]
    tokens = {token.encode() for root in roots for token in (root.worker_token, root.manager_token)}
    names = {Path(name).name for name in swarm.find(tokens)}
    assert names <= {"swarm.json", "config.json", "trace.ndjson"}
    assert swarm.find([VARIABLE], M1) == {f"{M1}/trace.ndjson", f"{M1}/disk/tasks"}
    assert (swarm.folder / "live/default").stat().st_mode & 0o077 == 0
