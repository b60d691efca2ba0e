"""No Python process that simswarm starts imports from the current directory."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from multiprocessing import spawn
from pathlib import Path

import pytest

from simswarm.interpreter import python_command, safe_multiprocessing
from tests.meta.package import modules

STARTS_PYTHON = re.compile(
    r"sys\.executable|from sys import|[\[(]\"python[\d.]*\",|LocalCluster|ProcessPoolExecutor"
    r"|(?:import|from) multiprocessing"
)
EXCEPTIONS = {
    "cli/about.py": ["sys.executable"],  # prints the path
    "extras.py": ["sys.executable"] * 3,  # prints an install command
    "lab/grading/software.py": ["sys.executable"],  # finds the installation
    "worlds/live/guest/stub_image.py": ["sys.executable"],  # copies the binary
}
POOL = """
import json  # Python 3.15 needs it for a pool, and this process will have the project on its path.
import multiprocessing, os, sys
from importlib.util import find_spec
from simswarm.parallel.executor import create_process_pool

multiprocessing.get_all_start_methods = lambda: [sys.argv[1]]
os.chdir(sys.argv[2])
sys.path.append(os.getcwd())
with create_process_pool(1, imports_main=False) as pool:
    print(pool.submit(find_spec, "planted").result())
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Return a directory with modules that leave the file `executed` if they are imported."""
    for name in ("multiprocessing", "typing", "__future__", "json", "msgspec", "planted"):
        (tmp_path / f"{name}.py").write_text("open('executed', 'w')")
    return tmp_path


def test_python_is_started_in_one_place():
    found = {
        module: uses
        for module, source in modules().items()
        if module not in ("interpreter.py", "parallel/executor.py")
        if (uses := STARTS_PYTHON.findall(source)) and uses != EXCEPTIONS.get(module)
    }
    assert found == {}, "use python_command or create_process_pool"


@pytest.mark.parametrize(
    "command",
    [python_command("-c", "import json"), [sys.executable, "-m", "simswarm", "--version"]],
)
def test_a_command_imports_nothing_from_the_project(project, command):
    subprocess.run(command, cwd=project, check=True)
    assert not (project / "executed").exists()


@pytest.mark.slow
def test_no_command_reads_the_matplotlibrc_of_the_project(tmp_path):
    (tmp_path / "matplotlibrc").write_text("a private line\nsavefig.facecolor: 123456")
    (tmp_path / "own.rc").write_text("savefig.facecolor: abcdef")
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 30s\n"
        "stack: {services: {web: {image: 'w:1'}}}\nexpect: [{converged: {within: 20s}}]"
    )
    for line in (
        "run s.yaml",
        "plot last --out run.svg",
        "sweep s.yaml --seeds 1..2 --jobs 2 --out results",
        "plot results --out sweep.svg",
    ):
        done = subprocess.run(
            python_command("-m", "simswarm", *line.split()),
            cwd=tmp_path,
            env=os.environ | {"MATPLOTLIBRC": "own.rc"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        assert "private" not in done.stdout + done.stderr
    for name in ("run.svg", "sweep.svg"):
        assert "#abcdef" in (tmp_path / name).read_text()


@pytest.mark.slow
@pytest.mark.parametrize("method", ["forkserver", "spawn"])
def test_a_pool_imports_nothing_from_the_project(project, method):
    command = [sys.executable, "-E", "-c", POOL, method, str(project)]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout
    assert not (project / "executed").exists()
    assert output == "None\n"


def test_the_settings_of_the_caller_are_restored(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", ["", str(tmp_path), *sys.path])
    before = (list(sys.path), dict(os.environ), spawn.get_command_line())
    with safe_multiprocessing():
        assert not {"", str(tmp_path)} & set(sys.path)
    assert (sys.path, os.environ, spawn.get_command_line()) == before
