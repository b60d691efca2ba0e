"""Evaluates the `constraints` option of Traefik's provider, which selects services by label.

An expression combines `Label(key, value)` and `LabelRegex(key, pattern)` with `&&`, `||`, `!` and
parentheses.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Mapping

_TOKEN = re.compile(r'`[^`]*`|"(?:[^"\\]|\\.)*"|\w+|&&|\|\||\S')
_MAX_TOKENS = 200
_MAX_REPETITIONS = 3


class _UnsupportedExpression(Exception):
    """Raised for an expression that is malformed, or too expensive to evaluate."""


def matches_constraints(expression: str, labels: Mapping[str, str]) -> bool:
    """Return True if a service's labels satisfy an expression.

    An expression that can't be evaluated, such as one with an unset variable, matches all services.
    """
    tokens = deque(_TOKEN.findall(expression))
    if not tokens or len(tokens) > _MAX_TOKENS:
        return True
    try:
        return _evaluate_or(tokens, labels) or bool(tokens)
    except _UnsupportedExpression:
        return True


def _accept(tokens: deque[str], token: str) -> bool:
    if not tokens or tokens[0] != token:
        return False
    tokens.popleft()
    return True


def _expect(tokens: deque[str], token: str) -> None:
    if not _accept(tokens, token):
        raise _UnsupportedExpression


def _read_string(tokens: deque[str]) -> str:
    if not tokens or len(tokens[0]) < 2 or tokens[0][0] not in '`"':
        raise _UnsupportedExpression
    token = tokens.popleft()
    return token[1:-1] if token[0] == "`" else re.sub(r"\\(.)", r"\1", token[1:-1])


def _evaluate_or(tokens: deque[str], labels: Mapping[str, str]) -> bool:
    results = [_evaluate_and(tokens, labels)]
    while _accept(tokens, "||"):
        results.append(_evaluate_and(tokens, labels))
    return any(results)


def _evaluate_and(tokens: deque[str], labels: Mapping[str, str]) -> bool:
    results = [_evaluate_operand(tokens, labels)]
    while _accept(tokens, "&&"):
        results.append(_evaluate_operand(tokens, labels))
    return all(results)


def _evaluate_operand(tokens: deque[str], labels: Mapping[str, str]) -> bool:
    if _accept(tokens, "!"):
        return not _evaluate_operand(tokens, labels)
    if _accept(tokens, "("):
        result = _evaluate_or(tokens, labels)
        _expect(tokens, ")")
        return result
    is_pattern = _accept(tokens, "LabelRegex")
    if not is_pattern:
        _expect(tokens, "Label")
    _expect(tokens, "(")
    value = labels.get(_read_string(tokens), "")
    _expect(tokens, ",")
    wanted = _read_string(tokens)
    _expect(tokens, ")")
    return _matches_pattern(wanted, value) if is_pattern else value == wanted


def _matches_pattern(pattern: str, value: str) -> bool:
    # Unlike Go's engine, Python's can take exponential time for repeated groups.
    if re.search(r"\)[*+{]", pattern) or len(re.findall(r"[*+?{]", pattern)) > _MAX_REPETITIONS:
        raise _UnsupportedExpression
    try:
        return re.search(pattern, value) is not None
    except re.error:
        raise _UnsupportedExpression from None
