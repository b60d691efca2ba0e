"""Every notebook runs from its first cell to its last, and the lesson's commands work."""

from __future__ import annotations

import io
import re
import shlex
from pathlib import Path

import pytest

from simswarm.cli.app import run

NOTEBOOKS = sorted((Path(__file__).resolve().parents[2] / "notebooks").glob("*.py"))


def test_every_notebook_asks_for_a_prediction_and_uses_only_public_names():
    assert len(NOTEBOOKS) >= 4
    for path in NOTEBOOKS:
        text = path.read_text()
        assert re.search("Question: .*## Predict.*## Exercises.*## Solutions", text, re.DOTALL)
        assert not re.search(r"(from|import) simswarm\.", text), path.name


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_a_notebook_runs_to_its_end(path, tmp_path):
    import jupytext
    import nbclient

    notebook = jupytext.read(path)
    resources = {"metadata": {"path": str(tmp_path)}}
    nbclient.NotebookClient(notebook, timeout=300, resources=resources).execute()
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    assert any("<iframe" in output.get("data", {}).get("text/html", "") for output in outputs)


@pytest.mark.slow
def test_the_commands_of_the_lesson_print_what_it_says(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sys.stdin", io.StringIO())
    lesson = (NOTEBOOKS[0].parents[1] / "docs/how-to/teaching.md").read_text()
    commands = re.findall(r"^\$ simswarm (.*)\n((?:[^$`].*\n)*)", lesson, re.MULTILINE)
    assert len(commands) >= 6
    for command, expected in commands:
        assert run(shlex.split(command)) == ("FAIL" in expected), command
        printed = "".join(capsys.readouterr())
        for part in re.split("[…\n]", expected):
            assert part.strip() in printed, command
