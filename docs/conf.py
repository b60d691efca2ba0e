"""Sphinx configuration of the documentation site, which `make docs` builds in build/docs."""

import re
import typing
from importlib import import_module
from inspect import ismodule
from typing import Any

from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment
from sphinx.util.logging import getLogger

import simswarm

project = "simswarm"
version = release = simswarm.__version__
copyright = "the simswarm developers"
html_theme = "furo"
html_title = f"simswarm {release}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_copy_source = html_show_sourcelink = False

# The source directory is the repository's root, so that the same relative links work on the site
# and in the repository.
root_doc = "README"
include_patterns = [
    "*.md",
    "docs/**.md",
    "notebooks/*.ipynb",
    "results/**.md",
    "simswarm/swarm/gossip/README.md",
    "simswarm/swarm/raft/README.md",
    "tools/README.md",
    "tools/benchmarks/README.md",
    "tools/fuzz/README.md",
    "tools/site/README.md",
    "tools/tla/README.md",
    "tests/oracles/README.md",
]

SIDEBAR = {
    "Getting started": [
        "docs/gallery",
        "docs/tutorial",
        "Index by task <docs/README>",
        "docs/how-to/pages",
    ],
    "Operators": [
        "docs/how-to/replay",
        "docs/how-to/audit",
        "docs/how-to/deploy",
        "docs/how-to/networks",
        "docs/how-to/sweep",
        "docs/how-to/strategies",
        "docs/how-to/experiments",
        "docs/how-to/live",
        "docs/how-to/validate",
    ],
    "Testers of distributed systems": [
        "docs/how-to/testing",
        "docs/how-to/hunting",
        "docs/how-to/lab",
        "docs/how-to/histories",
    ],
    "Teachers and students": [
        "docs/how-to/playground",
        "docs/how-to/teaching",
        "docs/how-to/lessons",
        "notebooks/*",
        "The Raft implementation <simswarm/swarm/raft/README>",
        "docs/explanation/gossip",
    ],
    "Tool authors": ["docs/how-to/serve"],
    "Reference": [
        "docs/reference/commands",
        "docs/reference/scenario-format",
        "docs/reference/conditions",
        "docs/reference/images",
        "docs/reference/audit-checks",
        "docs/reference/results",
        "docs/trace-format",
        "docs/reference/api",
        "docs/reference/docker-cli",
        "docs/reference/live",
        "docs/reference/lab",
        "SECURITY",
        "docs/explanation/security",
        "docs/reference/glossary",
    ],
    "Accuracy and limits": [
        "docs/limitations",
        "docs/model-card",
        "docs/explanation/surprising-behavior",
        "results/README",
        "docs/reference/sources",
    ],
    "Contributors": [
        "CONTRIBUTING",
        "ARCHITECTURE",
        "Gossip internals <simswarm/swarm/gossip/README>",
        "docs/contributing/style",
        "docs/contributing/invariants",
        "docs/contributing/hunted-members",
        "docs/contributing/gossip-validation",
        "tools/README",
        "tools/benchmarks/README",
        "tools/fuzz/README",
        "tools/site/README",
        "tests/oracles/README",
        "tools/tla/README",
        "CHANGELOG",
    ],
}
"""The sections of the sidebar, in reading order. Sphinx warns about a page that isn't listed."""
API_PAGES = {
    "simswarm": "api/simswarm",
    "simswarm.testing": "api/testing",
    "simswarm.lab": "api/lab",
    "simswarm.check.history": "api/history",
    "simswarm.raft": "api/raft",
    "simswarm.gossip": "api/gossip",
    "simswarm.store": "api/store",
}
"""The page of each public module."""
SUBPAGES = {"docs/reference/api": list(API_PAGES.values()), "results/README": ["*", "papers/*"]}
"""The pages that are nested below another page in the sidebar, relative to that page."""

