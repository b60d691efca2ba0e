"""Finds the places at which a condition compares a variable with a literal.

    nodes.m1.status == 'ready'             'ready' != nodes[name].status
    nodes.m1.status in ['ready', 'down']   services.web.update_state.startsWith('rollback')

`references.py` uses the result to refuse literals that no value of the variable can match,
and the runner uses it to find the images and secrets that a condition names.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.celcost import Token

_EQUALITY = ("==", "!=")
_METHODS: Mapping[str, Callable[[str, str], bool]] = {
    "startsWith": str.startswith,
    "endsWith": str.endswith,
    "contains": str.__contains__,
}
_BEFORE_OPERAND = ("", "(", "[", ",", "&&", "||", "?", ":")
_AFTER_OPERAND = ("", ")", "]", ",", "&&", "||", "?", ":")
_PLAIN_LITERAL = re.compile(r"""true|false|'[^'\\]*'|"[^"\\]*\"""")
_PADDING = [Token("sign", "", 0)] * 4
"""Empty tokens around a condition, so that looking at a token's neighbours can't fail."""


class Comparison(NamedTuple):
    """A comparison of a variable with a string, number or boolean literal."""

    path: tuple[str, ...]
    """The variable's path. A computed segment, as in `nodes[name]`, is `*`."""
    literal: Token
    method: str | None = None
    """The string method that compares the two, or None for equality."""

    @property
    def text(self) -> str:
        """The literal without its quotes."""
        return self.literal.text[1:-1] if self.literal.kind == "text" else self.literal.text

    def matches(self, value: str) -> bool:
        """Return True if the literal matches this value of the variable."""
        if self.method is None:
            return value == self.text
        return _METHODS[self.method](value, self.text)


def find_comparisons(condition: Condition) -> Iterator[Comparison]:
    """Yield the comparisons whose operands are just a variable and a literal without escapes."""
    tokens = [*_PADDING, *condition.tokens, *_PADDING]
    starts = {path.offsets[0] for path in condition.paths}
    for index, token in enumerate(tokens):
        if token.kind == "name" and token.offset in starts:
            for comparison in _find_comparisons_of_variable(tokens, index):
                literal = comparison.literal
                if literal.kind == "number" or _PLAIN_LITERAL.fullmatch(literal.text):
                    yield comparison


def _find_comparisons_of_variable(tokens: Sequence[Token], start: int) -> Iterator[Comparison]:
    """Yield the comparisons of the variable at `start` with any single token."""
    path, end = _read_path(tokens, start)
    before = [token.text for token in tokens[start - 3 : start]]
    after = [token.text for token in tokens[end:]]
    if after[0] == "." and after[1] in _METHODS and after[4] == ")":
        yield Comparison(path, tokens[end + 3], method=after[1])
    elif before[0] in _BEFORE_OPERAND and before[2] in _EQUALITY and after[0] in _AFTER_OPERAND:
        yield Comparison(path, tokens[start - 2])
    elif before[2] not in _BEFORE_OPERAND:
        return  # The variable is only a part of the operand.
    elif after[0] in _EQUALITY and after[2] in _AFTER_OPERAND:
        yield Comparison(path, tokens[end + 1])
    elif after[:2] == ["in", "["]:
        closing = _find_closing_bracket(tokens, end + 1)
        is_plain_list = all(token.text == "," for token in tokens[end + 3 : closing : 2])
        if is_plain_list and tokens[closing + 1].text in _AFTER_OPERAND:
            yield from (Comparison(path, item) for item in tokens[end + 2 : closing : 2])


def _read_path(tokens: Sequence[Token], start: int) -> tuple[tuple[str, ...], int]:
    """Return the path of the variable at `start`, and the index of the token that follows it."""
    parts = [tokens[start].text]
    index = start + 1
    while True:
        if tokens[index].text == "." and tokens[index + 2].text != "(":
            parts.append(tokens[index + 1].text)
            index += 2
        elif tokens[index].text == "[":
            closing = _find_closing_bracket(tokens, index)
            key = tokens[index + 1]
            parts.append(key.text[1:-1] if key.kind == "text" and closing == index + 2 else "*")
            index = closing + 1
        else:
            return tuple(parts), index


def _find_closing_bracket(tokens: Sequence[Token], opening: int) -> int:
    depth = 0
    for index in range(opening, len(tokens)):
        if tokens[index].text == "[":
            depth += 1
        elif tokens[index].text == "]":
            depth -= 1
            if depth == 0:
                return index
    raise AssertionError("the brackets of a compiled condition must be balanced")
