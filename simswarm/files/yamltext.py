"""YAML with positions: text to plain data, and from a path in the data back to its place.

YAML 1.2: `yes` and `no` are texts, `12` a number, `20.10` a number that remembers how it was
written. Anchors, aliases and `<<` work; tags of one's own don't. Keys are texts.

Invariants:
    I1. Any text gives a document or problems with places, never another exception.
    I2. What aliases and merged keys stand for is bounded (`MOST_VALUES`): no small file fills the
        memory.

Source: YAML 1.2.2, core schema (10.3.2). Not here: the syntax (`yamlsyntax.py`), and what the keys
mean (`scenario/model/`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, TypeAlias

from yaml import MappingNode, MarkedYAMLError, Node, ScalarNode, SequenceNode
from yaml.reader import ReaderError

from simswarm.files.problems import Place, Problem, ScenarioErrors
from simswarm.files.yamlsyntax import DEEPEST, TAG, TooDeep, only_document

Path: TypeAlias = tuple[str | int, ...]

MOST_CHARACTERS = 2_000_000
MOST_VALUES = 200_000
MOST_SIGNS = 120_000
"""Reading them takes about 12 s; a rich stack of 500 services has 35,000."""
_SIGNS = (":", ",", "- ")
_STRING_TAG = f"{TAG}str"
_MERGE = "<<"
_INTEGER = re.compile(r"[-+]?[0-9]{1,400}|0o[0-7]{1,60}|0x[0-9a-fA-F]{1,60}")
_HALVES = re.compile("[\ud800-\udfff]")
_REAL = re.compile(
    r"(?![-+]?[0-9]+$)"  # whole numbers beyond the longest are texts
    r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]{1,4})?"
)
_WORDS: dict[str, bool | None] = {
    "": None,
    "~": None,
    **dict.fromkeys(("null", "Null", "NULL")),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
}
_QUOTE_HINT = "a text that starts with >, *, &, !, %, @ or ` needs quotes"


class _Setting:
    """A setting from `--set`, treated as a file of one line."""

    def __init__(self, file: str, text: str, start: int) -> None:
        self.file, self.lines = file, [text]
        self.place = Place(file, 1, start + 1, max(1, len(text) - start))


class Real(float):
    """A number with a fraction that remembers how it was written."""

    def __init__(self, text: str) -> None:
        self.text = text


class Padded(int):
    """A whole number with leading zeros that remembers them: file modes are written so."""

    def __init__(self, text: str) -> None:
        self.text = text


class Document:
    """A YAML file: its data, and the place of everything in it."""

    def __init__(
        self, text: str, file: str, builder: Callable[[Document], Builder] | None = None
    ) -> None:
        """`builder`: how scalars and mappings are read, if not as in scenarios."""
        self.file = file
        self._settings: list[tuple[Path, _Setting]] = []
        self._lines = text.split("\n")
        _check_size(text, self)
        self._root = self._parse(text)
        reader = (builder or Builder)(self)
        self.data: Any = reader.value(self._root, 0) if self._root is not None else None
        if reader.problems:
            raise ScenarioErrors(reader.problems)

    def _parse(self, text: str) -> Node | None:
        return _compose(text, self)

    def problem(
        self,
        code: str,
        message: str,
        where: Place | Path,
        hint: str = "",
        *,
        key: bool = False,
    ) -> Problem:
        """Return a problem with its excerpt; `where` is a place, or the path of a value or key."""
        place = where if isinstance(where, Place) else self.place(where, key=key)
        # what is too large isn't explained by the line before, which may be as long
        first = place.line if code == "E005" else max(place.line - 1, 1)
        lines = next(
            (one.lines for _, one in self._settings if one.file == place.file), self._lines
        )
        excerpt = tuple(
            (number, _printable(lines[number - 1]))
            for number in range(first, min(place.line, len(lines)) + 1)
        )
        # the line before helps only where it says something
        if len(excerpt) > 1 and not excerpt[0][1].strip():
            excerpt = excerpt[1:]
        return Problem(code, message, *place[:3], hint, place.length, excerpt)

    def place(self, path: Path, *, key: bool = False) -> Place:
        """Return the place of the value at a path, or of its key. Parts that aren't there are
        skipped, so that the nearest value around is found."""
        if (setting := self._setting(path)) is not None:
            return setting.place
        node, key_node = self._walk(path)
        if key and key_node is not None:
            return self._of(key_node)
        return self._of(node, key_node)

    def within(self, path: Path, offset: int, length: int) -> Place:
        """Return the place of a part of the text at a path; of the whole text if it isn't known."""
        if (setting := self._setting(path)) is not None:
            return setting.place
        node, key_node = self._walk(path)
        whole = self._of(node, key_node)
        if not isinstance(node, ScalarNode):
            return whole
        quote = 1 if node.style in ("'", '"') else 0
        column = whole.column - 1 + quote
        line = self._lines[whole.line - 1] if whole.line <= len(self._lines) else ""
        if line[column : column + len(node.value)] != node.value:
            return whole
        return Place(self.file, whole.line, column + offset + 1, max(1, length))

    def override(self, path: Path, setting: str, start: int, flag: str = "--set") -> None:
        """Say that the value at a path comes from a flag, not from the file: from `setting`,
        where it begins at `start`."""
        name = f"{flag}#{len(self._settings) + 1}"
        self._settings.insert(0, (path, _Setting(name, setting, start)))

    def _setting(self, path: Path) -> _Setting | None:
        for start, setting in self._settings:
            if path[: len(start)] == start:
                return setting
        return None

    def is_flow(self, path: Path) -> bool:
        """Return True if the mapping at a path is written in braces."""
        node, _ = self._walk(path)
        return isinstance(node, MappingNode) and bool(node.flow_style)

    def _walk(self, path: Path) -> tuple[Node | None, Node | None]:
        node, key_node = self._root, None
        for part in path:
            if isinstance(node, MappingNode):
                found = next((pair for pair in _pairs(node) if pair[0].value == str(part)), None)
                if found is not None:
                    key_node, node = found
            elif (
                isinstance(node, SequenceNode) and isinstance(part, int) and part < len(node.value)
            ):
                key_node, node = None, node.value[part]
        return node, key_node

    def _of(self, node: Node | None, key_node: Node | None = None) -> Place:
        if isinstance(node, ScalarNode) and node.value == "" and key_node is not None:
            node = key_node  # nothing to point at: point at its key
        if node is None:
            return Place(self.file, 1, 1)
        start, end = node.start_mark, node.end_mark
        is_short = isinstance(node, ScalarNode) and start.line == end.line
        length = end.column - start.column if is_short else 1
        return Place(self.file, start.line + 1, start.column + 1, max(1, length))


