"""A pipe, device or directory given as an input file causes an error, never a hang."""

from __future__ import annotations

import os
import signal

import pytest

import simswarm
from simswarm.check.history.__main__ import main as check_history
from simswarm.cli.app import run

SCENARIO = "simswarm: 1\nname: tiny\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"
STACK = "stack: {services: {web: {image: a}}, configs: {c: {file: FILE}}}\n"
NEEDS_PROC = pytest.mark.skipif(not os.path.exists("/proc"), reason="needs Linux's /proc")
SECRET = "events: [{at: 0s, docker: secret create s FILE}]\n"


@pytest.fixture(params=["pipe", "device", "folder", pytest.param("endless", marks=NEEDS_PROC)])
def special(request, tmp_path, monkeypatch):
    """A name that leads to something else, and the end of a test that waits for it."""
    monkeypatch.chdir(tmp_path)
    signal.alarm(60)
    if request.param == "pipe":
        os.mkfifo("special")
    elif request.param == "folder":
        (tmp_path / "special").mkdir()
    else:
        target = {"device": "/dev/zero", "endless": "/proc/self/status"}[request.param]
        (tmp_path / "special").symlink_to(target)
    yield "folder" if request.param == "folder" else "not a regular file"
    signal.alarm(0)


@pytest.mark.parametrize(
    "words",
    [
        *(["run", "special"], ["check", "special"]),
        *(["replay", "special"], ["trace", "special"]),
        ["validate", "leader-crash", "--bundle", "special"],
        *(["check", "stack.yaml"], ["run", "config.yaml"]),
    ],
    ids=" ".join,
)
@pytest.mark.slow
def test_a_command_refuses_a_special_file(words, special, tmp_path, capsys):
    (tmp_path / "stack.yaml").write_text(f"{SCENARIO}stack: ./special\n")
    (tmp_path / "config.yaml").write_text(SCENARIO + STACK.replace("FILE", "./special"))
    assert run(words) == 2
    said = "".join(capsys.readouterr())
    assert special in said or "directory" in said


def test_the_history_checker_refuses_a_special_file(special, capsys):
    assert check_history(["special"]) == 2
    said = capsys.readouterr().err
    assert special in said or "directory" in said


@pytest.mark.slow
def test_a_docker_command_that_reads_a_special_file_fails(special, tmp_path):
    (tmp_path / "secret.yaml").write_text(SCENARIO + SECRET.replace("FILE", "special"))
    done = simswarm.run(tmp_path / "secret.yaml")
    reason = "is a directory" if special == "folder" else special
    assert any(f"open special: {reason}".encode() in record.line() for record in done.trace)
    assert [premise.cause for premise in done.unmet_premises] == ["command"]
    assert run(["replay", str(done.save(tmp_path / "x.swrun"))]) == 3
