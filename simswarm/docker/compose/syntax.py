"""Parse the YAML syntax of a stack file with libyaml.

Docker's parser, go-yaml, is a port of libyaml. Both have the same messages, and differ only in two
rules, for `?` and for tabs before comments. Like Docker, read only the first document, allow an
anchor to be defined again, and ignore unknown tags.

Scalars and mappings are interpreted in `yaml.py`.

Source: go-yaml decode.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import yaml
from yaml import MappingNode, Node, ScalarNode, SequenceNode
from yaml.parser import ParserError
from yaml.scanner import ScannerError

from simswarm.docker.compose.client import Client
from simswarm.files.problems import InvalidYaml, Place, Problem
from simswarm.files.yamlsyntax import MAX_DEPTH, TAG, UNTAGGED
from simswarm.files.yamltext import Document, suggest_syntax_fix

_COMMENT_BLOCK = re.compile(r"^( *#.*)((?:\n\s*#.*)+)", re.MULTILINE)


def parse_first_document(text: str, document: Document, client: Client) -> Node | None:
    """Return the root node of the first YAML document, or None if there is no document.

    `client` is the docker CLI version whose error messages are reproduced.

    Raises:
        InvalidYaml: docker can't parse the text, or it is nested too deeply.
    """
    events = _refuse_question_marks(
        yaml.parse(text.encode(errors="surrogatepass"), yaml.CBaseLoader)
    )
    try:
        root = next((event for event in events if isinstance(event, yaml.NodeEvent)), None)
        return None if root is None else _YamlNodeTreeBuilder(events, document).node(root, 0)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        found = _get_character(text, mark)  # LibYAML's messages don't name it.
        if found == "\t" and not client.before_28 and (spaced := _indent_comments(text)) != text:
            return parse_first_document(spaced, document, client)
        problem = _build_syntax_problem(document, error.problem, mark, found=found)
        raise InvalidYaml(problem, _get_reported_line_number(error, client)) from None
    except yaml.reader.ReaderError as error:
        line = text.encode(errors="replace")[: error.position].count(b"\n") + 1
        place = Place(document.file, line, 1)
        raise InvalidYaml(document.problem("E001", error.reason, place)) from None


def _indent_comments(text: str) -> str:
    """Replace the tabs that go-yaml 3 skips: those between two lines of comments."""
    return _COMMENT_BLOCK.sub(lambda block: block[1] + block[2].replace("\t", " "), text)


def _refuse_question_marks(events: Iterator[Any]) -> Iterator[Any]:
    """Pass the events on. In go-yaml, a `?` inside brackets ends an unquoted value."""
    parents = []
    for event in events:
        if isinstance(event, yaml.CollectionStartEvent):
            parents.append(event)
        elif isinstance(event, yaml.CollectionEndEvent):
            parents.pop()
        is_unquoted = isinstance(event, yaml.ScalarEvent) and not event.style
        if is_unquoted and "?" in event.value and parents and parents[-1].flow_style:
            bracket = "]" if isinstance(parents[-1], yaml.SequenceStartEvent) else "}"
            message = f"did not find expected ',' or '{bracket}'"
            start = event.start_mark
            mark = yaml.Mark("", 0, start.line, start.column + event.value.index("?"), None, 0)
            raise ParserError(None, parents[-1].start_mark, message, mark)
        yield event


def _build_syntax_problem(
    document: Document, message: str, mark: Any, code: str = "E001", *, found: str = ""
) -> Problem:
    place = Place(document.file, mark.line + 1, mark.column + 1)
    return document.problem(code, message, place, suggest_syntax_fix(message, found))


def _get_character(text: str, mark: Any) -> str:
    line = "".join(text.split("\n")[mark.line : mark.line + 1])
    return line[mark.column : mark.column + 1]


def _get_reported_line_number(error: Any, client: Client) -> int:
    """Return the line number that Docker reports: 0-based, except for scanner errors."""
    marks = [error.problem_mark, error.context_mark]
    if not client.before_28:
        marks.reverse()
    line = next((mark.line for mark in marks if mark is not None and mark.line), 0)
    return line + 1 if line and isinstance(error, ScannerError) else line


class _YamlNodeTreeBuilder:
    """Builds nodes from the parser's events; libyaml's own composer has no limit on depth."""

    def __init__(self, events: Iterator[Any], document: Document) -> None:
        self._events = events
        self._document = document
        self._anchors: dict[str, Node | None] = {}
        """The nodes by anchor name. The value is None while the node is still being built."""

    def node(self, event: Any, depth: int) -> Node:
        if isinstance(event, yaml.AliasEvent):
            return self._resolve_alias(event)
        start, end = event.start_mark, event.end_mark
        if depth > MAX_DEPTH:
            raise InvalidYaml(
                _build_syntax_problem(self._document, "nested too deeply", start, "E005")
            )
        self._anchors[event.anchor] = None
        node: Node
        if isinstance(event, yaml.ScalarEvent):
            tag = event.tag or UNTAGGED
            tag = tag if tag.startswith(TAG) else f"{TAG}str"
            node = ScalarNode(tag, event.value, start, end, event.style)
        elif isinstance(event, yaml.SequenceStartEvent):
            node = SequenceNode(
                f"{TAG}seq", self._build_child_nodes(depth), start, end, event.flow_style
            )
        else:
            items = self._build_child_nodes(depth)
            pairs = list(zip(items[::2], items[1::2], strict=True))
            node = MappingNode(f"{TAG}map", pairs, start, end, event.flow_style)
        self._anchors[event.anchor] = node
        return node

    def _build_child_nodes(self, depth: int) -> list[Node]:
        items = []
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            items.append(self.node(event, depth + 1))
        return items

    def _resolve_alias(self, event: Any) -> Node:
        node = self._anchors.get(event.anchor)
        if node is not None:
            return node
        message = f"unknown anchor '{event.anchor}' referenced"
        if event.anchor in self._anchors:
            message = f"anchor '{event.anchor}' value contains itself"
        raise InvalidYaml(_build_syntax_problem(self._document, message, event.start_mark))