def _printable(line: str) -> str:
    return "".join(char if char.isprintable() else " " for char in line[:4000])


def is_merge(key: Node) -> bool:
    """Return True for the key `<<`."""
    return isinstance(key, ScalarNode) and key.value == _MERGE and not key.style


def _pairs(node: MappingNode) -> Iterator[tuple[Node, Node]]:
    """Keys and values of a mapping, its own before those it merges."""
    return (pair for source in _sources(node, 0) for pair in _own(source))


def _own(node: MappingNode) -> Iterator[tuple[Node, Node]]:
    return (pair for pair in node.value if not is_merge(pair[0]))


def _sources(node: MappingNode, depth: int) -> Iterator[MappingNode]:
    """Yield a mapping, then those that it merges, one at a time: there may be very many."""
    yield node
    for key, value in node.value:
        if is_merge(key) and depth <= DEEPEST:
            for source in merged(value):
                if isinstance(source, MappingNode):
                    yield from _sources(source, depth + 1)


def merged(value: Node) -> list[Node]:
    """Return the mappings that a `<<` merges."""
    return value.value if isinstance(value, SequenceNode) else [value]


class Builder:
    """Makes plain data of nodes."""

    def __init__(self, document: Document) -> None:
        self._document = document
        self._open: list[Node] = []
        self._values = self._characters = 0
        self.problems: list[Problem] = []

    def value(self, node: Node, depth: int) -> Any:
        """Return the data of a node."""
        self.count(node, 1)
        if depth > DEEPEST or any(node is one for one in self._open):
            raise self._fatal(node, "nested too deeply, or an alias of itself")
        if isinstance(node, ScalarNode):
            return self.scalar(node)
        self._check_tag(node)
        self._open.append(node)
        if isinstance(node, MappingNode):
            result: Any = self.mapping(node, depth)
        else:
            result = [self.value(item, depth + 1) for item in node.value]
        self._open.pop()
        return result

    def mapping(self, node: MappingNode, depth: int) -> dict[Any, Any]:
        """Return the data of a mapping; its own keys come before merged ones."""
        self._refuse_doubles(node)
        result: dict[str, Any] = {}
        for source in _sources(node, 0):
            self.check_merges(source)
            if source is not node:
                self.count(node, 1 + len(source.value))
            for key, value in _own(source):
                if not isinstance(key, ScalarNode):
                    self._report(key, "E001", "a key must be a text", _QUOTE_HINT)
                    continue
                self._mend_text(key)
                if key.value not in result:
                    result[key.value] = self.value(value, depth + 1)
        return result

    def count(self, node: Node, values: int) -> None:
        """Count values against the limit."""
        self._values += values
        if self._values > MOST_VALUES:
            raise self._fatal(node, f"more than {MOST_VALUES:,} values, aliases and merges counted")

    def check_merges(self, node: MappingNode) -> None:
        """Refuse merges of anything but mappings."""
        for key, value in node.value:
            if is_merge(key) and not all(isinstance(one, MappingNode) for one in merged(value)):
                raise self._fatal(value, "'<<' merges a mapping, or a list of mappings", "E001")
            if is_merge(key) and any(one is node for one in merged(value)):
                raise self._fatal(value, "a mapping that merges itself")

    def _refuse_doubles(self, node: MappingNode) -> None:
        seen: dict[str, Node] = {}
        for key, _ in node.value:
            if not isinstance(key, ScalarNode) or is_merge(key):
                continue
            if key.value in seen:
                line = seen[key.value].start_mark.line + 1
                self._report(key, "E003", f"'{key.value}' is here twice", f"first in line {line}")
            seen[key.value] = key

    def scalar(self, node: ScalarNode) -> Any:
        """Return the data of a text, number or word."""
        self._mend_text(node)
        text: str = node.value
        self._characters += len(text)
        if self._characters > 2 * MOST_CHARACTERS:
            message = f"more than {2 * MOST_CHARACTERS:,} characters, aliases counted"
            raise self._fatal(node, message)
        self._check_tag(node)
        if node.style or node.tag == _STRING_TAG:
            return text
        return plain_scalar(text)

    def _mend_text(self, node: ScalarNode) -> None:
        """Two escapes that are halves of one character become it; a half alone is refused."""
        if _HALVES.search(node.value) is None:
            return
        try:
            node.value = node.value.encode("utf-16", "surrogatepass").decode("utf-16")
        except UnicodeDecodeError:
            self._report(node, "E001", "a surrogate alone is no character", "write the character")

    def _check_tag(self, node: Node) -> None:
        tag = str(node.tag or "")
        if tag and not tag.startswith(TAG):
            self._report(node, "E001", f"unknown tag '{tag}'", _QUOTE_HINT)

    def _report(self, node: Node, code: str, message: str, hint: str = "") -> None:
        place = self._document._of(node)
        self.problems.append(self._document.problem(code, message, place, hint))

    def _fatal(self, node: Node, message: str, code: str = "E005") -> ScenarioErrors:
        self._report(node, code, message)
        return ScenarioErrors(self.problems)


