"""A Sphinx extension that expands the API pages' lists of names into their docstrings.

In the repository, a page of `docs/reference/api/` is plain Markdown. Its title is a public module,
and its lists have two kinds of entries:

    - [`RawNode`](../../../simswarm/swarm/raft/rawnode.py)
    - `Term`: The description of a value that has no docstring.
"""

import re
import typing
from enum import Enum
from functools import partial
from importlib import import_module
from inspect import isclass, ismodule
from typing import Any

from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment
from sphinx.util.logging import getLogger

API_PAGES = {
    "docs/reference/api/simswarm": "simswarm",
    "docs/reference/api/testing": "simswarm.testing",
    "docs/reference/api/lab": "simswarm.lab",
    "docs/reference/api/history": "simswarm.check.history",
    "docs/reference/api/raft": "simswarm.raft",
    "docs/reference/api/gossip": "simswarm.gossip",
    "docs/reference/api/store": "simswarm.store",
}
"""The public module that each page describes."""
WITHOUT_CONSTRUCTOR = {
    "simswarm.EligibleNode",
    "simswarm.PendingTask",
    "simswarm.Run",
    "simswarm.Scenario",
    "simswarm.Table",
    "simswarm.audits.report.Report",
    "simswarm.gossip.MemberObserver",
    "simswarm.gossip.TableObserver",
    "simswarm.lab.Node",
    "simswarm.records.TraceRecord",
    "simswarm.report.plots.figure.Drawing",
    "simswarm.report.viewer.page.Page",
    "simswarm.runner.environment.SwarmEnvironment",
    "simswarm.runner.results.run.Trace",
    "simswarm.store.View",
    "simswarm.store.Write",
    "simswarm.testing.DockerSwarm",
    "simswarm.testing.drawn_faults.Faults",
}
"""The classes that users don't construct, and whose arguments are therefore omitted."""
AUTODOC_OPTIONS = {
    "simswarm.Scenario": [":no-members:", ":class-doc-from: class"],
    "simswarm.StrategyError": [":no-members:"],
    "simswarm.runner.environment.SwarmEnvironment": [":members: timeout, docker, run"],
    "simswarm.testing.drawn_faults.Faults": [":special-members: __call__"],
}
REPOSITORY_NOTE = re.compile(r"^Linked names lead to their source files\..*", re.MULTILINE)
LINKED_NAME = re.compile(r"^- \[`(?P<name>\w+)`\]\([./]+(?P<path>\S+)\.py\)$", re.MULTILINE)
DESCRIBED_NAME = re.compile(r"^- `(?P<name>\w+)`: (?P<text>.+(?:\n  .+)*)", re.MULTILINE)
INDENTED_BLOCK = re.compile(r"(?<=\S)(?<!::)\n\n {4}(?=\S)")


def expand_names(_app: Sphinx, page: str, source: list[str]) -> None:
    """Replace the entries of an API page with directives."""
    if page not in API_PAGES:
        return
    module = API_PAGES[page]
    text = REPOSITORY_NOTE.sub(format_directive(module, f"py:module:: {module}", []), source[0])
    text = LINKED_NAME.sub(partial(expand_linked_name, module), text)
    source[0] = DESCRIBED_NAME.sub(partial(expand_described_name, module), text)


def expand_linked_name(module: str, entry: re.Match[str]) -> str:
    """Return the autodoc directive for a function or class on the page of `module`."""
    name = entry["name"]
    if not hasattr(import_module(module), name):  # such as a class that is only returned
        module = entry["path"].replace("/", ".")
    value = getattr(import_module(module), name)
    options = AUTODOC_OPTIONS.get(f"{module}.{name}", [])
    if not isclass(value):
        return format_directive(module, f"autofunction:: {name}", options)
    if issubclass(value, BaseException):
        return format_directive(module, f"autoexception:: {name}", [":show-inheritance:", *options])
    if issubclass(value, Enum):
        return format_directive(module, f"autoclass:: {name}()", [":undoc-members:", *options])
    if f"{module}.{name}" in WITHOUT_CONSTRUCTOR:
        return format_directive(module, f"autoclass:: {name}()", options)
    return format_directive(module, f"autoclass:: {name}", options)


def expand_described_name(module: str, entry: re.Match[str]) -> str:
    """Return the directive for a constant or type alias on the page of `module`."""
    description = " ".join(entry["text"].split())
    return format_directive(module, f"py:data:: {entry['name']}", ["", description])


def format_directive(module: str, directive: str, body: list[str]) -> str:
    """Return a Markdown block with a reStructuredText directive about a name in `module`."""
    lines = [f".. currentmodule:: {module}", f".. {directive}", *(f"   {line}" for line in body)]
    return "\n".join(["```{eval-rst}", *lines, "```"])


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
    for page, module_name in API_PAGES.items():
        for name in list_public_names(module_name):
            if f"{module_name}.{name}" not in documented:
                getLogger(__name__).warning(f"{page}.md omits {module_name}.{name}")


def setup(app: Sphinx) -> None:
    """Register the event handlers of this file."""
    app.connect("source-read", expand_names)
    app.connect("autodoc-process-docstring", protect_colons, priority=400)  # before napoleon
    app.connect("autodoc-process-docstring", mark_literal_blocks)
    app.connect("autodoc-skip-member", skip_generated_docstrings)
    app.connect("env-check-consistency", check_api_pages)
