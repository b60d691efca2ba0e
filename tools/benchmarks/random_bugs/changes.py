"""Lists the small changes that can be made to the swarm's functions, and draws samples of them.

Invariant: a change's key, its sample and its rank there don't depend on any other function.
"""

from __future__ import annotations

import ast
import copy
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path

PACKAGES = ("manager", "agent", "node", "gossip")
OBSERVERS = ("manager/trace_events.py",)
"""Files that only write the trace."""
SAMPLES = ("published", "training")

_COMPARISONS: tuple[tuple[type[ast.cmpop], type[ast.cmpop]], ...] = (
    (ast.Eq, ast.NotEq),
    (ast.Is, ast.IsNot),
    (ast.In, ast.NotIn),
    (ast.Lt, ast.LtE),
    (ast.Gt, ast.GtE),
)
_Edit = tuple[str, ast.AST, ast.AST]
"""An operator, the node that it changes, and the replacement."""


@dataclass(frozen=True)
class Change:
    """One change to one function."""

    file: str
    """Relative to `simswarm/swarm/`."""
    function: str
    statement: str
    """The first line of the statement that is changed or contains the change."""
    operator: str
    before: str
    after: str
    ordinal: int = 0
    """A number that distinguishes changes whose other fields are equal."""

    @property
    def key(self) -> str:
        """Ten hex digits that identify the change."""
        texts = self.file, self.function, self.statement, self.operator, self.before, self.after
        return _hash(*texts, str(self.ordinal))[:10]

    @property
    def package(self) -> str:
        """One of `PACKAGES`."""
        return self.file.partition("/")[0]


@dataclass(frozen=True)
class Site:
    """A change, and its place in the syntax tree of a file."""

    change: Change
    module: ast.Module = field(repr=False)
    node: ast.AST = field(repr=False)
    replacement: ast.AST = field(repr=False)


def sites_under(root: Path, packages: Sequence[str] = PACKAGES) -> list[Site]:
    """Return all changes to these packages of the swarm, in a copy of the repository."""
    swarm = root / "simswarm" / "swarm"
    paths = [path for package in packages for path in sorted((swarm / package).rglob("*.py"))]
    files = [path.relative_to(swarm).as_posix() for path in paths]
    return [
        site
        for file in files
        if file not in OBSERVERS
        for site in sites_in(file, (swarm / file).read_text(encoding="utf-8"))
    ]


def sites_in(file: str, source: str) -> Iterator[Site]:
    """Return all changes to the functions and methods of a file."""
    module = ast.parse(source)
    seen: Counter[tuple[str, ...]] = Counter()
    for name, function in _functions(module.body):
        for statement, (operator, node, replacement) in _edits(function):
            after = _AFTER.get(operator) or _text(replacement)
            texts = name, _text(statement), operator, _text(node), after
            yield Site(Change(file, *texts, seen[texts]), module, node, replacement)
            seen[texts] += 1


def draw(changes: Iterable[Change], sample: str, size: int) -> list[Change]:
    """Draw a sample. Each statement belongs to one of `SAMPLES`, so they share no change."""
    own = [
        change
        for change in changes
        if SAMPLES[int(_hash(change.file, change.function, change.statement), 16) % 2] == sample
    ]
    return sorted(own, key=lambda change: _hash(sample, change.key))[:size]


def locate(change: Change, sites: Sequence[Site]) -> Site | None:
    """Find a change in another commit; None if it is gone.

    If its function has changed, the same edit there stands for it. If its statement has moved, the
    same edit of that statement does. In both cases there must be only one.
    """
    edit = change.operator, change.before, change.after
    alike = [s for s in sites if (s.change.operator, s.change.before, s.change.after) == edit]
    here = [
        s for s in alike if (s.change.file, s.change.function) == (change.file, change.function)
    ]
    moved = [site for site in alike if site.change.statement == change.statement]
    for candidates in ([site for site in here if site.change == change], here, moved):
        if len(candidates) == 1:
            return candidates[0]
    return None


def _hash(*texts: str) -> str:
    return sha256("\0".join(texts).encode()).hexdigest()


def _text(node: ast.AST) -> str:
    return ast.unparse(node).partition("\n")[0]


def _functions(body: Sequence[ast.stmt], prefix: str = "") -> Iterator[tuple[str, ast.FunctionDef]]:
    for node in body:
        if isinstance(node, ast.ClassDef):
            yield from _functions(node.body, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef) and node.name != "__repr__":
            yield prefix + node.name, node


_AFTER = {"drop statement": "pass", "return early": "return"}
"""The text after a change, where the replacement keeps the old statement as dead code."""


