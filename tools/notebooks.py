"""Executes the notebooks' sources, and stores each as an `.ipynb` file (`make notebooks`).

    python -m tools.notebooks [notebooks/NAME.py …]

The files are reproducible: cells have sequential IDs, and no timestamps or versions are stored. An
interactive page is replaced by the story of its run, because the page is large and notebook viewers
don't run scripts.
"""

from __future__ import annotations

import argparse
import re
from html import unescape
from pathlib import Path
from tempfile import TemporaryDirectory

import jupytext
import nbclient
import nbformat

from simswarm.files.userfiles import write_file

DIRECTORY = Path(__file__).resolve().parents[1] / "notebooks"
STORY_CAPTION = "The main events of the run (in Jupyter, this output is an interactive page):"


def execute(source: Path) -> nbformat.NotebookNode:
    """Run all cells in an empty directory, and return the notebook with its outputs."""
    notebook = jupytext.read(source)
    with TemporaryDirectory() as directory:
        resources = {"metadata": {"path": directory}}
        nbclient.NotebookClient(
            notebook, timeout=300, resources=resources, record_timing=False, coalesce_streams=True
        ).execute()
    return notebook


def extract_story(iframe: str) -> str:
    """Return the story that an embedded page shows when scripts are disabled, as plain text."""
    fallback = unescape(iframe).partition("<noscript>")[2].partition("</noscript>")[0]
    events = [unescape(event) for event in re.findall(r"<li>(.*?)</li>", fallback)]
    return "\n".join([STORY_CAPTION, *events])


def serialize(notebook: nbformat.NotebookNode) -> str:
    """Return the contents of the `.ipynb` file for an executed notebook."""
    notebook.metadata = {
        "kernelspec": notebook.metadata.kernelspec,
        "language_info": {"name": "python"},
    }
    for number, cell in enumerate(notebook.cells, 1):
        cell.id = f"cell-{number}"
        cell.metadata.pop("lines_to_next_cell", None)
        for output in cell.get("outputs", []):
            html = output.get("data", {}).get("text/html", "")
            if html.startswith("<iframe"):
                output.data = {"text/plain": extract_story(html)}
    return nbformat.writes(notebook) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.notebooks", description=__doc__)
    parser.add_argument("sources", nargs="*", type=Path, help="default: all notebooks")
    for source in parser.parse_args().sources or sorted(DIRECTORY.glob("*.py")):
        write_file(source.with_suffix(".ipynb"), serialize(execute(source)))
        print(source.with_suffix(".ipynb").name)


if __name__ == "__main__":
    main()
