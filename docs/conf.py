"""Settings of the documentation's site. `make docs` builds it in build/docs."""

import re
from typing import Any

import simswarm

project = "simswarm"
version = release = simswarm.__version__
copyright = "the simswarm developers"
html_theme = "furo"
html_title = f"simswarm {release}"
html_copy_source = html_show_sourcelink = False

# The source folder is the repository, so that links between its pages work as they do there.
root_doc = "README"
include_patterns = ["*.md", "docs/*.md", "docs/*/*.md", "results/*.md", "results/papers/*.md"]
include_patterns += [
    "tools/benchmarks/README.md",
    "tools/README.md",
    "simswarm/swarm/raft/README.md",
    "simswarm/swarm/gossip/README.md",
]
CONTENTS = {
    "Start": "tutorial README",
    "How-to": "how-to/*",
    "Reference": "reference/* trace-format",
    "Explanation": "model-card explanation/*",
    "Results": "/results/* /results/papers/*",
    "Develop": "/ARCHITECTURE /simswarm/swarm/raft/README /simswarm/swarm/gossip/README "
    "/CONTRIBUTING /tools/benchmarks/README /tools/README /CHANGELOG",
}

extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]
myst_heading_anchors = 4  # for links such as live.md#when-the-machine-fails
default_role = "code"  # docstrings quote names in single backticks
autodoc_default_options = {"members": True, "member-order": "bysource"}
napoleon_numpy_docstring = False
autodoc_typehints_format = "short"
EXAMPLE = re.compile(r"(?<=\S)(?<!::)\n\n {4}(?=\S)")


def add_contents(_: Any, page: str, source: list[str]) -> None:
    """Append the table of contents to the first page."""
    if page == root_doc:
        for caption, names in CONTENTS.items():
            pages = [name if name[0] == "/" else f"docs/{name}" for name in names.split()]
            options = f":caption: {caption}\n:glob:\n:hidden:\n"
            source[0] += "\n```{toctree}\n" + options + "\n".join(pages) + "\n```\n"


def mark_examples(*given: Any) -> None:
    """Put the `::` of reStructuredText before indented examples in docstrings."""
    lines: list[str] = given[-1]
    text = "\n".join(lines)
    lines[:] = EXAMPLE.sub("\n\n::\n\n    ", text).split("\n")


def setup(app: Any) -> None:
    """Connect the functions above."""
    app.connect("source-read", add_contents)
    app.connect("autodoc-process-docstring", mark_examples)
