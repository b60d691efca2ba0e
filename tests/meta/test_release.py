"""The release check finds its interpreters, and keeps stray files out of the sdist."""

from __future__ import annotations

import subprocess
import tarfile
import tomllib

from hatchling.builders.sdist import SdistBuilder

from tests.paths import ROOT
from tests.pythons import list_tested_versions
from tests.release import find_interpreter, find_untracked_files


def test_the_oldest_checked_python_is_the_oldest_that_can_install_the_package():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    oldest = list_tested_versions()[0]
    assert project["requires-python"] == f">={oldest}"


def test_an_interpreter_is_chosen_by_its_version_and_not_by_its_name(tmp_path, monkeypatch):
    for name, script in (("python3.99", "exit 127"), ("other", "echo 3.99")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert find_interpreter("3.99", []) is None
    assert find_interpreter("3.99", ["other"]) == str(tmp_path / "other")


def test_the_sdist_has_the_sources_of_the_wheel_but_no_stray_top_level_file():
    config = SdistBuilder(str(ROOT)).config
    for path in ("simswarm/__init__.py", "scenarios/teaching/shop.yml", "README.md"):
        assert config.include_path(path), path
    for path in (".env", "run.swrun", "stack.yml"):
        assert not config.include_path(path), path


def test_an_untracked_file_in_the_sdist_is_reported(tmp_path):
    with tarfile.open(tmp_path / "sdist.tar.gz", "w:gz") as archive:
        for name in ("tracked.py", "stray.orig", "PKG-INFO"):
            (tmp_path / name).touch()
            archive.add(tmp_path / name, f"simswarm-1/{name}")
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    subprocess.run(["git", "add", "tracked.py"], cwd=tmp_path, check=True)
    assert find_untracked_files(tmp_path / "sdist.tar.gz", tmp_path) == ["stray.orig"]
