"""Generate the tables of `docs/reference/results.md` from the types of a result."""

from __future__ import annotations

import argparse
import ast
import inspect
import re
from collections.abc import Iterator
from itertools import chain, pairwise
from pathlib import Path
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NotRequired, Union, get_args, get_origin, is_typeddict

from simswarm.runner.results import schema

PAGE = Path(__file__).resolve().parents[1] / "docs" / "reference" / "results.md"
JSON_TYPES = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    NoneType: "null",
    dict[str, Any]: "object",
}

Meanings = dict[str, dict[str, str]]
"""The name of a type → each of its keys → the key's docstring."""


def update_tables(page: str) -> str:
    """Return the page with a current table below each marker, for the keys that the marker lists.

    Raises:
        ValueError: the markers don't list each key of a result once, or a key has no docstring.
    """
    marked_table = re.compile(r"<!-- generated: ([\w ]+) -->\n\n(?:\|.*\n)*")
    listed = sorted(" ".join(marked_table.findall(page)).split())
    if listed != (keys := sorted(schema.Result.__annotations__)):
        raise ValueError(f"{PAGE}: expected markers that list {keys}, found {listed}")
    meanings = read_meanings()
    return marked_table.sub(lambda match: _format_table(match[1], meanings), page)


def read_meanings() -> Meanings:
    """Read the docstrings of all keys from the source, since Python discards them."""
    module = ast.parse(inspect.getsource(schema))
    meanings: Meanings = {}
    for statement, following in pairwise([*module.body, None]):
        match statement:
            case ast.Assign([ast.Name(name)], ast.Call(args=[_, ast.Dict([ast.Constant(key)])])):
                meanings[name] = {key: _read_docstring(following, f"{name}.{key}")}
            case ast.ClassDef(name, bases, body=body):
                own = meanings[name] = {}
                for base in bases:
                    own |= meanings.get(ast.unparse(base), {})
                for field, docstring in pairwise([*body, None]):
                    if isinstance(field, ast.AnnAssign):
                        key = ast.unparse(field.target)
                        own[key] = _read_docstring(docstring, f"{name}.{key}")
    return meanings


def _read_docstring(statement: ast.stmt | None, key: str) -> str:
    match statement:
        case ast.Expr(ast.Constant(str(text))):
            return " ".join(text.split())
    raise ValueError(f"{schema.__file__}: {key} needs a docstring")


def _format_table(keys: str, meanings: Meanings) -> str:
    head = f"<!-- generated: {keys} -->\n\n| key | type | meaning |\n| --- | --- | --- |\n"
    described: dict[type, str] = {}
    rows = (_format_rows(schema.Result, key, key, meanings, described) for key in keys.split())
    return head + "".join(chain.from_iterable(rows))


def _format_rows(
    owner: type, key: str, path: str, meanings: Meanings, described: dict[type, str]
) -> Iterator[str]:
    """Yield the row of a key, and then the rows of the keys that its value contains.

    `described` collects the path at which the table lists the keys of each type.
    """
    hint = owner.__annotations__[key]
    words = [_describe_type(hint), *_find_units(hint)]
    if get_origin(hint) is NotRequired:
        words.append("optional")
    row = f"| `{path}` | {', '.join(words)} | {meanings[owner.__name__][key]}"
    while (origin := get_origin(hint)) in (NotRequired, list, dict):
        path += {list: "[]", dict: ".NAME"}.get(origin, "")
        hint = get_args(hint)[-1]
    if hint in described:
        yield f"{row} Its keys are those of `{described[hint]}`. |\n"
        return
    yield f"{row} |\n"
    if is_typeddict(hint):
        described[hint] = path
        for child in hint.__annotations__:
            yield from _format_rows(hint, child, f"{path}.{child}", meanings, described)


def _describe_type(hint: Any) -> str:
    origin, arguments = get_origin(hint), get_args(hint)
    if is_typeddict(hint):
        return "object"
    if origin in (NotRequired, Annotated):
        return _describe_type(arguments[0])
    if origin is Literal:
        return JSON_TYPES[type(arguments[0])]
    if origin in (Union, UnionType):
        return " or ".join(map(_describe_type, arguments))
    if origin in (list, dict) and hint not in JSON_TYPES:
        noun, separator, rest = _describe_type(arguments[-1]).partition(" ")
        return f"{'list' if origin is list else 'object'} of {noun}s{separator}{rest}"
    return JSON_TYPES[hint]


def _find_units(hint: Any) -> list[str]:
    if get_origin(hint) is Annotated:
        return list(hint.__metadata__)
    return [unit for argument in get_args(hint) for unit in _find_units(argument)]


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    PAGE.write_text(update_tables(PAGE.read_text()))
