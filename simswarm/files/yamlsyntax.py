"""Parse the syntax of a scenario file: PyYAML's parser, which follows YAML 1.1, adapted to 1.2.

    [a?b, ::1]      in brackets, a plain scalar may contain `?` and start with `:`
    [a,<tab>b]      in brackets, a tab separates like a space
    &web.1          an anchor may have any name, and may be defined again

This is the parser written in Python, never libyaml, so a scenario means the same in every
installation of PyYAML.

Source: YAML 1.2.2 (5.4, 6.9.2, 7.3.3, 7.4.2). Scalars are interpreted in `yamltext.py`. Stack files
are parsed in `docker/compose/syntax.py`.
"""

from __future__ import annotations

import re
from typing import Any

import yaml
from yaml.composer import ComposerError
from yaml.scanner import ScannerError

TAG = "tag:yaml.org,2002:"
"""The prefix of the standard YAML tags."""
UNTAGGED = f"{TAG}plain"
"""The tag of a scalar that was written without one."""
MAX_DEPTH = 60
"""The maximum nesting depth."""

_BLANKS = "\0 \t\r\n\x85\u2028\u2029"
_FLOW_WORD = re.compile(rf".*?(?=[{_BLANKS},\[\]{{}}]|:[{_BLANKS}])")
_ANCHOR_NAME = re.compile(rf"[^{_BLANKS},\[\]{{}}]*")
_KEY_ENDS = (yaml.ScalarToken, yaml.FlowSequenceEndToken, yaml.FlowMappingEndToken)


class NestingTooDeepError(ComposerError):
    """Raised when a document is nested more than `MAX_DEPTH` levels deep."""


def parse_single_document(text: str) -> yaml.Node | None:
    """Parse a single YAML document, and return its root node, or None if the text is empty.

    Raises:
        yaml.MarkedYAMLError: a syntax error, a second document, or `NestingTooDeepError`.
        yaml.reader.ReaderError: a character that YAML doesn't allow.
    """
    loader = _Loader(text)
    try:
        root: yaml.Node | None = loader.get_single_node()
    except (ValueError, OverflowError):  # PyYAML doesn't check the range of "\U99999999"
        raise ScannerError(None, None, "this number is too large", loader.get_mark()) from None
    return root


class _Loader(yaml.BaseLoader):
    """PyYAML's parser with the rules of YAML 1.2."""

    DEFAULT_SCALAR_TAG = UNTAGGED

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._depth = 0

    def compose_node(self, parent: Any, index: Any) -> Any:
        """Compose a YAML node, enforcing the nesting limit and allowing anchors to be redefined."""
        event = self.peek_event()
        if self._depth > MAX_DEPTH:
            raise NestingTooDeepError(None, None, "nested too deeply", event.start_mark)
        if not isinstance(event, yaml.AliasEvent):
            self.anchors.pop(event.anchor, None)
        self._depth += 1
        node = super().compose_node(parent, index)
        self._depth -= 1
        return node

    def parse_block_mapping_key(self) -> Any:
        """Parse a key of a block mapping, allowing an empty key as YAML 1.2 does."""
        if not self.check_token(yaml.ValueToken):
            return super().parse_block_mapping_key()
        self.state = self.parse_block_mapping_value
        return self.process_empty_scalar(self.peek_token().start_mark)

    def parse_flow_mapping_key(self, first: bool = False) -> Any:
        """Parse a key of a flow mapping (`{…}`), allowing an empty key as YAML 1.2 does."""
        if not first and self.check_token(yaml.FlowEntryToken):
            self.get_token()
            first = True
        if not (first and self.check_token(yaml.ValueToken)):
            return super().parse_flow_mapping_key(first)
        self.state = self.parse_flow_mapping_value
        return self.process_empty_scalar(self.peek_token().end_mark)

    def forward(self, length: int = 1) -> None:
        """Advance, and count lines as editors do: U+0085, U+2028 and U+2029 are not line breaks."""
        for char in self.prefix(length):
            self.pointer += 1
            if char == "\n" or (char == "\r" and self.peek() != "\n"):
                self.line = self.line + 1
                self.column = 0
            elif char != "\ufeff":
                self.column += 1
        self.index += length

    def scan_to_next_token(self) -> None:
        """Skip spaces and comments; inside flow collections (`[…]`, `{…}`), skip tabs as well."""
        super().scan_to_next_token()
        while self.flow_level > 0 and self.peek() == "\t":
            self.forward()
            super().scan_to_next_token()

    def check_value(self) -> bool:
        """Return True if this `:` ends a key: before a space, or as in JSON's `{"a":1}`."""
        follows_key = bool(self.tokens) and isinstance(self.tokens[-1], _KEY_ENDS)
        return self.peek(1) in _BLANKS or (self.flow_level > 0 and follows_key)

    def check_plain(self) -> bool:
        """Return True if a plain (unquoted) scalar starts here."""
        return bool(self.peek() == ":" or super().check_plain())

    def scan_plain(self) -> Any:
        """Scan a plain scalar. In flow style, it may contain `?`, and `:` before a non-space."""
        if self.flow_level <= 0:
            return super().scan_plain()
        start = end = self.get_mark()
        parts: list[str] = []
        spaces: list[str] = []
        while self.peek() != "#" and (word := self._consume_match(_FLOW_WORD)):
            parts += [*spaces, word]
            end = self.get_mark()
            spaces = self.scan_plain_spaces(self.indent + 1, start)
            if not spaces:
                break
        return yaml.ScalarToken("".join(parts), True, start, end)

    def scan_anchor(self, token: Any) -> Any:
        """Read `&name` or `*name`; the name ends at a space, a comma or a bracket."""
        start = self.get_mark()
        self.forward()
        if not (name := self._consume_match(_ANCHOR_NAME)):
            problem = f"expected the name of an anchor, but found {self.peek()!r}"
            raise ScannerError(None, None, problem, self.get_mark())
        return token(name, start, self.get_mark())

    def _consume_match(self, pattern: re.Pattern[str]) -> str:
        match = pattern.match(self.buffer, self.pointer)
        text = match[0] if match else ""
        self.forward(len(text))
        return text
