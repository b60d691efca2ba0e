"""Files that are named on the command line are relative to the current directory."""

from pathlib import Path

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.sweeps.job import load_cell_scenario
from simswarm.sweeps.sweep import plan

EXERCISE = """\
simswarm: 1
stack: ./s.yml
events: [{id: go, at: 1s, deploy: ./s.yml}, {id: cli, at: 2s, docker: node ls}]
sweep: {grid: {stack: [./s.yml]}}
"""


@pytest.fixture(autouse=True)
def _student_directory(tmp_path, monkeypatch):
    (tmp_path / "student").mkdir()
    (tmp_path / "ex.yaml").write_text(EXERCISE)
    (tmp_path / "s.yml").write_text("services: {web: {image: theirs}}")
    (tmp_path / "student/s.yml").write_text("services: {web: {image: mine}}")
    monkeypatch.chdir(tmp_path / "student")


@pytest.mark.parametrize(
    "settings",
    [
        {"stack": "./s.yml"},
        {"stack": ["s.yml"]},
        {"stack": {"shop": "s.yml"}},
        {"events.go.deploy": "s.yml"},
        {"events.go.deploy": {"name": "shop", "stack": "s.yml"}},
    ],
)
def test_only_the_files_of_a_setting_come_from_the_current_directory(settings):
    locked = format_locked_scenario(simswarm.load_scenario("../ex.yaml", settings))
    assert "mine" in locked
    assert "theirs" in locked
    assert str(Path.cwd()) not in locked


def test_a_command_with_an_ambiguous_file_is_refused():
    with pytest.raises(ScenarioErrors, match="may be"):
        simswarm.load_scenario("../ex.yaml", {"events.cli.docker": "stack deploy -c s.yml shop"})


@pytest.mark.parametrize(("grid", "image"), [(None, "theirs"), ({"stack": ["s.yml"]}, "mine")])
def test_a_grid_and_its_rerun_read_the_same_file(grid, image):
    scenario = simswarm.load_scenario("../ex.yaml")
    planned = plan(scenario, [1], grid)
    [cell] = planned.cells
    swept = load_cell_scenario(format_locked_scenario(scenario), cell, planned.base)
    again = simswarm.load_scenario("../ex.yaml", cell.resolve_files(planned.base).settings)
    for loaded in (swept, again):
        assert loaded.stack[0].services[0].task.container.image.startswith(image)
