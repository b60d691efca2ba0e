"""Literal trace kinds and fields in the source are declared.

The checks at run time miss code that no test executes, comparisons with a misspelt kind, and
records in the form of JSON objects. This test recognizes those by the project's naming conventions.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from difflib import get_close_matches

import pytest

from simswarm.swarm.base.trace_schema import ALL_FIELDS, FIELDS
from tests.paths import ROOT

USES_TRACE = re.compile(
    r'TraceRecord|observe\(\s*(\S+,\s*)?f?"|Observed\(|recorder\.record\(|_record\("'
    r'|record_kinds|trace\.records|world\.trace|(record|one)\["kind"\]'
)
DOTTED = re.compile(r"[a-z]+\.[a-z_]*")
KINDS_AND_PREFIXES = {*FIELDS, *(kind.split(".")[0] + "." for kind in FIELDS)}
NOT_KINDS = {"tasks.", "applications.", "spec.availability", "docker"}
"""A DNS prefix, a scenario key, an attribute path, and the kind in a live swarm's state file."""
WRITERS = {
    "observe",
    "record",
    "create_trace_record",
    "Observed",
    "RecordPattern",
    "_fault",
    "_record",
    "_record_step",
    "_send_trace_record",
}


def find_problems(node: ast.AST, kinds: Sequence[str] = ()) -> Iterator[str]:
    """Yield undeclared names; `kinds` are those that enclosing conditions allow for `record`."""
    match node:
        case ast.Constant(str(text)):
            if DOTTED.fullmatch(text) and _is_misspelt(text, KINDS_AND_PREFIXES | NOT_KINDS):
                yield f"{node.lineno}: kind {text}"
            return
        case ast.Name():
            return
        case ast.FunctionDef(name) if "recorded_" in name:
            return  # Recordings of real swarms have their own format.
        case ast.If(test, body, orelse):
            yield from find_problems(test, kinds)
            yield from _search(body, _narrow(test) or kinds)
            yield from _search(orelse, kinds)
            return
        case ast.BoolOp(ast.And(), [first, *rest]):
            yield from find_problems(first, kinds)
            yield from _search(rest, _narrow(first) or kinds)
            return
        case ast.Match(subject, cases) if _is_kind(subject):
            for case in cases:
                yield from _check_kinds(case.pattern)
                yield from find_problems(case, _list_strings(case.pattern))
            return
        case ast.Compare(left, _, [right]) if _is_kind(left):
            yield from _check_kinds(right)
        case ast.Call(ast.Attribute(ast.Name("record"), "get"), [ast.Constant(str(name)), *rest]):
            yield from _check_field(node, name, () if rest else kinds)
        case ast.Subscript(ast.Name("record"), ast.Constant(str(name))):
            yield from _check_field(node, name, ())
        case ast.Assign([ast.Name("fields")], value) | ast.AnnAssign(ast.Name("fields"), _, value):
            for name in _list_keys(value):
                if _is_misspelt(name, ALL_FIELDS):
                    yield f"{node.lineno}: field {name}"
        case ast.Call(ast.Attribute(attr=name) | ast.Name(name)) if name in WRITERS:
            yield from _check_writer(node)
    for child in ast.iter_child_nodes(node):
        yield from find_problems(child, kinds)


def _is_misspelt(text, known) -> bool:
    """Report only near misses, for places where a string may have nothing to do with the trace."""
    return text not in known and bool(get_close_matches(text, known, cutoff=0.82))


def _search(nodes, kinds) -> Iterator[str]:
    for node in nodes:
        yield from find_problems(node, kinds)


def _is_kind(node) -> bool:
    match node:
        case ast.Attribute(ast.Name("record"), "kind"):
            return True
        case ast.Subscript(ast.Name("record"), ast.Constant("kind")):
            return True
    return False


def _narrow(test) -> list[str]:
    match test:
        case ast.Compare(left, [ast.Eq() | ast.In()], [right]) if _is_kind(left):
            return _list_strings(right)
        case ast.BoolOp(ast.And(), [first, *_]):
            return _narrow(first)
    return []


def _list_strings(node) -> list[str]:
    values = [part.value for part in ast.walk(node) if isinstance(part, ast.Constant)]
    return [value for value in values if isinstance(value, str)]


def _list_keys(node) -> list[str]:
    """Return the literal keys of a dict or of a tuple of pairs."""
    match node:
        case ast.Dict(keys):
            return [key.value for key in keys if isinstance(key, ast.Constant)]
        case ast.Tuple(items):
            firsts = [item.elts[0] for item in items if isinstance(item, ast.Tuple) and item.elts]
            return [first.value for first in firsts if isinstance(first, ast.Constant)]
    return []


def _check_kinds(node) -> Iterator[str]:
    for kind in _list_strings(node):
        if kind not in FIELDS and kind not in NOT_KINDS:
            yield f"{node.lineno}: kind {kind}"


def _check_field(node, name, kinds) -> Iterator[str]:
    allowed = [ALL_FIELDS, *(FIELDS[kind] for kind in kinds if kind in FIELDS)]
    if name not in ("t", "node", "kind") and any(name not in fields for fields in allowed):
        yield f"{node.lineno}: field {name}"


def _check_writer(call: ast.Call) -> Iterator[str]:
    literals = [value for value in call.args if isinstance(value, ast.Constant | ast.IfExp)]
    kinds = [text for literal in literals for text in _list_strings(literal) if text in FIELDS]
    if kinds:
        names = [keyword.arg for keyword in call.keywords if keyword.arg]
        for name in [*names, *_list_keys(call.args[-1])]:
            yield from _check_field(call, name, kinds)
    elif literals and ast.unparse(call.func).endswith(".observe"):
        yield from _check_kinds(literals[-1])


def test_all_literal_kinds_and_fields_are_declared():
    sources = {
        path.relative_to(ROOT): source
        for directory in ("simswarm", "tools", "notebooks")
        for path in (ROOT / directory).rglob("*.py")
        if path.stem not in ("recorded", "recordings")
        and USES_TRACE.search(source := path.read_text())
    }
    assert len(sources) > 80
    problems = [
        f"{path}:{problem}"
        for path, source in sources.items()
        for problem in find_problems(ast.parse(source))
    ]
    assert not problems, "not declared in trace_schema.py:\n" + "\n".join(problems)


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ('out.observe("raft.role", terms=1)', "field terms"),
        ('world.observe("", "cal")', "kind cal"),
        ('Observed(at, "raft.role", (("rol", 1),))', "field rol"),
        ('fields = (("sourc", 1),)', "field sourc"),
        ('record_kinds = ("proces.",)', "kind proces."),
        ('record.kind == "evnt"', "kind evnt"),
        ('record.get("rol", None)', "field rol"),
        ('record["rol"]', "field rol"),
        ('record.kind == "call" and record.get("role")', "field role"),
        ('if record.kind in ("call", "raft.role"): record.get("role")', "field role"),
        ('match record.kind:\n case "call": record.get("role")', "field role"),
    ],
)
def test_a_planted_mistake_is_found(source, problem):
    assert [found.split(": ")[1] for found in find_problems(ast.parse(source))] == [problem]
