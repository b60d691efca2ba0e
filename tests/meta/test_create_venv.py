"""`make demo` and `make test` find a supported Python, and recover from any earlier attempt."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.paths import ROOT

SCRIPT = ROOT / "tools" / "create_venv.sh"
FAKE_PYTHON = """#!/bin/sh
case $1 in
  --version) echo {version} ;;
  -m) rm -rf .venv; mkdir -p .venv/bin; cp "$0" .venv/bin/python ;;
  -c) exec "{real}" -S -c "import sys; sys.version_info = {version}
sys.modules.update(pip=sys, ensurepip=sys); sys.modules['{missing}'] = None; $2" ;;
esac
"""
CREATED = Path(".venv/.created")


@pytest.fixture(autouse=True)
def clone(tmp_path, monkeypatch):
    """Work in an empty directory, with a PATH that has no Python."""
    monkeypatch.chdir(tmp_path)
    Path("bin").mkdir()
    for program in ("sh", "cat", "rm", "mkdir", "cp"):
        Path("bin", program).symlink_to(shutil.which(program))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))


def install(path, minor, missing="nothing"):
    """Install a Python 3 that lacks one module, and creates environments by copying itself."""
    file = Path(path)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(FAKE_PYTHON.format(version=f"3,{minor}", real=sys.executable, missing=missing))
    file.chmod(0o755)


def create(*python):
    return subprocess.run(["sh", SCRIPT, ".venv", *python], capture_output=True, text=True)


def uses(python):
    return Path(".venv/bin/python").read_text() == Path("bin", python).read_text()


@pytest.mark.parametrize(
    ("minor", "missing", "advice"),
    [
        (9, "nothing", "python.org"),
        (15, "nothing", "python.org"),
        (12, "ensurepip", "python3-venv"),
    ],
)
def test_an_unsuitable_python_gets_one_sentence_until_another_is_installed(minor, missing, advice):
    install("bin/python3", minor, missing)
    refused = create()
    (sentence,) = refused.stderr.splitlines()
    assert refused.returncode == 1
    assert advice in sentence
    install("bin/python3.13", 13)
    assert create().returncode == 0
    assert uses("python3.13")


@pytest.mark.parametrize(("minor", "missing"), [(9, "nothing"), (12, "pip")])
def test_the_environment_of_a_failed_attempt_is_replaced(minor, missing):
    install(".venv/bin/python", minor, missing)
    install("bin/python3", 11)
    create()
    assert uses("python3")


def test_an_environment_is_kept_until_the_clone_moves_or_another_python_is_chosen():
    install(".venv/bin/python", 12)
    install("bin/python3", 11)
    install("bin/other", 14)
    create()
    created_at = CREATED.stat().st_mtime_ns
    create()
    assert not uses("python3")
    assert CREATED.stat().st_mtime_ns == created_at
    CREATED.write_text("/elsewhere\n")
    create()
    assert uses("python3")
    create("other")
    assert uses("other")
