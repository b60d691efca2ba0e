"""Reads the YAML of stack files as docker's client does.

Clients before 28 follow YAML 1.1: `yes`, `off` and even `n` are booleans, a key given twice has its
last value, and merged mappings replace keys that stand before them. Newer ones keep `yes` as a text
and refuse repeated keys. Both read 0755 as octal, and 1.50 as the number 1.5.

The limits on what aliases stand for are those of scenarios (`yamltext.py`).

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
from simswarm.docker.compose.syntax import first_document
from simswarm.docker.flags import quoted
from simswarm.files.problems import InvalidYaml
from simswarm.files.yamlsyntax import TAG
from simswarm.files.yamltext import Builder, Document, is_merge, merged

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
    *("%Y-%m-%d", "%Y-%m-%dT%H:%M:%S%z", "%Y-%m-%dT%H:%M:%S.%f%z"),
    *("%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M:%S.%f"),
)
_MOST_DIGITS = 400
_TYPED = tuple(f"{TAG}{name}" for name in ("bool", "float", "int", "null"))
"""Tags that give a scalar its type even if it has quotes."""


class OddMapping(dict[Any, Any]):
    """A mapping with keys that are no texts: newer clients can't convert it to JSON."""


class Double(NamedTuple):
    """A key that is in a mapping twice."""

    words: str
    path: Path


class _Builder(Builder):
    """Makes data of nodes as go-yaml does."""

    def __init__(self, client: Client, doubles: list[Double], document: Document) -> None:
        """`doubles` receives repeated keys, if the client refuses them."""
        super().__init__(document)
        self._client, self._doubles = client, doubles
        self._path: Path = ()

    def scalar(self, node: ScalarNode) -> Any:
        value = super().scalar(node)
        if node.tag == f"{TAG}binary":
            with suppress(ValueError):
                return base64.b64decode(node.value).decode()
        if (node.style and node.tag not in _TYPED) or node.tag == f"{TAG}str":
            return value
        return _plain(node.value, self._client)

    def mapping(self, node: MappingNode, depth: int) -> dict[Any, Any]:
        if not self._client.before_28:
            self._collect_doubles(node)
        result: dict[Any, Any] = {}
        merges: list[dict[Any, Any]] = []
        for key, value in node.value:
            if is_merge(key):
                found = [self.value(one, depth + 1) for one in merged(value)]
                if not all(isinstance(one, dict) for one in found):
                    message = "map merge requires map or sequence of maps as the value"
                    raise self._invalid(value, message, "write <<: *anchor")
                self.count(node, sum(map(len, found)))
                merges += found
                if self._client.before_28:
                    for one in reversed(found):
                        result.update(one)
                continue
            name, around = self._key(key, depth), self._path
            self._path = (*around, str(name))
            result[name] = self.value(value, depth + 1)
            self._path = around
        for one in merges:
            result.update({name: found for name, found in one.items() if name not in result})
        return result if all(isinstance(key, str) for key in result) else OddMapping(result)

    def _key(self, node: Any, depth: int) -> Any:
        value = self.value(node, depth + 1)
        if isinstance(value, dict | list):
            message = f"invalid map key: {_go_literal(value, self._client)}"
            raise self._invalid(node, message, "a template such as {{.Node.ID}} needs quotes")
        return value

    def _invalid(self, node: Node, message: str, hint: str) -> InvalidYaml:
        self._report(node, "E001", message, hint)
        return InvalidYaml(self.problems[-1])

    def _collect_doubles(self, node: MappingNode) -> None:
        seen: dict[str, int] = {}
        for key, _ in node.value:
            line = key.start_mark.line + 1
            if isinstance(key, ScalarNode) and key.value in seen:
                first = seen[key.value]
                words = f"mapping key {quoted(key.value)} already defined at line {first}"
                double = Double(f"line {line}: {words}", (*self._path, key.value))
                self._doubles.append(double)
            elif isinstance(key, ScalarNode):
                seen[key.value] = line


def _plain(text: str, client: Client) -> Any:
    """Return the value of a scalar without quotes."""
    words = _OLD_WORDS if client.before_28 else _WORDS
    if text in words:
        return words[text]
    if not text[:1].isdigit() and text[:1] not in ("+", "-", "."):
        return text
    if re.match("[0-9]{4}-", text) and not client.before_28:
        return _time(text)
    return _number(text.replace("_", "") if text[0] != "." else text, text)


