"""Commands run without optional packages; each case has its own process."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm.extras import EXTRAS, install_command

SCENARIO = """\
simswarm: 1
stack: {services: {web: {image: nginx, deploy: {replicas: 2}}}}
events:
- at: 5s
  docker: service scale web=3
expect:
- converged: {within: 60s}
"""
WITHOUT = """\
import sys


class Missing:
    def find_spec(self, name, path=None, target=None):
        if name.partition(".")[0] in {missing!r}:
            raise ModuleNotFoundError(f"No module named {{name!r}}", name=name)


sys.meta_path.insert(0, Missing())
"""


COMMAND = "sys.argv[1:] = {words}\nfrom simswarm.cli import main\nmain()\n"
WINDOWS = """\
import os, signal

for module, names in (
    (os, "O_NONBLOCK O_NOCTTY O_CLOEXEC O_DIRECTORY O_NOFOLLOW pread fork getuid geteuid uname"),
    (signal, "setitimer SIGKILL SIGHUP SIGALRM SIGVTALRM"),
):
    for name in names.split():
        delattr(module, name)
"""
"""Removes what simswarm would not find on Windows either."""


def python(code: str, missing: tuple[str, ...], folder: Path) -> subprocess.CompletedProcess[str]:
    """Run Python code where these packages can't be imported."""
    words = [sys.executable, "-c", WITHOUT.format(missing=missing) + code]
    return subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)


def simswarm(line: str, missing: tuple[str, ...], folder: Path) -> subprocess.CompletedProcess[str]:
    """Run a command line where these packages can't be imported."""
    return python(COMMAND.format(words=line.split()), missing, folder)


@pytest.mark.slow
@pytest.mark.parametrize("line", ["run web.yaml", "check web.yaml", "hunt --seeds 1 -j 1"])
def test_simulated_runs_import_no_extra_and_no_numpy(line, tmp_path):
    (tmp_path / "web.yaml").write_text(SCENARIO)
    done = simswarm(line, (*EXTRAS, "numpy", "matplotlib", "scipy"), tmp_path)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("has_pip", "configuration", "installer"),
    [
        (True, "", [sys.executable, "-m", "pip", "install"]),
        (False, "uv = 0.9.0", ["uv", "pip", "install", "--python", sys.executable]),
        (False, "", ["pip", "--python", sys.executable, "install"]),
    ],
)
def test_the_install_command_fits_the_environment(
    has_pip, configuration, installer, tmp_path, monkeypatch
):
    (tmp_path / "pyvenv.cfg").write_text(f"home = /usr/bin\n{configuration}\n")
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr("simswarm.extras.find_spec", lambda name: object() if has_pip else None)
    words = shlex.split(install_command("serve"))
    assert words[: len(installer)] == installer
    packages = {re.split(r"\[|>=", word)[0] for word in words[len(installer) :]}
    assert {"docker", "starlette", "uvicorn"} <= packages
    assert not any(name.startswith(("simswarm", "pytest")) for name in packages)


@pytest.mark.parametrize(
    "code", ["from simswarm import lab; lab.plans", "from simswarm.testing import scenarios"]
)
@pytest.mark.slow
def test_a_module_names_the_extra_it_misses(code, tmp_path):
    done = python(code, ("hypothesis",), tmp_path)
    assert "needs the extra [test], but hypothesis is not" in done.stderr.splitlines()[-1]


@pytest.mark.parametrize("missing", [tuple(EXTRAS), ("starlette", "uvicorn", "greenlet")])
@pytest.mark.slow
def test_help_and_star_imports_omit_names_whose_extra_is_missing(missing, tmp_path):
    code = (
        "import simswarm.lab, simswarm.testing\n"
        "from simswarm.testing import *\n"
        "help(simswarm.lab); help(simswarm.testing); simswarm.testing.DockerSwarm"
    )
    done = python(code, missing, tmp_path)
    assert "class ToolRequest" in done.stdout
    assert "Help on package simswarm.lab" in done.stdout
    assert "simswarm.testing.DockerSwarm needs the extra" in done.stderr.splitlines()[-1]


LAB = """\
from simswarm import lab


class Alone:
    def __init__(self, setup):
        self.registers = lab.Registers()
        for command in setup.log:
            self.registers.apply(command)

    def step(self, given, now):
        match given:
            case lab.Request(id, command):
                output = self.registers.apply(command)
                return [lab.Save((command,)), lab.Response(id, output, durable=True)]
        return []


assert lab.hunt(Alone, members=1, seeds=3).held
"""


@pytest.mark.slow
@pytest.mark.parametrize("line", ["demo", "check leader-crash", "lab"])
def test_simulations_run_without_posix(line, tmp_path):
    posix = ("fcntl", "resource", "pwd", "termios", "grp")
    code = LAB if line == "lab" else COMMAND.format(words=line.split())
    done = python(WINDOWS + code, posix, tmp_path)
    assert done.returncode == 0, done.stderr
