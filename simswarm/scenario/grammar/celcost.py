"""Estimates the worst-case evaluation cost of a CEL expression from its tokens.

Every expression terminates, but nested macros multiply the cost: five nested `all` over 32 numbers
take 33 million steps, and `map(v, v + v)` doubles a string each time. The CEL engine can't be
interrupted, so expressions that could take too long are refused when the scenario is loaded.

    [1, 2, 3].map(a, names.all(b, a > 0))      3 x (length of `names` x steps of `a > 0`)

Invariant: estimates are never too low; they may be too high.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

MAX_STEPS = 2_000_000
"""The maximum cost of a comparison, which takes about half a second to evaluate."""
MACROS = ("all", "exists", "exists_one", "map", "filter")
_SMALL_RESULTS = ("size", "contains", "startsWith", "endsWith", "matches")
_STRING_LENGTH = 64
"""The assumed length of a string variable, whose value changes during the run."""
_MAX_NUMBER_LENGTH = 310
"""The maximum length of a number that is converted to a string."""
_COPIED_PER_STEP = 16
"""The number of characters that the CEL interpreter copies per evaluation step."""


class Token(NamedTuple):
    """A token of an expression and its offset."""

    kind: str
    text: str
    offset: int


class Cost(NamedTuple):
    """Upper bounds on the size of a CEL value and on the number of steps needed to compute it."""

    size: int = 1
    """The total number of values and characters."""
    length: int = 1
    """The number of elements."""
    item: int = 1
    """Size of the largest element."""
    steps: int = 1


def estimate_evaluation_steps(tokens: Sequence[Token], variables: Mapping[str, Any]) -> int:
    """Return an upper bound on an expression's evaluation steps, given its variables' values."""
    known = {name: _estimate_value_cost(value) for name, value in variables.items()}
    return _sum_costs(_CostEstimator(tokens).estimate_item_costs(known)).steps


def _estimate_value_cost(value: Any) -> Cost:
    if isinstance(value, str):
        return Cost(max(len(value), _STRING_LENGTH))
    if not isinstance(value, Mapping) or not value:
        return Cost()
    sizes = [len(key) + _estimate_value_cost(below).size for key, below in value.items()]
    return Cost(sum(sizes), len(sizes), max(sizes))


def _sum_costs(parts: Sequence[Cost]) -> Cost:
    """Return the combined cost of several operands or list elements."""
    size = sum(part.size for part in parts)
    return Cost(
        size,
        sum(part.length for part in parts),
        max((part.item for part in parts), default=1),
        sum(part.steps for part in parts) + size // _COPIED_PER_STEP,
    )


class _CostEstimator:
    """Reads the tokens of a valid expression and adds up their costs."""

    def __init__(self, tokens: Sequence[Token]) -> None:
        self._tokens = tokens
        self._at = 0

    def _peek_token_text(self, ahead: int = 0) -> str:
        at = self._at + ahead
        return self._tokens[at].text if at < len(self._tokens) else ""

    def estimate_item_costs(self, known: Mapping[str, Cost]) -> list[Cost]:
        """Consume comma-separated expressions up to the closing bracket, and return their costs."""
        costs: list[Cost] = []
        operands: list[Cost] = []
        while self._peek_token_text() not in ("", ")", "]", "}"):
            if self._peek_token_text() == ",":
                costs.append(_sum_costs(operands))
                operands = []
            elif self._tokens[self._at].kind != "sign" or self._peek_token_text() in (
                "(",
                "[",
                "{",
            ):
                operands.append(self._estimate_operand_cost(known))
                continue
            self._at += 1
        self._at += 1
        return [*costs, _sum_costs(operands)] if operands else costs

    def _estimate_operand_cost(self, known: Mapping[str, Cost]) -> Cost:
        token = self._tokens[self._at]
        self._at += 1
        if token.text == "(":
            value = _sum_costs(self.estimate_item_costs(known))
        elif token.text in ("[", "{"):
            elements = self.estimate_item_costs(known)
            total = _sum_costs(elements)
            largest = max((element.size for element in elements), default=1)
            value = Cost(total.size + 1, len(elements), largest, total.steps)
        elif token.kind == "name" and self._peek_token_text() == "(":
            self._at += 1
            value = _estimate_call_cost(_sum_costs(self.estimate_item_costs(known)), token.text)
        elif token.kind == "name":
            value = known.get(token.text, Cost())
        else:
            value = Cost(len(token.text))
        return self._add_postfix_operator_costs(value, known)

    def _add_postfix_operator_costs(self, value: Cost, known: Mapping[str, Cost]) -> Cost:
        """Add the cost of the fields, indexes and calls that follow a value."""
        while self._peek_token_text() in (".", "["):
            if self._peek_token_text() == "[":
                self._at += 1
                value = _estimate_element_cost(
                    value, _sum_costs(self.estimate_item_costs(known)).steps
                )
            elif self._peek_token_text(2) != "(":
                self._at += 2
                value = _estimate_element_cost(value, 0)
            elif (name := self._peek_token_text(1)) in MACROS:
                variable = self._peek_token_text(3)
                self._at += 5
                element = Cost(value.item, value.item, value.item)
                body = _sum_costs(self.estimate_item_costs({**known, variable: element}))
                value = _estimate_macro_cost(value, name, body)
            else:
                self._at += 3
                value = _estimate_call_cost(
                    _sum_costs([value, *self.estimate_item_costs(known)]), name
                )
        return value


def _estimate_element_cost(value: Cost, steps: int) -> Cost:
    return Cost(value.item, value.item, value.item, value.steps + steps + 1)


def _estimate_call_cost(arguments: Cost, name: str) -> Cost:
    """Return the cost of a function's result."""
    if name in _SMALL_RESULTS:
        return Cost(steps=arguments.steps)
    size = arguments.size + _MAX_NUMBER_LENGTH
    return Cost(size, item=size, steps=arguments.steps + size // _COPIED_PER_STEP)


def _estimate_macro_cost(value: Cost, name: str, body: Cost) -> Cost:
    """Estimate the cost of a CEL macro call, such as `map` or `filter`.

    The CEL interpreter copies the result list for every element.
    """
    steps = value.steps + value.length * (body.steps + 1)
    if name == "map":
        size = value.length * body.size
        return Cost(
            size, value.length, body.size, steps + size + value.length**2 // _COPIED_PER_STEP
        )
    if name == "filter":
        return value._replace(steps=steps + value.size + value.length**2 // _COPIED_PER_STEP)
    return Cost(steps=steps)
