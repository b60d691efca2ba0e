"""The wheel contains the package and its scenarios, and all commands and public names work."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import sysconfig
import venv
from importlib import metadata
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder
from packaging.requirements import Requirement
from typer.main import get_command

from simswarm.cli import lab, live
from simswarm.cli.app import COMMANDS

ROOT = Path(__file__).resolve().parents[2]
USER_PROGRAMS = Path(__file__).with_name("installed")
FILES = {
    "stack.yml": "services: {web: {image: 'nginx:1'}}",
    "new.yml": "services: {web: {image: 'nginx:2'}}",
    "web.yaml": """\
simswarm: 1
cluster: {managers: 1, workers: 1}
stack: stack.yml
expect: [converged: {within: 30s}]
""",
    "silent.py": """\
class Silent:
    def __init__(self, setup): ...
    def step(self, given, now): return []
""",
    "threads.py": "from simswarm import lab\nclass Member(lab.Process): ...\n",
}
EXIT_CODES = {
    "doctor": 0,
    "check --schema": 0,
    "demo": 0,
    "init stack.yml": 0,
    "check web.yaml": 0,
    "plan stack.yml new.yml": 0,
    "audit web.yaml -j 1": 1,
    "run web.yaml --set expect.0.converged.within=1s": 1,
    "shrink last": 0,
    "run web.yaml": 0,
    "replay last --verify": 0,
    "view last --save run.html": 0,
    "trace last": 0,
    "explain last task web.1": 0,
    "diff last last": 0,
    "trace last --tla tla": 0,
    "validate web.yaml --bundle last --calibrate measured.yaml": 2,
    "sweep web.yaml --seeds 1..2 -j 2": 0,
    "plot last": 0,
    "sensitivity web.yaml --seeds 1..1 -j 1": 0,
    "hunt --seeds 1 -j 1": 0,
    "lab hunt silent.py:Silent --seeds 1 --members 1 --commands 5": 1,
    "lab grade silent.py:Silent --seeds 1 --members 1 --trust --results grade.json": 1,
    "validate web.yaml --columns simulated --seeds 1..2 -j 1": 3,
    "live check web.yaml --engine none": 0,
    "live watch": 6,
    "live down": 6,
}
"""Command lines that need no extra, in an order in which `last` means the intended run."""
MISSING_EXTRAS = {
    "validate web.yaml": "live",
    "live check web.yaml": "live",
    "live run web.yaml": "live",
    "live up": "live",
    "live env": "serve",
    "serve": "serve",
    "play": "play",
    "init --from-swarm": "live",
    "audit --from-swarm": "live",
    "sweep web.yaml --executor dask --scheduler tcp://127.0.0.1:1": "cluster",
    "lab hunt threads.py:Member": "lab",
}


def test_the_wheel_excludes_the_development_tools():
    included = WheelBuilder(str(ROOT)).recurse_included_files()
    files = [Path(file.distribution_path) for file in included]
    assert Path("simswarm/scenarios/teaching/01-leader-crash.yaml") in files
    assert {file.parts[0] for file in files} == {"simswarm"}
    assert [file for file in files if {"components", "benchmarks"} & {*file.parts}] == []


@pytest.fixture(scope="module")
def environment(tmp_path_factory) -> Path:
    """Install the wheel in a new virtual environment; its `extras` directory isn't on the path."""
    environment = tmp_path_factory.mktemp("environment")
    venv.create(environment, symlinks=True)
    (wheel,) = WheelBuilder(str(ROOT)).build(directory=str(environment), versions=["standard"])
    pip = [sys.executable, "-m", "pip", "--python", str(environment / "bin/python"), "--quiet"]
    subprocess.run([*pip, "install", "--no-deps", "--no-index", "--no-compile", wheel], check=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(environment)}))
    (installed,) = metadata.distributions(path=[str(packages)])
    link_dependencies(installed, packages)
    (environment / "extras").mkdir()
    link_dependencies(installed, environment / "extras", ("test", "lab", "serve"))
    return environment


def link_dependencies(
    distribution: metadata.Distribution, packages: Path, extras: tuple[str, ...] = ("",)
) -> None:
    """Link dependencies from the test environment, so that nothing is downloaded or recompiled."""
    for requirement in map(Requirement, distribution.requires or []):
        marker = requirement.marker
        if marker and not any(marker.evaluate({"extra": extra}) for extra in extras):
            continue
        dependency = metadata.distribution(requirement.name)
        for name in {file.parts[0] for file in dependency.files} - {"..", "__pycache__"}:
            if not (packages / name).exists():
                (packages / name).symlink_to(dependency.locate_file(name))
        link_dependencies(dependency, packages)


@pytest.fixture
def project(tmp_path, monkeypatch) -> Path:
    monkeypatch.delenv("PYTHONPATH", raising=False)
    # Without cached bytecode, every process would compile the package again.
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    for name, content in FILES.items():
        (tmp_path / name).write_text(content)
    return tmp_path


def test_the_plain_install_is_tested_with_every_command():
    commands = [*COMMANDS]
    for name, group in (("lab", lab.app), ("live", live.app)):
        commands += [f"{name} {command}" for command in get_command(group).commands]
    for command in commands:
        assert any(line.startswith(command) for line in EXIT_CODES | MISSING_EXTRAS), command


@pytest.mark.slow
def test_after_a_plain_install_every_command_works_or_names_its_extra(
    environment, project, monkeypatch
):
    subprocess.run([environment / "bin/simswarm", "doctor"], cwd=project, check=True)
    monkeypatch.setenv("PYTHONHASHSEED", "0")  # Otherwise `lab hunt` restarts the whole driver.
    driver = [environment / "bin/python", USER_PROGRAMS / "command_lines.py"]
    printed = subprocess.check_output([*driver, *EXIT_CODES, *MISSING_EXTRAS], cwd=project)
    results = json.loads(printed)
    for line, (_, output) in results.items():
        for unwanted in ("Traceback", "No module named", "simswarm["):
            assert unwanted not in output, line
    assert {line: results[line][0] for line in EXIT_CODES} == EXIT_CODES
    for line, extra in MISSING_EXTRAS.items():
        code, output = results[line]
        assert code in (2, 6), output
        assert output.count(f"needs the extra [{extra}]") == 1, output
        assert str(environment / "bin/python") in output


@pytest.mark.slow
def test_the_public_names_work_after_a_plain_install(environment, project):
    script = shutil.copy(USER_PROGRAMS / "plain.py", project)
    subprocess.run([environment / "bin/python", script], cwd=project, check=True)


@pytest.mark.slow
def test_the_other_public_names_work_with_their_extras(environment, project, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(environment / "extras"))
    tests = shutil.copy(USER_PROGRAMS / "with_extras.py", project)
    # To rewrite assertions, pytest would recompile every package that has a plugin.
    command = [environment / "bin/python", "-m", "pytest", "--assert=plain", tests]
    subprocess.run(command, cwd=project, check=True)
