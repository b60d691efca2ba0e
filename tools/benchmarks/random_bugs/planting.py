"""Patches code changes into the functions of a running process.

A patch can't be undone, so apply it in a forked child. A function keeps its identity and gets new
code, so tables that refer to the function also use the change.
"""

from __future__ import annotations

import ast
import gc
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from types import CodeType, FunctionType

from tools.benchmarks.random_bugs.changes import Site

_PROBE = "_note_reached"


class Planter:
    """Patches the imported functions that are defined in a directory."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._functions = [
            found
            for found in gc.get_objects()
            if type(found) is FunctionType and found.__code__.co_filename.startswith(str(folder))
        ]

    def plant(self, site: Site) -> None:
        """Apply a change to the function that contains it."""
        self._recompile([site], lambda node: site.replacement if node is site.node else node)

    def probe(self, sites: Mapping[str, Site]) -> set[str]:
        """Return a set to which each site adds its key whenever it is executed."""
        reached: set[str] = set()
        keys: dict[ast.AST, list[str]] = {}
        for key, site in sites.items():
            keys.setdefault(site.node, []).append(key)

        def with_probes(node: ast.AST) -> ast.AST:
            for key in keys.get(node, ()):
                note = ast.Call(ast.Name(_PROBE, ast.Load()), [ast.Constant(key)], [])
                if isinstance(node, ast.stmt):
                    node = ast.If(note, [ast.Pass()], [node])
                elif isinstance(node, ast.expr):
                    node = ast.BoolOp(ast.Or(), [note, node])
            return node

        for function in self._functions:
            function.__globals__[_PROBE] = reached.add
        for file in sorted({site.change.file for site in sites.values()}):
            self._recompile([s for s in sites.values() if s.change.file == file], with_probes)
        return reached

    def _recompile(self, sites: Sequence[Site], replace: Callable[[ast.AST], ast.AST]) -> None:
        path = str(self._folder / sites[0].change.file)
        module = ast.fix_missing_locations(_Replacer(replace).visit(sites[0].module))
        codes = list(_codes(compile(module, path, "exec", dont_inherit=True)))
        for name in {site.change.function for site in sites}:
            pairs = [
                (function, code)
                for code in codes
                if code.co_qualname == name
                for function in self._functions
                if _place(function.__code__) == _place(code)
            ]
            if not pairs:
                raise LookupError(f"{name} of {path} is not imported")
            for function, code in pairs:
                function.__code__ = code


class _Replacer(ast.NodeTransformer):
    def __init__(self, replace: Callable[[ast.AST], ast.AST]) -> None:
        self._replace = replace

    def visit(self, node: ast.AST) -> ast.AST:
        return self._replace(self.generic_visit(node))


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes(constant)


def _place(code: CodeType) -> tuple[str, str, int]:
    return code.co_filename, code.co_qualname, code.co_firstlineno
