"""Each rule of Swarm names the invariants that check it, or the reason why none does."""

from __future__ import annotations

from tests.acceptance.table import Area, Row, areas
from tests.acceptance.watched import LIST, PAGE, invariant_names, render, watched

WRITE = "write it anew: python -m tests.acceptance.watched"


def test_the_page_of_invariants_is_up_to_date():
    listed = areas()
    said, wrong = watched(listed, LIST.read_text(), invariant_names())
    assert wrong == []
    assert PAGE.read_text() == render(listed, said), WRITE


def test_mistakes_in_the_list_are_named():
    rows = tuple(Row(f"abc0{number}", "It holds.", "TestA", "") for number in (1, 2, 3))
    text = """
    [watched]
    "all is well" = ["abc01"]
    "all was well" = ["abc02"]
    [[unwatched]]
    why = "It is too far away."
    rows = ["abc02", "abc09"]
    """
    _, wrong = watched([Area("A", "a", rows)], text, ["all is well"])
    assert wrong == [
        "all was well: no such invariant",
        "abc02: listed twice",
        "abc03: not listed",
        "abc09: no such row",
    ]
