"""Sphinx configuration of the documentation site, which `make docs` builds in build/site."""

import sys
from pathlib import Path

import simswarm

sys.path.insert(0, str(Path(__file__).parent))  # for the extensions in this directory
sys.path.append(str(Path(__file__).parents[1]))  # for `tools`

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
exclude_patterns = [".*", "build"]  # Sphinx would otherwise list every file of .venv and .git.

extensions = ["myst_nb", "sphinx.ext.autodoc", "sphinx.ext.napoleon", "api_pages", "navigation"]
myst_heading_anchors = 4  # for links to sections, such as README.md#extras
smartquotes = False  # It would turn the two hyphens of an option into a dash.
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
