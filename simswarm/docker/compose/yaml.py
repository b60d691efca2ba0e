"""Parses the YAML of stack files as the Docker CLI does.

Clients before 28 follow YAML 1.1: `yes`, `off` and even `n` are booleans, the last of two duplicate
keys wins, and merged mappings (`<<`) override the keys before them. Newer clients keep `yes` as a
string and refuse duplicate keys. Both read 0755 as octal, and 1.50 as the number 1.5.

Alias expansion has the same limits as in scenarios (`yamltext.py`).

Source: yaml.v2 and yaml.v3 of go-yaml (resolve.go, decode.go); docker/cli cli/compose/loader
(ParseYAML).
"""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple

from yaml import MappingNode, Node, ScalarNode

from simswarm.docker.compose.client import Client
from simswarm.docker.compose.model import Path, StackRefusal
from simswarm.docker.compose.syntax import parse_first_document
from simswarm.docker.flags import go_quote
from simswarm.files.problems import InvalidYaml
from simswarm.files.yamlsyntax import TAG
from simswarm.files.yamltext import Builder, Document, get_merged_mappings, is_merge_key

_WORDS: dict[str, Any] = {
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), math.inf),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), -math.inf),
}
_OLD_WORDS: dict[str, Any] = {
    **_WORDS,
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "off", "Off", "OFF"), False),
}
_INTEGER = re.compile(r"([-+]?)(?:0x([0-9a-fA-F]+)|0b([01]+)|0o?([0-7]+)|(0|[1-9][0-9]*))")
_REAL = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_TIME_FORMATS = (
    "%Y-%m-%d", "%Y-%m-%dT%H:%M:%S%z", "%Y-%m-%dT%H:%M:%S.%f%z",
    "%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M:%S.%f",
)  # fmt: skip
_MAX_DIGITS = 400
_TYPED = tuple(f"{TAG}{name}" for name in ("bool", "float", "int", "null"))
"""Tags that give a scalar its type even if it has quotes."""


class NonStringKeyMapping(dict[Any, Any]):
    """A mapping with non-string keys, which newer clients cannot convert to JSON."""


class DuplicateKey(NamedTuple):
    """A duplicate key in a YAML mapping, with Docker's error message for it."""

    message: str
    path: Path


class _YamlValueBuilder(Builder):
    """Converts YAML nodes to Python values by the rules of go-yaml."""

    def __init__(self, client: Client, duplicates: list[DuplicateKey], document: Document) -> None:
        """Create a builder.

        Duplicate mapping keys are recorded in `duplicates` if this Docker CLI version refuses them.
        """
        super().__init__(document)
        self._client = client
        self._duplicates = duplicates
        self._path: Path = ()

    def scalar(self, node: ScalarNode) -> Any:
        value = super().scalar(node)
        if node.tag == f"{TAG}binary":
            with suppress(ValueError):
                return base64.b64decode(node.value).decode()
        if (node.style and node.tag not in _TYPED) or node.tag == f"{TAG}str":
            return value
        return _parse_plain_scalar(node.value, self._client)

    def mapping(self, node: MappingNode, depth: int) -> dict[Any, Any]:
        if not self._client.before_28:
            self._collect_duplicate_keys(node)
        result: dict[Any, Any] = {}
        merges: list[dict[Any, Any]] = []
        for key, value in node.value:
            if is_merge_key(key):
                sources = [
                    self.value(source_node, depth + 1) for source_node in get_merged_mappings(value)
                ]
                if not all(isinstance(source, dict) for source in sources):
                    message = "map merge requires map or sequence of maps as the value"
                    raise self._build_yaml_error(value, message, "write <<: *anchor")
                self.count(node, sum(map(len, sources)))
                merges += sources
                if self._client.before_28:
                    for source in reversed(sources):
                        result.update(source)
                continue
            name = self._convert_key(key, depth)
            parent_path = self._path
            self._path = (*parent_path, str(name))
            result[name] = self.value(value, depth + 1)
            self._path = parent_path
        for source in merges:
            result.update({name: item for name, item in source.items() if name not in result})
        return (
            result if all(isinstance(key, str) for key in result) else NonStringKeyMapping(result)
        )

    def _convert_key(self, node: Any, depth: int) -> Any:
        value = self.value(node, depth + 1)
        if isinstance(value, dict | list):
            message = f"invalid map key: {_format_go_literal(value, self._client)}"
            raise self._build_yaml_error(
                node, message, "a template such as {{.Node.ID}} needs quotes"
            )
        return value

    def _build_yaml_error(self, node: Node, message: str, hint: str) -> InvalidYaml:
        self._report(node, "E001", message, hint)
        return InvalidYaml(self.problems[-1])

    def _collect_duplicate_keys(self, node: MappingNode) -> None:
        first_lines: dict[str, int] = {}
        for key, _ in node.value:
            line = key.start_mark.line + 1
            if isinstance(key, ScalarNode) and key.value in first_lines:
                first = first_lines[key.value]
                message = f"mapping key {go_quote(key.value)} already defined at line {first}"
                duplicate = DuplicateKey(f"line {line}: {message}", (*self._path, key.value))
                self._duplicates.append(duplicate)
            elif isinstance(key, ScalarNode):
                first_lines[key.value] = line


