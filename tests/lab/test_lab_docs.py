"""The examples of the lab's guide run, and its reference names the whole interface."""

from __future__ import annotations

import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm import lab
from tests.console_examples import check_output, find_examples
from tools.pictures import ROOT, write_examples

GUIDE = ROOT / "docs/how-to/lab.md"


def run_module(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-m", *words], capture_output=True, text=True)


@pytest.mark.quotes
@pytest.mark.slow
def test_the_first_node_has_the_quoted_bug_and_the_described_fix_works(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_examples(GUIDE, tmp_path)
    example = find_examples(GUIDE)[0]
    hunt = run_module(*example.command.split())
    assert hunt.returncode == 1
    check_output(example, hunt.stdout)
    assert "outcome = lab.run_plan(Node, plan, hash_seed=" in hunt.stdout
    node = Path("node.py")
    node.write_text(node.read_text().replace("(id, output)", "(id, output, durable=True)"))
    assert "2 passed" in run_module("pytest", "-q", ".simswarm/lab", "test_node.py").stdout


@pytest.mark.slow
def test_the_exercise_finds_a_bug(tmp_path, capsys):
    write_examples(GUIDE, tmp_path)
    runpy.run_path(str(tmp_path / "practice.py"))
    assert ": violated: " in capsys.readouterr().out


def test_the_reference_names_every_input_and_effect():
    page = (ROOT / "docs/reference/lab.md").read_text()
    for kind in (*lab.Input.__args__, *lab.Effect.__args__):
        assert f"`{kind.__name__}(" in page
