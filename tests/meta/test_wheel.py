"""The wheel contains the package and its scenarios, and all commands and public names work."""

from __future__ import annotations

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
from tests.meta.installation import (
    EXIT_CODES,
    MISSING_EXTRAS,
    check_commands,
    check_public_names,
    check_with_pytest,
    run,
)
from tests.paths import ROOT

# Under another name, Hypothesis would take seconds to search these packages for constants.
EXTRAS = "extras/site-packages"


def test_the_wheel_excludes_the_development_tools():
    included = WheelBuilder(str(ROOT)).recurse_included_files()
    files = [Path(file.distribution_path) for file in included]
    assert Path("simswarm/scenarios/teaching/01-leader-crash.yaml") in files
    assert Path("simswarm/py.typed") in files  # Without it, mypy ignores the package's types.
    assert {file.parts[0] for file in files} == {"simswarm"}
    assert [file for file in files if {"components", "benchmarks"} & {*file.parts}] == []


@pytest.fixture(scope="module")
def environment(tmp_path_factory) -> Path:
    """Install the wheel in a new virtual environment; its `EXTRAS` directory isn't on the path."""
    environment = tmp_path_factory.mktemp("environment")
    venv.create(environment, symlinks=True)
    (wheel,) = WheelBuilder(str(ROOT)).build(directory=str(environment), versions=["standard"])
    pip = [sys.executable, "-m", "pip", "--python", str(environment / "bin/python"), "--quiet"]
    subprocess.run([*pip, "install", "--no-deps", "--no-index", "--no-compile", wheel], check=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(environment)}))
    (installed,) = metadata.distributions(path=[str(packages)])
    link_dependencies(installed, packages)
    (environment / EXTRAS).mkdir(parents=True)
    link_dependencies(installed, environment / EXTRAS, ("test", "lab", "serve", "play"))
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


def test_the_plain_install_is_tested_with_every_command():
    commands = [*COMMANDS]
    for name, group in (("lab", lab.app), ("live", live.app)):
        commands += [f"{name} {command}" for command in get_command(group).commands]
    for command in commands:
        assert any(line.startswith(command) for line in EXIT_CODES | MISSING_EXTRAS), command


@pytest.mark.slow
def test_after_a_plain_install_every_command_works_or_names_its_extra(environment, tmp_path):
    check_commands(environment, tmp_path)


@pytest.mark.slow
def test_the_public_names_work_after_a_plain_install(environment, tmp_path):
    check_public_names(environment, tmp_path)


@pytest.mark.slow
def test_the_other_public_names_work_with_their_extras(environment, tmp_path):
    extras = str(environment / EXTRAS)
    check_with_pytest(environment, tmp_path, "with_extras.py", PYTHONPATH=extras)


@pytest.mark.soak  # It repeats other tests, for the operating systems that they skip.
def test_the_smoke_test_passes(environment):
    extras = str(environment / EXTRAS)
    run([environment / "bin/python", "tests/smoke.py"], ROOT, PYTHONPATH=extras)
