"""The examples of docs/how-to/histories.md give the verdicts that the page quotes."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from simswarm.check.history.__main__ import main as check_history_file
from tests.console_examples import check_output, find_examples
from tools.pictures import ROOT


@pytest.mark.quotes
def test_the_examples_of_histories_are_not_linearizable(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    page = ROOT / "docs/how-to/histories.md"
    blocks = dict(re.findall(r"^```(\w+)\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL))
    Path("history.ndjson").write_text(blocks["json"])
    (example,) = find_examples(page)
    assert check_history_file([example.command.split()[-1]]) == 1
    check_output(example, capsys.readouterr().out)
    exec(blocks["python"], {})
