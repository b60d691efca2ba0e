"""Tests the public names that need extras. `test_wheel.py` runs it with the installed wheel."""

import os
import pkgutil
import sys
from importlib import import_module
from pathlib import Path

import docker
import pytest
from hypothesis import given, settings

import simswarm
from simswarm import lab
from simswarm.testing import faults, scenarios, simulate

ONE_EXAMPLE = settings(max_examples=1, deadline=None, derandomize=True)


def test_the_package_is_the_installed_one():
    assert Path(simswarm.__file__).is_relative_to(sys.prefix)


@pytest.mark.parametrize("suffix", ["", ".lab", ".testing", ".check.history"])
def test_every_public_name_loads_and_no_submodule_can_shadow_it(suffix):
    package = import_module(f"simswarm{suffix}")
    names = lab._LAZY_MODULES if package is lab else package.__all__
    assert [name for name in names if not hasattr(package, name)] == []
    # Importing a submodule replaces the package's attribute of the same name.
    submodules = {module.name for module in pkgutil.iter_modules(package.__path__)}
    assert submodules & set(names) == set()


@ONE_EXAMPLE
@given(scenarios(managers=1, workers=1, min_events=1, max_events=1), faults(["m1", "w1"]))
def test_the_strategies_generate_scenarios_and_faults(scenario, events):
    assert simulate(scenario).verdict == "pass"
    assert events


def test_the_plugin_serves_the_engine_api(docker_swarm):
    docker_swarm.inject({"crash": "w1"})
    docker_swarm.advance("30s")
    with docker.APIClient(docker_swarm.docker_host) as client:
        assert client.inspect_node("w1")["Status"]["State"] == "down"
    assert docker_swarm.requests[-1].path.endswith("/nodes/w1")


class Forking(lab.Process):
    def main(self):
        os.fork()

    def serve(self, command): ...


def test_the_lab_runs_unmodified_programs_and_intercepts_their_calls():
    Path("forking.py").write_text("import os; os.fork()")
    for program in (Forking, lab.maelstrom("forking.py")):
        with pytest.raises(lab.NotSimulated, match=r"os\.fork"):
            lab.hunt(program, seeds=1)