def plain_scalar(text: str) -> Any:
    """Return the value of a scalar without quotes."""
    if text in _WORDS:
        return _WORDS[text]
    if _INTEGER.fullmatch(text):
        if text[:2] in ("0o", "0x"):
            return int(text, 0)
        return Padded(text) if text[0] == "0" and len(text) > 1 else int(text)
    return Real(text) if _REAL.fullmatch(text) else text


def is_too_large(text: str) -> bool:
    """Return True if a text would be refused for its size."""
    return len(text) > MOST_CHARACTERS or sum(map(text.count, _SIGNS)) > MOST_SIGNS


def _check_size(text: str, document: Document) -> None:
    if len(text) > MOST_CHARACTERS:
        message, hint = f"more than {MOST_CHARACTERS:,} characters", ""
    elif sum(map(text.count, _SIGNS)) > MOST_SIGNS:
        message = "more keys and list items than any scenario has"
        hint = "'every:' repeats an event, 'replicas:' a task"
    else:
        return
    raise ScenarioErrors([document.problem("E005", message, Place(document.file, 1, 1), hint)])


def _compose(text: str, document: Document) -> Node | None:
    try:
        return only_document(text)
    except MarkedYAMLError as error:
        raise ScenarioErrors([_syntax_problem(error, document)]) from None
    except ReaderError as error:
        before = text[: error.position]
        place = Place(document.file, before.count("\n") + 1, len(before) - before.rfind("\n"))
        message = f"the character #x{error.character:04x} is not allowed in YAML"
        raise ScenarioErrors([document.problem("E001", message, place)]) from None


def _syntax_problem(error: MarkedYAMLError, document: Document) -> Problem:
    mark = error.problem_mark
    place = Place(document.file, mark.line + 1, mark.column + 1)
    message = " ".join(error.problem.split())
    message = message.replace("but found another document", "expected a single document")
    code = "E005" if isinstance(error, TooDeep) else "E001"
    return document.problem(code, message, place, syntax_hint(message))


def syntax_hint(message: str) -> str:
    """Return the usual remedy for an error of a YAML parser; empty if there is none."""
    if "\\t" in message or "tab character" in message:
        return "indent with spaces, not with tabs"
    if any(words in message for words in ("cannot start any token", "alias", "anchor", "tag")):
        return _QUOTE_HINT
    if "mapping values are not allowed" in message:
        return "look at the indentation; a text with ': ' in it needs quotes"
    if message.startswith(("expected <block end>", "did not find expected")):
        return "look at the indentation, and for a bracket or quote that isn't closed"
    return ""
