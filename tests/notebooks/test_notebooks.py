"""The notebooks run and are stored with their outputs."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.paths import ROOT

NOTEBOOKS = sorted((ROOT / "notebooks").glob("*.py"))


def test_every_notebook_asks_for_a_prediction_and_uses_only_public_names():
    assert len(NOTEBOOKS) >= 5
    for path in NOTEBOOKS:
        text = path.read_text()
        assert re.search("Question: .*## Predict.*## Exercises.*## Solutions", text, re.DOTALL)
        assert not re.search(r"(from|import) simswarm\.(?!(raft|testing) )", text), path.name


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_the_assertions_of_a_notebook_are_in_the_tests(path):
    # The assertion of a property test is what notebook 8 teaches.
    text = re.sub(r"@given\(.*?\n\n", "", path.read_text(), flags=re.DOTALL)
    assert not re.search(r"^\s*assert\b", text, re.MULTILINE)
    number = path.stem.partition("-")[0]
    assert f'Notebook("{number}")' in Path(__file__).with_name("test_claims.py").read_text()


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_an_interactive_page_is_stored_as_the_story_of_its_run(path):
    from tools.notebooks import STORY_CAPTION

    cells = json.loads(path.with_suffix(".ipynb").read_text())["cells"]
    code = [cell for cell in cells if cell["cell_type"] == "code"]
    views = [cell for cell in code if ".view(" in cell["source"][-1]]
    assert views
    for cell in views:
        caption, *events = cell["outputs"][-1]["data"]["text/plain"]
        assert caption.strip() == STORY_CAPTION
        assert len(events) >= 3


def test_every_stored_notebook_has_a_source():
    stored = sorted(NOTEBOOKS[0].parent.glob("*.ipynb"))
    assert [path.with_suffix(".py") for path in stored] == NOTEBOOKS


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_a_stored_notebook_matches_its_source_and_has_outputs(path):
    import jupytext

    text = path.with_suffix(".ipynb").read_text()
    cells = json.loads(text)["cells"]
    stored = [(cell["cell_type"], "".join(cell["source"])) for cell in cells]
    sources = [(cell.cell_type, cell.source) for cell in jupytext.read(path).cells]
    assert stored == sources, "run `make notebooks`"
    code = [cell for cell in cells if cell["cell_type"] == "code"]
    assert [cell["execution_count"] for cell in code] == list(range(1, len(code) + 1))
    outputs = [output for cell in code for output in cell["outputs"]]
    assert [
        output for output in outputs if "traceback" in output or output.get("name") == "stderr"
    ] == []
    has_plot = re.search(r"\.plot\(|plt\.show\(", path.read_text()) is not None
    assert outputs
    assert any("image/png" in output.get("data", {}) for output in outputs) == has_plot
    assert len(text) < 200_000
    assert not re.search(r"site-packages|ipykernel_|iopub\.", text)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_a_notebook_runs_in_a_real_kernel():
    """Try only the first one; `test_claims.py` runs all of them without a kernel."""
    from tools.notebooks import execute

    notebook = execute(NOTEBOOKS[0])
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    assert any("<iframe" in output.get("data", {}).get("text/html", "") for output in outputs)