def _edits(function: ast.FunctionDef) -> Iterator[tuple[ast.stmt, _Edit]]:
    body = function.body[1:] if ast.get_docstring(function) else function.body
    constructor = function.name == "__init__"
    returns_nothing = function.returns is not None and _text(function.returns) == "None"
    if len(body) > 1 and returns_nothing and not constructor:
        early = ast.If(ast.Constant(True), [ast.Return(None)], [body[0]])
        yield body[0], ("return early", body[0], early)
    for first in body:
        for statement, node in _nodes(first, first):
            # a missing attribute would only raise an exception at once
            if not (constructor and isinstance(node, ast.Assign)):
                for edit in (*_statement_edits(node), *_condition_edits(node), *_value_edits(node)):
                    yield statement, edit


def _nodes(node: ast.AST, statement: ast.stmt) -> Iterator[tuple[ast.stmt, ast.AST]]:
    """Return the nodes that may be changed, each with the innermost statement around it."""
    if isinstance(node, ast.Assert | ast.JoinedStr | ast.pattern | ast.arguments):
        return
    if _only_observes(node):
        return
    statement = node if isinstance(node, ast.stmt) else statement
    yield statement, node
    if not isinstance(node, ast.Raise):
        annotations = getattr(node, "annotation", None), getattr(node, "returns", None)
        for child in ast.iter_child_nodes(node):
            if child not in annotations:
                yield from _nodes(child, statement)


def _only_observes(node: ast.AST) -> bool:
    match node:
        case ast.Expr(ast.Call(ast.Attribute(attr="observe"))):
            return True
        case ast.If(body=body, orelse=orelse):
            return all(_only_observes(statement) for statement in body + orelse)
    return False


def _statement_edits(node: ast.AST) -> Iterator[_Edit]:
    match node:
        case (
            ast.Expr(ast.Call() | ast.Yield() | ast.YieldFrom())
            | ast.Assign([ast.Attribute() | ast.Subscript()])
            | ast.AugAssign()
            | ast.Delete()
            | ast.Raise()
            | ast.Return(None)
            | ast.Break()
            | ast.Continue()
        ):
            # as dead code it keeps the function a generator, and keeps the cell of `super()`
            yield "drop statement", node, ast.If(ast.Constant(False), [node], [])
    match node:
        case ast.Break():
            yield "break/continue", node, ast.Continue()
        case ast.Continue():
            yield "break/continue", node, ast.Break()
        case ast.AugAssign(target, ast.Add() | ast.Sub() as sign, value):
            yield "+/-", node, ast.AugAssign(target, _other_sign(sign), value)


def _condition_edits(node: ast.AST) -> Iterator[_Edit]:
    match node:
        case ast.If(test) | ast.While(test) | ast.IfExp(test):
            yield from _negated(test)
        case ast.comprehension(ifs=tests):
            for test in tests:
                yield from _negated(test)
        case ast.BoolOp(junction, values):
            other = ast.Or() if isinstance(junction, ast.And) else ast.And()
            yield "and/or", node, ast.BoolOp(other, values)
            for dropped in values:
                rest = [value for value in values if value is not dropped]
                yield "drop operand", node, ast.BoolOp(junction, rest) if rest[1:] else rest[0]
        case ast.Compare(left, [relation], right):
            for pair in _COMPARISONS:
                if type(relation) in pair:
                    swapped = pair[1 - pair.index(type(relation))]
                    yield "comparison", node, ast.Compare(left, [swapped()], right)


def _negated(test: ast.expr) -> Iterator[_Edit]:
    match test:
        case ast.Constant():
            return
        case ast.Compare(ops=[ast.Eq() | ast.NotEq() | ast.Is() | ast.IsNot()]):
            return  # the operator "comparison" makes the same change
        case ast.Compare(ops=[ast.In() | ast.NotIn()]):
            return
        case ast.UnaryOp(ast.Not(), operand):
            yield "negate condition", test, operand
        case _:
            yield "negate condition", test, ast.UnaryOp(ast.Not(), test)


def _value_edits(node: ast.AST) -> Iterator[_Edit]:
    match node:
        case ast.Constant(bool(truth)):
            yield "constant", node, ast.Constant(not truth)
        case ast.Constant(int(number)):
            yield "constant", node, ast.Constant(number + 1)
        case ast.BinOp(left, ast.Add() | ast.Sub() as sign, right):
            yield "+/-", node, ast.BinOp(left, _other_sign(sign), right)
        case ast.Call(ast.Name("min" | "max" | "any" | "all" as name)):
            opposite = {"min": "max", "max": "min", "any": "all", "all": "any"}[name]
            call = copy.copy(node)
            call.func = ast.Name(opposite, ast.Load())
            yield "min/max, any/all", node, call


def _other_sign(sign: ast.operator) -> ast.operator:
    return ast.Sub() if isinstance(sign, ast.Add) else ast.Add()
