"""The code in docs/how-to/lab.md runs in order, and shows the adapter that is really used."""

from __future__ import annotations

import inspect
import re
from pathlib import Path

import pytest

from simswarm import lab
from simswarm.lab.students.glue import RaftAdapter

PAGE = (Path(__file__).resolve().parents[2] / "docs/how-to/lab.md").read_text()


@pytest.mark.slow
def test_the_tutorial_runs(capsys, monkeypatch):
    monkeypatch.setattr("simswarm.lab.finding.get_current_hash_seed", lambda: 0)
    names: dict[str, object] = {}
    blocks = re.findall(r"^```python\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    assert len(blocks) >= 5
    for block in blocks:
        exec(compile(block, "docs/how-to/lab.md", "exec"), names)
    printed = capsys.readouterr().out
    assert printed.startswith("Hasty: violated: ")
    assert "as a test" in printed
    assert "outcome = lab.run_plan(Hasty, plan, hash_seed=0)" in printed


def test_the_adapter_on_the_page_is_the_one_that_is_used():
    (shown,) = re.findall(r"^```python glue\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    assert shown.strip() == inspect.getsource(RaftAdapter).strip()


def test_the_page_names_everything_that_a_node_meets():
    for kind in (*lab.Input.__args__, *lab.Effect.__args__):
        assert f"`{kind.__name__}(" in PAGE
    assert "hunting.md#faults-as-events" in PAGE
