"""`make demo` and `make test` find a supported Python, and recover from any earlier attempt."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.paths import ROOT
from tests.pythons import list_tested_versions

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
TESTED = [int(version.removeprefix("3.")) for version in list_tested_versions()]


@pytest.fixture(autouse=True)
def clone(tmp_path, monkeypatch):
    """Work in an empty directory, with a PATH that has no Python."""
    monkeypatch.chdir(tmp_path)
    Path("bin").mkdir()
    for program in ("sh", "cat", "rm", "mkdir", "cp"):
        Path("bin", program).symlink_to(shutil.which(program))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    set_system("Linux x86_64")


def set_system(name):
    """Make `uname` print a kernel's name and an architecture."""
    uname = Path("bin/uname")
    uname.write_text(f"#!/bin/sh\necho {name}\n")
    uname.chmod(0o755)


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
        (TESTED[0] - 1, "nothing", "python.org"),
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


@pytest.mark.parametrize("minor", TESTED)
def test_a_tested_python_is_preferred_to_a_newer_one(minor):
    install("bin/python3", TESTED[-1] + 1)
    install(f"bin/python3.{minor}", minor)
    assert create().stderr == ""
    assert uses(f"python3.{minor}")


@pytest.mark.parametrize("name", ["python3", f"python3.{TESTED[-1] + 1}"])
def test_a_newer_python_is_tried_with_one_notice_if_there_is_no_other(name):
    install(f"bin/{name}", TESTED[-1] + 1)
    created = create()
    (notice,) = created.stderr.splitlines()
    assert created.returncode == 0
    assert f"tested with 3.{TESTED[0]} to 3.{TESTED[-1]}" in notice
    assert uses(name)
    assert create().stderr == ""


@pytest.mark.parametrize("system", ["Darwin arm64", "Darwin x86_64", "Linux aarch64"])
def test_a_python_that_would_need_a_compiler_is_the_last_choice(system):
    set_system(system)
    install("bin/python3", 15)
    assert "make PYTHON=python3.14" in create().stderr
    shutil.rmtree(".venv")
    install("bin/python3.11", 11)
    assert create().stderr == ""
    assert uses("python3.11")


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
