"""Suggested commands, written paths and the lab suit the user's operating system."""

from __future__ import annotations

import ntpath
import os
import subprocess
import sys
from pathlib import Path, PureWindowsPath
from types import SimpleNamespace

import pytest

from simswarm import quoting
from simswarm.cli.app import run
from simswarm.cli.options import build_rerun_arguments
from simswarm.cli.outputs import identify_file
from simswarm.cli.show import format_run_command
from simswarm.cli.variables import redact_overrides
from simswarm.extras import install_command
from simswarm.scenario.loading.load import load_scenario
from tests.paths import ROOT


@pytest.fixture
def windows(monkeypatch):
    monkeypatch.setattr(quoting, "_IS_WINDOWS", True)


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        (PureWindowsPath(r"my runs\a.yaml"), '"my runs/a.yaml"'),
        (r"C:\a.yaml", r"C:\a.yaml"),
        ("", '""'),
        ("a,b", '"a,b"'),
        ("loss=5%", '"loss=5%"'),
        ("it's", '"it\'s"'),
        ("my runs\\", r'"my runs\\"'),
        ('$(a) " & b', '"`$(a) "" & b"'),
        ("a\nb", '"a`u{a}b"'),
    ],
)
def test_arguments_are_quoted_for_cmd_and_powershell(windows, word, expected):
    assert format_run_command(word) == f"simswarm run {expected}"


def test_a_quoted_program_gets_the_call_operator(windows, monkeypatch):
    monkeypatch.setattr(sys, "executable", r"C:\Program Files\python.exe")
    monkeypatch.setattr("simswarm.extras.find_spec", lambda name: object())
    assert install_command("lab").startswith(f'& "{sys.executable}" -m pip install "greenlet>=')


@pytest.mark.parametrize("arguments", ["'a & calc'", '"$(calc)"', '"%A%"', '"a”; calc; “"', '"a'])
def test_a_stored_command_must_be_safe_in_the_shells_of_windows(windows, arguments):
    assert quoting.is_safely_quoted('simswarm run "a & b.yaml" --seed 1')
    assert not quoting.is_safely_quoted(f"simswarm run {arguments}")


def test_written_paths_have_forward_slashes(windows, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    stack = Path("app/stack.yml")
    stack.parent.mkdir()
    stack.write_text("services: {web: {image: nginx}}")
    with monkeypatch.context() as patch:
        patch.setattr(os.path, "relpath", ntpath.relpath)
        assert identify_file(stack, Path("out")) == "../app/stack.yml"
        assert run(["init", str(stack)]) == 0
    assert "./app/stack.yml" in Path("scenario.yaml").read_text()
    overrides = redact_overrides(load_scenario("scenario.yaml"), [r"c=\d"])
    arguments = build_rerun_arguments(r"a\b.yaml", overrides)
    assert arguments == ["a/b.yaml", "--set", r"c=\d"]


def test_a_hint_quotes_its_file(monkeypatch, tmp_path, capsys):
    monkeypatch.chdir(tmp_path)
    Path("a&b.yml").write_text("services: {web: {image: nginx}}")
    assert run(["check", "shop=a&b.yml"]) == 2
    assert "'a&b.yml'" in capsys.readouterr().err


@pytest.mark.parametrize("command", ["init", "audit"])
def test_reading_a_swarm_is_refused_on_windows(command, monkeypatch, tmp_path, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.from_swarm.sys", SimpleNamespace(platform="win32"))
    assert run([command, "--from-swarm"]) == 2
    assert "--from-swarm needs Linux or macOS" in capsys.readouterr().err


def run_python(code: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)


@pytest.mark.slow
def test_simulated_processes_are_refused_on_windows():
    process = run_python("""\
import sys
from simswarm import extras, lab
sys.platform = "win32"
assert "Process" not in dir(lab)
lab.Process
""")
    assert process.stderr.endswith("need Linux or macOS; on Windows, use WSL\n")


@pytest.mark.slow
def test_simulated_sockets_need_no_name_that_macos_lacks():
    process = run_python("""\
import socket
for name in ("SOCK_NONBLOCK", "SOCK_CLOEXEC", "TCP_KEEPIDLE"):
    vars(socket).pop(name, None)
from tests.lab.process.running import results_of

def main(member):
    with socket.create_server(("", 80)), socket.create_connection(("127.0.0.1", 80)) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

assert results_of(main)
""")
    assert process.returncode == 0, process.stderr
