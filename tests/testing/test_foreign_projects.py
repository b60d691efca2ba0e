"""The plugin leaves other projects' tests alone, but never loses a scenario."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from simswarm.testing.items import is_meant_as_scenario

SCENARIO = "simswarm: 1\nuntil: 1s\ncluster: {managers: 1, workers: 0}\n"
COMPOSE = "version: '3.8'\nservices: {web: {image: nginx}}\n"


def run_pytest(folder: Path, files: dict[str, str], *options: str) -> str:
    for name, text in (files | {"test_own.py": "def test_own(): pass"}).items():
        (folder / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "--simswarm-save=none", *options]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


@pytest.mark.parametrize(
    ("text", "is_scenario"),
    [
        (SCENARIO, True),
        (SCENARIO.replace("simswarm: 1\n", ""), True),
        (SCENARIO + "events: [{at: 1s", True),
        ("{simswarm: 1}", True),
        ("simswarn: 1\nexpect: []", True),
        (COMPOSE, False),
        (COMPOSE + "networks: {{ template }}: [", False),
        ("cluster: production", False),
        ("- a list", False),
        ("", False),
    ],
)
def test_a_scenario_is_recognised_even_with_a_mistake(tmp_path, text, is_scenario):
    path = tmp_path / "a.swarm.yaml"
    path.write_text(text)
    assert is_meant_as_scenario(path) == is_scenario


@pytest.mark.slow
def test_a_compose_file_is_ignored_and_scenarios_pass_fail_or_are_skipped(tmp_path):
    files = {
        "docker-compose.swarm.yaml": COMPOSE,
        "sound.swarm.yaml": SCENARIO,
        "broken.swarm.yaml": SCENARIO + "events: [",
        "skipped.swarm.yaml": SCENARIO + "x-pytest: {marks: [skip]}",
    }
    assert "1 failed, 2 passed, 1 skipped" in run_pytest(tmp_path, files)


@pytest.mark.slow
def test_an_old_pluggy_turns_only_the_plugin_off(tmp_path):
    (tmp_path / "test_own.py").write_text("def test_own(): pass")
    code = "import pluggy, pytest; pluggy.__version__ = '1.0.0'; pytest.main([])"
    command = [sys.executable, "-c", code]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert "simswarm: the plugin is off" in output.stdout
    assert "1 passed" in output.stdout
