"""mypy accepts a program that reads results, and finds mistakes in the use of results and worlds.

It also checks that every world implements `World`, and that its users need nothing else.
"""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.paths import ROOT

READS_RESULTS = """
import simswarm


def count_elections(run: simswarm.Run) -> int:
    return sum(change["at"] > 0 for change in run.result["raft"]["leader_changes"])


run = simswarm.run("leader-crash", seed=7)
times: list[float] = [record.t for record in run.trace.records("raft.role")]
times += [check.at for check in run.expectations if check.at is not None]
times += [check["measured"] or 0 for check in run.result["expectations"]]
swarm = simswarm.Cluster(managers=3)
times += [violation.at for _, violation in swarm.violations]
commit: int = swarm.state["raft"]["managers"]["m1"]["commit"]
up: list[str] = [name for name, node in swarm.nodes.items() if node["up"]]
image: str = swarm.services["web"]["tasks"][0]["image"]
role = simswarm.raft.Role
"""
MISTAKES = {
    'run.result["verdikt"]': "typeddict-item",
    'run.result["traffic"][0]["latency"]["p95"]': "typeddict-item",
    'swarm.state["raft"]["managers"]["m1"]["comit"]': "typeddict-item",
    'swarm.nodes["m1"]["rol"]': "typeddict-item",
    'swarm.services["web"]["runing"]': "typeddict-item",
    'run.result["raft"]["members"] > 2': "operator",
    'run.result["verdict"] == "passed"': "comparison-overlap",
    "simswarm.Clustr()": "attr-defined",
}
USES_WORLDS = """
# mypy: allow-untyped-defs
from simswarm.live.docker_swarm.world import DockerWorld
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.worlds.sim.machine.disk import DiskFault
from simswarm.worlds.sim.world import SimulatedWorld, as_simulated
from simswarm.worlds.world import World


class WorldWithoutShutDown(RealTimeWorld):
    def add(self, config): return self.host(config.name)
    def boot(self, name): return True
    def crash(self, name, lose="nothing", *, containers="die"): return True
    def is_registered(self, name): return True
    def load_backlog(self): pass
    def missing(self): return []
    def _set_config(self, config): pass
    def _collect_trace_entries(self, now, due): return now
    def _on_exited(self, name, exit): pass


def use(world: World, state: StateFolder) -> list[World]:
    as_simulated(world).set_disk_fault("m1", DiskFault())
    world.set_disk_fault("m1", DiskFault())
    world.host("m1").engine
    WorldWithoutShutDown(state)
    return [SimulatedWorld(1), LiveWorld(state), DockerWorld(state)]
"""
WORLD_ERRORS = [
    '"World" has no attribute "set_disk_fault"',
    '"Machine" has no attribute "engine"',
    'Cannot instantiate abstract class "WorldWithoutShutDown" with abstract attribute "shut_down"',
]


@pytest.mark.slow
def test_mypy_finds_exactly_the_mistakes_in_the_use_of_results_and_worlds(tmp_path):
    results, worlds = tmp_path / "results.py", tmp_path / "worlds.py"
    results.write_text(READS_RESULTS + "\n".join(MISTAKES))
    worlds.write_text(USES_WORLDS)
    # In the project's directory, mypy reuses the cache of `make lint`.
    version = f"--python-version={sys.version_info.major}.{sys.version_info.minor}"
    command = [sys.executable, "-m", "mypy", version, results, worlds]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    output = done.stdout + done.stderr

    errors = re.findall(r"results\.py:(\d+): error: .*\[([\w-]+)\]$", output, re.MULTILINE)
    first = READS_RESULTS.count("\n") + 1
    assert errors == [(str(n), code) for n, code in enumerate(MISTAKES.values(), first)], output
    assert re.findall(r"worlds\.py:\d+: error: (.*?)  \[", output) == WORLD_ERRORS, output
