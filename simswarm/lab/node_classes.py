"""Finds the node classes in a Python file without running it."""

from __future__ import annotations

import ast
from pathlib import Path

from simswarm.files.userfiles import LONGEST_LINE, read_file


def find_node_classes(file: Path) -> list[str]:
    """Return the names of a file's top-level classes that look like nodes for the lab.

    The file is only parsed, because importing a Maelstrom program would start it. Such a program
    may have a method `step` too, but has no reason to import simswarm.
    """
    try:
        module = ast.parse(read_file(file, LONGEST_LINE))
    except (OSError, SyntaxError, ValueError, RecursionError):
        return []  # Running the file reports the problem.
    if not any(map(_imports_simswarm, ast.walk(module))):
        return []
    names: list[str] = []
    for statement in module.body:
        if not isinstance(statement, ast.ClassDef):
            continue
        bases = {ast.unparse(base).rpartition(".")[2] for base in statement.bases}
        methods = {item.name for item in statement.body if isinstance(item, ast.FunctionDef)}
        if "step" in methods or bases & {"Process", *names}:
            names.append(statement.name)
    return list(dict.fromkeys(names))


def _imports_simswarm(node: ast.AST) -> bool:
    match node:
        case ast.Import(names=aliases):
            modules = [alias.name for alias in aliases]
        case ast.ImportFrom(module=str(name)):
            modules = [name]
        case _:
            modules = []
    return any(module.partition(".")[0] == "simswarm" for module in modules)