extensions = ["myst_nb", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]
myst_heading_anchors = 4  # for links to sections, such as README.md#extras
nb_execution_mode = "off"  # show the outputs that `make notebooks` stored
nb_code_prompt_show = "Show the solutions"  # only the solutions are collapsed
nb_code_prompt_hide = "Hide the solutions"
default_role = "code"  # docstrings quote names in single backticks
add_module_names = False
toc_object_entries_show_parents = "hide"
python_maximum_signature_line_length = 88
autoclass_content = "both"  # the docstrings of the class and of its constructor
autodoc_default_options = {"members": True, "member-order": "bysource"}
autodoc_inherit_docstrings = False  # a base class's constructor may have different arguments
autodoc_preserve_defaults = True
napoleon_numpy_docstring = False
napoleon_use_ivar = True  # list an `Attributes:` section without defining the attributes twice
INDENTED_BLOCK = re.compile(r"(?<=\S)(?<!::)\n\n {4}(?=\S)")
GALLERY_ENTRY = re.compile(r"^- \[(?P<title>.+)\]\((?P<file>\S+)\) `(?P<name>\S+)`", re.MULTILINE)


def format_toctree(pages: list[str], caption: str | None = None) -> str:
    """Return a table of contents that appears only in the sidebar."""
    options = [":glob:", ":hidden:"]
    if caption:
        options.append(f":caption: {caption}")
    return "\n".join(["", "```{toctree}", *options, "", *pages, "```", ""])


def add_navigation(_app: Sphinx, page: str, source: list[str]) -> None:
    """Append the tables of contents, which would be displayed as code in the repository."""
    if page == root_doc:
        source[0] += "".join(format_toctree(pages, caption) for caption, pages in SIDEBAR.items())
    elif page in SUBPAGES:
        source[0] += format_toctree(SUBPAGES[page])


def link_viewer_pages(_app: Sphinx, page: str, source: list[str]) -> None:
    """Link the gallery's titles to the pages of `tools.gallery`, which exist only on the site."""
    if page == "docs/gallery":
        # An HTML link, because Sphinx would look for the target of a Markdown link in the sources.
        entry = r'- <a href="gallery/\g<name>.html">\g<title></a> [`\g<name>`](\g<file>)'
        source[0] = GALLERY_ENTRY.sub(entry, source[0])


def mark_literal_blocks(*arguments: Any) -> None:
    """Insert the `::` of reStructuredText before the indented examples of a docstring."""
    lines: list[str] = arguments[-1]
    lines[:] = INDENTED_BLOCK.sub("\n\n::\n\n    ", "\n".join(lines)).split("\n")


def protect_colons(*arguments: Any) -> None:
    """Stop napoleon from reading the text before a colon as the type of an attribute."""
    _app, kind, *_, lines = arguments
    if kind in ("attribute", "data", "property") and lines and lines[0]:
        lines[0] = f": {lines[0]}"  # an explicit empty type


def skip_generated_docstrings(_app: Sphinx, _kind: str, _name: str, member: Any, *_: Any) -> Any:
    """Skip fields that only have the docstring that `NamedTuple` generates."""
    if str(getattr(member, "__doc__", "")).startswith("Alias for field number"):
        return True
    return None  # leave the decision to autodoc


def list_public_names(module_name: str) -> list[str]:
    """Return the names that a module exports, without those that it imports for its own use."""
    module = import_module(module_name)
    return [
        name
        for name in getattr(module, "__all__", dir(module))
        if not (name.startswith("_") or name in typing.__all__ or ismodule(getattr(module, name)))
    ]


def check_api_pages(_app: Sphinx, environment: BuildEnvironment) -> None:
    """Warn about every public name that the API pages omit."""
    documented = environment.domains.python_domain.objects
    for module_name, page in API_PAGES.items():
        for name in list_public_names(module_name):
            if f"{module_name}.{name}" not in documented:
                getLogger(__name__).warning(f"docs/reference/{page}.md omits {module_name}.{name}")


def setup(app: Sphinx) -> None:
    """Register the event handlers of this file."""
    app.connect("source-read", add_navigation)
    app.connect("source-read", link_viewer_pages)
    app.connect("autodoc-process-docstring", protect_colons, priority=400)  # before napoleon
    app.connect("autodoc-process-docstring", mark_literal_blocks)
    app.connect("autodoc-skip-member", skip_generated_docstrings)
    app.connect("env-check-consistency", check_api_pages)
