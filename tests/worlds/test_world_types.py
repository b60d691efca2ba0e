"""mypy checks that every world implements `World`, and that its users need nothing else."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.paths import ROOT

PROGRAM = """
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


@pytest.mark.slow
def test_mypy_refuses_a_simulation_only_call_and_an_incomplete_world(tmp_path):
    program = tmp_path / "program.py"
    program.write_text("# mypy: allow-untyped-defs\n" + PROGRAM)
    # In the project's directory, mypy reuses the cache of `make lint`.
    command = [sys.executable, "-m", "mypy", str(program)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert re.findall(r"program\.py:\d+: error: (.*?)  \[", done.stdout) == [
        '"World" has no attribute "set_disk_fault"',
        '"Machine" has no attribute "engine"',
        'Cannot instantiate abstract class "WorldWithoutShutDown" '
        'with abstract attribute "shut_down"',
    ], done.stdout + done.stderr
