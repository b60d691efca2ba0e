"""Executes the notebooks' sources, and writes each with its outputs beside it (`make notebooks`).

    python -m tools.notebooks [notebooks/NAME.py …]

The same source and code give the same file: cells have numbered ids, and no times or versions are
kept. Interactive pages are left out, because they are large and sites that show notebooks run no
scripts.
"""

from __future__ import annotations

import argparse
from pathlib import Path
from tempfile import TemporaryDirectory

import jupytext
import nbclient
import nbformat

from simswarm.files.userfiles import write_file

FOLDER = Path(__file__).resolve().parents[1] / "notebooks"
NO_PAGE = "Run this cell to get an interactive page of the run."


def execute(source: Path) -> nbformat.NotebookNode:
    """Run all cells of a source in an empty folder, and return the notebook with its outputs."""
    notebook = jupytext.read(source)
    with TemporaryDirectory() as folder:
        resources = {"metadata": {"path": folder}}
        nbclient.NotebookClient(
            notebook, timeout=300, resources=resources, record_timing=False, coalesce_streams=True
        ).execute()
    return notebook


def as_stored(notebook: nbformat.NotebookNode) -> str:
    """Return the text of an executed notebook's file."""
    notebook.metadata = {
        "kernelspec": notebook.metadata.kernelspec,
        "language_info": {"name": "python"},
    }
    for number, cell in enumerate(notebook.cells, 1):
        cell.id = f"cell-{number}"
        cell.metadata.pop("lines_to_next_cell", None)
        for output in cell.get("outputs", []):
            if output.get("data", {}).get("text/html", "").startswith("<iframe"):
                output.data = {"text/plain": NO_PAGE}
    return nbformat.writes(notebook) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.notebooks", description=__doc__)
    parser.add_argument("sources", nargs="*", type=Path, help="default: all notebooks")
    for source in parser.parse_args().sources or sorted(FOLDER.glob("*.py")):
        write_file(source.with_suffix(".ipynb"), as_stored(execute(source)))
        print(source.with_suffix(".ipynb").name)


if __name__ == "__main__":
    main()
