"""Tests share code through harness modules, and don't import test files."""

from __future__ import annotations

import ast
import re

import pytest

from tests.paths import ROOT

EXEMPT = ("tests/audits/", "tests/lab/")
POSSIBLE_IMPORT = re.compile(r"(?<!def )\btest_")
"""Selects the files to parse, because parsing all of them takes seconds."""


def find_imported_test_files(source: str) -> list[str]:
    """Return the names of the test modules that a module imports."""
    if not POSSIBLE_IMPORT.search(source):
        return []
    modules = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom) and node.module:
            modules.append(node.module)
        if isinstance(node, ast.Import | ast.ImportFrom):
            modules.extend(alias.name for alias in node.names)
    names = [module.rpartition(".")[2] for module in modules]
    return [name for name in names if name.startswith("test_")]


def test_no_module_outside_audit_and_the_lab_imports_a_test_file():
    paths = [path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("*.py")]
    assert len(paths) > 500
    found = [
        f"{path} imports {name}"
        for path in sorted(paths)
        if not path.startswith(EXEMPT)
        for name in find_imported_test_files((ROOT / path).read_text(encoding="utf-8"))
    ]
    assert found == [], "move the shared code into a harness module or conftest.py"


@pytest.mark.parametrize(
    "source",
    [
        "import tests.cli.test_help",
        "from tests.cli.test_help import run",
        "from tests.cli import test_help",
        "from . import test_help",
        "def run():\n    from .test_help import run",
    ],
)
def test_every_form_of_import_is_found(source):
    assert find_imported_test_files(source) == ["test_help"]