def _time(text: str) -> str:
    """Return a date or time as Go prints it; any other text as it is."""
    for form in _TIME_FORMATS:
        with suppress(ValueError):
            time = datetime.strptime(text, form)
            fraction = f"{time:.%f}".rstrip("0").rstrip(".")
            zone = f"{time:%z %z}" if time.utcoffset() else "+0000 UTC"
            return f"{time:%Y-%m-%d %H:%M:%S}{fraction} {zone}"
    return text


def _go_literal(value: Any, client: Client) -> str:
    """Return a value as Go prints it with `%#v`."""
    match value:
        case dict():
            pairs = (":".join(_go_literal(part, client) for part in pair) for pair in value.items())
            keys = "interface {}" if client.before_28 else "string"
            return f"map[{keys}]interface {{}}{{{', '.join(pairs)}}}"
        case list():
            return f"[]interface {{}}{{{', '.join(_go_literal(item, client) for item in value)}}}"
        case str():
            return quoted(value)
    return "interface {}(nil)" if value is None else text_of(value)


def _number(digits: str, text: str) -> Any:
    if len(digits) > _MOST_DIGITS:
        return text
    if (found := _INTEGER.fullmatch(digits)) is not None:
        sign, *parts = found.groups()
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
    """The text of a stack file, with the place of everything in it."""

    def __init__(self, text: str, file: str, client: Client) -> None:
        """Raises:
        ScenarioErrors: the text is not YAML, too large, or stands for too much.
        """
        self._client, self._text = client, text
        self._doubles: list[Double] = []
        super().__init__(text, file, partial(_Builder, client, self._doubles))

    def _parse(self, text: str) -> Node | None:
        return first_document(text, self, self._client)

    def read_by(self, client: Client) -> StackDocument:
        """Return the same file as another client reads it."""
        return self if client == self._client else StackDocument(self._text, self.file, client)

    def content(self) -> Mapping[str, Any]:
        """Return the content of the file.

        Raises:
            StackRefusal: docker can't use it.
        """
        if self._doubles:
            lines = "\n  ".join(one.words for one in self._doubles)
            raise StackRefusal(
                f"yaml: unmarshal errors:\n  {lines}", self._doubles[0].path, key=True
            )
        is_odd = isinstance(self.data, OddMapping) and not self._client.before_28
        if not isinstance(self.data, dict) or is_odd:
            word = "Top" if self._client.before_23 else "top"
            raise StackRefusal(
                f"{word}-level object must be a mapping", hint="begin with 'services:'"
            )
        if self._client.before_28:
            _refuse_odd_keys(self.data, ())
        return self.data


def _refuse_odd_keys(value: Any, path: Path) -> None:
    if isinstance(value, dict):
        for key, one in value.items():
            if not isinstance(key, str):
                place = f"in {'.'.join(map(str, path))}" if path else "at top level"
                raise StackRefusal(f"Non-string key {place}: {text_of(key)}", path)
            _refuse_odd_keys(one, (*path, key))
    elif isinstance(value, list):
        for index, one in enumerate(value):
            _refuse_odd_keys(one, (*path, index))


def go_type(value: Any) -> str:
    """Return the name of a value's type in Go."""
    names = {bool: "bool", int: "int", float: "float64", str: "string", list: "[]interface {}"}
    return names.get(type(value), "map[string]interface {}")


def text_of(value: Any) -> str:
    """Return a value as Go prints it: `1.5`, `true`, `1e+06`."""
    if value is None:
        return "<nil>"
    if isinstance(value, bool):
        return "true" if value else "false"
    if not isinstance(value, float):
        return str(value)
    if not math.isfinite(value):
        return "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"
    number = Decimal(repr(float(value))).normalize()
    _, digits, exponent = number.as_tuple()
    power = len(digits) - 1 + int(exponent)
    if -4 <= power < 6:
        return f"{number:f}"
    rest = "".join(map(str, digits[1:]))
    sign = "-" if value < 0 else ""
    return f"{sign}{digits[0]}{'.' if rest else ''}{rest}e{power:+03}"
