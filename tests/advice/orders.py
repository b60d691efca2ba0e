"""Reads the orders in the hints of a printed report, and checks how they are worded."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import product
from typing import Literal, NamedTuple, TypeAlias

Kind: TypeAlias = Literal["audit", "replicas", "placement", "health", "label", "accept"]

_SETTINGS: dict[Kind, re.Pattern[str]] = {
    "audit": re.compile(r"simswarm audit .*"),
    "replicas": re.compile(r"replicas: \d+"),
    "placement": re.compile(r"max_replicas_per_node: \d+"),
    "health": re.compile(r"healthcheck: \{.*\}"),
    "label": re.compile(r"traefik\.[\w.]+=true"),
    "accept": re.compile(r"unless_down"),
}
_HINT = re.compile(r"^  hint  (.*)", re.MULTILINE)
_SENTENCE_BREAK = re.compile(r"(?<=\.) (?=[A-Za-z'])")
_PLACES = re.compile(r"\.yaml:(\d+(?:(?:, | and )\d+)*)")


class Order(NamedTuple):
    """A sentence of a hint, or one step of it, that asks for a change or a command."""

    sentence: str
    opening: str
    """The text before the first comma of the whole sentence."""
    kind: Kind
    setting: str
    """The setting, the label or the command."""
    services: list[str]
    lines: list[int]
    """The lines of the scenario that the sentence names."""

    @property
    def is_conditional(self) -> bool:
        """True if the order applies only to services of which two tasks can safely run."""
        return "safely" in self.sentence

    @property
    def is_alternative(self) -> bool:
        """True if the order applies only to services that don't meet that condition."""
        return self.kind == "accept" and self.opening.endswith("instead")


def list_printed_hints(report: str) -> list[str]:
    """Return the hints of a report whose lines aren't wrapped."""
    return _HINT.findall(report)


def list_orders(hints: Sequence[str], services: Collection[str]) -> list[Order]:
    """Return the orders in some hints about a stack with the given services."""
    orders = []
    # A hint that ends with a semicolon goes on in the next one.
    hints = "\n".join(hints).replace(";\n", "; ").splitlines()
    for sentence in (sentence for hint in hints for sentence in _SENTENCE_BREAK.split(hint)):
        opening = sentence.partition(",")[0]
        for step, (kind, pattern) in product(sentence.split("; and "), _SETTINGS.items()):
            if setting := pattern.search(step):
                listed = re.search(r"unless_down: \[(.*?)\]", step) if kind == "accept" else None
                names = find_names(listed[1] if listed else step, services)
                orders.append(Order(step, opening, kind, setting[0], names, _find_lines(step)))
    return orders


def find_names(text: str, services: Collection[str]) -> list[str]:
    """Return the services that a text names."""
    return [word for word in dict.fromkeys(re.findall(r"[\w-]+", text)) if word in services]


def _find_lines(text: str) -> list[int]:
    """Return the numbers in each place of a text, such as `scenario.yaml:3, 5 and 8`."""
    return [int(line) for lines in _PLACES.findall(text) for line in re.findall(r"\d+", lines)]


def find_violations(hints: Sequence[str], orders: Sequence[Order]) -> Iterator[str]:
    """Yield each defect of the hints of a failed run."""
    if not hints:
        yield "a failure has no hint"
    for hint in hints:
        if re.search(r"(?i)(raise|relax) the limit", hint):
            yield f"a hint leaves a limit to guess: {hint}"
    for order in orders:
        if re.search(r"\d+ more\b", order.sentence):
            yield f"an order is incomplete: {order.sentence}"
    # One sentence should name all services that need the same change in the same place.
    changes = Counter(
        (order.setting, order.is_conditional, order.is_alternative, *order.lines)
        for order in orders
    )
    yield from (f"an order is repeated: {key[0]}" for key, count in changes.items() if count > 1)
