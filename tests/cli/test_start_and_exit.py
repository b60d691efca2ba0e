"""Commands skip needless work when they start and exit, and lose nothing by that."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from simswarm.interpreter import python_command

pytestmark = pytest.mark.slow


def run_python(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(python_command(*arguments), cwd=directory, capture_output=True, text=True)


def list_imports(directory: Path, *command: str) -> set[str]:
    process = run_python(directory, "-X", "importtime", "-m", "simswarm", *command)
    assert process.returncode == 0, process.stderr
    return {line.rpartition("|")[2].strip() for line in process.stderr.splitlines()}


def test_commands_do_not_import_subsystems_that_they_do_not_use(tmp_path):
    (tmp_path / "tiny.yaml").write_text("simswarm: 1\ncluster: {managers: 1, workers: 0}\n")
    modules = list_imports(tmp_path, "run", "tiny.yaml")
    assert "simswarm.swarm.node" in modules

    (bundle,) = map(str, tmp_path.rglob("*.swrun"))
    assert "simswarm.swarm.node" not in list_imports(tmp_path, "trace", bundle)
    assert "simswarm.swarm.node" not in list_imports(tmp_path, "diff", bundle, bundle)


def test_a_file_that_lab_code_leaves_open_is_flushed_at_exit(tmp_path):
    (tmp_path / "mine.py").write_text(
        "log = open('debug.log', 'w')\ndef debug(text): log.write(text)\ndebug('loaded')\n"
    )
    run_python(tmp_path, "-m", "simswarm", "lab", "hunt", "mine.py:Missing")
    assert (tmp_path / "debug.log").read_text() == "loaded"
