"""Lint the docstrings of the public API, and run their examples.

ruff checks the layout of Google-style docstrings everywhere, but it can't tell which functions are
public, because the public modules only re-export names.
"""

from __future__ import annotations

import ast
import doctest
import inspect
import pydoc
import re
import textwrap
from collections.abc import Iterator
from functools import cached_property
from importlib import import_module
from typing import Any

import pytest

from tests.meta.package import PUBLIC_MODULES

ENTRY_POINTS = (
    "simswarm.run",
    "simswarm.sweep",
    "simswarm.audit",
    "simswarm.load_scenario",
    "simswarm.Cluster",
    "simswarm.check.history.check",
    "simswarm.lab.hunt",
    "simswarm.testing.raft_runs",
    "simswarm.testing.scenarios",
    "simswarm.testing.simulate",
)
"""The names whose docstrings must have an example."""


def list_public_objects() -> Iterator[tuple[str, Any]]:
    """Yield the exported functions and classes, and the public methods of these classes."""
    for module in map(import_module, PUBLIC_MODULES):
        for name in getattr(module, "__all__", None) or dir(module):
            value = getattr(module, name)
            is_definition = inspect.isclass(value) or inspect.isfunction(value)
            if name.startswith("_") or not is_definition:
                continue
            if not value.__module__.startswith("simswarm"):
                continue
            yield f"{module.__name__}.{name}", value
            for member_name, member in vars(value).items() if inspect.isclass(value) else ():
                if isinstance(member, classmethod | staticmethod):
                    member = member.__func__
                is_method = inspect.isfunction(member) or isinstance(
                    member, property | cached_property
                )
                if is_method and not member_name.startswith("_"):
                    yield f"{module.__name__}.{name}.{member_name}", member


PUBLIC_OBJECTS = dict(list_public_objects())


def find_omissions(value: Any) -> list[str]:
    """Return the arguments, result and exceptions that a docstring doesn't describe."""
    docstring = inspect.getdoc(value)
    if not docstring:
        return ["docstring"]
    function = vars(value).get("__init__") if inspect.isclass(value) else value
    if not inspect.isfunction(function) or inspect.unwrap(function).__code__.co_filename[0] == "<":
        return []  # A property, or a generated constructor, whose fields are documented instead.
    if function.__module__ == "typing":
        return []  # The placeholder constructor of a protocol.
    if function is not value:
        docstring += f"\n{function.__doc__ or ''}"
    (definition,) = ast.parse(textwrap.dedent(inspect.getsource(function))).body
    names = [node.arg for node in ast.walk(definition.args) if isinstance(node, ast.arg)]
    omissions = [
        f"Args: {name}"
        for name in names
        if name not in ("self", "cls")
        and not name.startswith("_")
        and not re.search(rf"^\s+\*{{0,2}}{name}: ", docstring, re.MULTILINE)
    ]
    has_result = definition.returns and ast.unparse(definition.returns) not in ("None", "NoReturn")
    if has_result and not re.search(r"\A(Return|Yield) |^(Returns|Yields):", docstring, re.M):
        omissions.append("Returns")
    raised = [node.exc for node in ast.walk(definition) if isinstance(node, ast.Raise)]
    if any(isinstance(error, ast.Call) for error in raised) and "Raises:" not in docstring:
        omissions.append("Raises")
    return omissions


@pytest.mark.parametrize("module", PUBLIC_MODULES)
def test_public_docstrings_describe_arguments_results_and_exceptions(module):
    own = {
        name: value
        for name, value in PUBLIC_OBJECTS.items()
        if max((other for other in PUBLIC_MODULES if name.startswith(f"{other}.")), key=len)
        == module
    }
    assert own
    problems = [
        f"{name}: {', '.join(omissions)}"
        for name, value in own.items()
        if (omissions := find_omissions(value))
    ]
    if problems:
        pytest.fail("\n".join(problems), pytrace=False)


def test_an_incomplete_docstring_is_found():
    def divide(dividend: int, divisor: int) -> float:
        """Divide two numbers.

        Args:
            dividend: The number to divide.
        """
        if divisor == 0:
            raise ValueError("division by zero")
        return dividend / divisor

    assert find_omissions(divide) == ["Args: divisor", "Returns", "Raises"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        name
        for name, value in PUBLIC_OBJECTS.items()
        if name in ENTRY_POINTS or ">>>" in (value.__doc__ or "")
    ],
)
def test_the_examples_in_a_docstring_print_what_they_quote(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    examples = doctest.DocTestParser().get_doctest(PUBLIC_OBJECTS[name].__doc__, {}, name, None, 0)
    flags = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE
    failed, attempted = doctest.DocTestRunner(optionflags=flags).run(examples)
    assert attempted > 0
    assert failed == 0


def test_every_entry_point_is_public():
    assert set(ENTRY_POINTS) <= set(PUBLIC_OBJECTS)


def test_help_describes_every_public_name_of_the_lab():
    lab = import_module("simswarm.lab")
    text = pydoc.plain(pydoc.render_doc(lab))
    assert "hunt(" in text
    classes = [name for name in dir(lab) if inspect.isclass(getattr(lab, name)) and name != "Any"]
    assert [name for name in classes if name[0] != "_" and f"class {name}" not in text] == []


def test_load_scenario_accepts_the_name_of_a_built_in_scenario():
    assert import_module("simswarm").load_scenario("leader-crash").name == "leader-crash"