def _parse_plain_scalar(text: str, client: Client) -> Any:
    """Return the value of a scalar without quotes."""
    words = _OLD_WORDS if client.before_28 else _WORDS
    if text in words:
        return words[text]
    if not text[:1].isdigit() and text[:1] not in ("+", "-", "."):
        return text
    if re.match("[0-9]{4}-", text) and not client.before_28:
        return _reformat_timestamp(text)
    return _parse_number(text.replace("_", "") if text[0] != "." else text, text)


def _reformat_timestamp(text: str) -> str:
    """Reformat a date or time as Go prints it. Return any other string unchanged."""
    for form in _TIME_FORMATS:
        with suppress(ValueError):
            time = datetime.strptime(text, form)
            fraction = f"{time:.%f}".rstrip("0").rstrip(".")
            zone = f"{time:%z %z}" if time.utcoffset() else "+0000 UTC"
            return f"{time:%Y-%m-%d %H:%M:%S}{fraction} {zone}"
    return text


def _format_go_literal(value: Any, client: Client) -> str:
    """Return a value as Go prints it with `%#v`."""
    match value:
        case dict():
            pairs = (
                ":".join(_format_go_literal(part, client) for part in pair)
                for pair in value.items()
            )
            keys = "interface {}" if client.before_28 else "string"
            return f"map[{keys}]interface {{}}{{{', '.join(pairs)}}}"
        case list():
            literals = ", ".join(_format_go_literal(item, client) for item in value)
            return f"[]interface {{}}{{{literals}}}"
        case str():
            return go_quote(value)
    return "interface {}(nil)" if value is None else format_go_value(value)


def _parse_number(digits: str, text: str) -> Any:
    if len(digits) > _MAX_DIGITS:
        return text
    if (match := _INTEGER.fullmatch(digits)) is not None:
        sign, *parts = match.groups()
        value = next(
            int(part, base) for part, base in zip(parts, (16, 2, 8, 10), strict=True) if part
        )
        value = -value if sign == "-" else value
        if -(2**63) <= value < 2**64:
            return value
    if _REAL.fullmatch(digits) and math.isfinite(number := float(digits)):
        return number
    return text


class StackDocument(Document):
    """A parsed stack file, with the source location of every value."""

    def __init__(self, text: str, file: str, client: Client) -> None:
        """Parse a stack file as the given client does.

        Raises:
            ScenarioErrors: The text is invalid YAML, is too large, or its aliases expand too far.
        """
        self._client = client
        self._text = text
        self._duplicates: list[DuplicateKey] = []
        super().__init__(text, file, partial(_YamlValueBuilder, client, self._duplicates))

    def _parse(self, text: str) -> Node | None:
        return parse_first_document(text, self, self._client)

    def reparse_for_client(self, client: Client) -> StackDocument:
        """Return this file as parsed by another client version."""
        return self if client == self._client else StackDocument(self._text, self.file, client)

    def content(self) -> Mapping[str, Any]:
        """Return the content of the file.

        Raises:
            StackRefusal: It has duplicate or non-string keys, or is not a mapping.
        """
        if self._duplicates:
            lines = "\n  ".join(duplicate.message for duplicate in self._duplicates)
            raise StackRefusal(
                f"yaml: unmarshal errors:\n  {lines}", self._duplicates[0].path, key=True
            )
        has_bad_keys = isinstance(self.data, NonStringKeyMapping) and not self._client.before_28
        if not isinstance(self.data, dict) or has_bad_keys:
            word = "Top" if self._client.before_23 else "top"
            raise StackRefusal(
                f"{word}-level object must be a mapping", hint="begin with 'services:'"
            )
        if self._client.before_28:
            _refuse_non_string_keys(self.data, ())
        return self.data


def _refuse_non_string_keys(value: Any, path: Path) -> None:
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                place = f"in {'.'.join(map(str, path))}" if path else "at top level"
                raise StackRefusal(f"Non-string key {place}: {format_go_value(key)}", path)
            _refuse_non_string_keys(item, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            _refuse_non_string_keys(item, (*path, index))


def get_go_type_name(value: Any) -> str:
    """Return the name of a value's type in Go."""
    names = {bool: "bool", int: "int", float: "float64", str: "string", list: "[]interface {}"}
    return names.get(type(value), "map[string]interface {}")


def format_go_value(value: Any) -> str:
    """Return a value as Go prints it: `1.5`, `true`, `1e+06`."""
    if value is None:
        return "<nil>"
    if isinstance(value, bool):
        return "true" if value else "false"
    if not isinstance(value, float):
        return str(value)
    if not math.isfinite(value):
        if math.isnan(value):
            return "NaN"
        return "+Inf" if value > 0 else "-Inf"
    number = Decimal(repr(float(value))).normalize()
    _, digits, exponent = number.as_tuple()
    power = len(digits) - 1 + int(exponent)
    if -4 <= power < 6:
        return f"{number:f}"
    rest = "".join(map(str, digits[1:]))
    sign = "-" if value < 0 else ""
    return f"{sign}{digits[0]}{'.' if rest else ''}{rest}e{power:+03}"
