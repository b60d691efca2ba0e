"""Each rule of Swarm names the invariants that check it, or the reason why none does."""

from __future__ import annotations

import re

from simswarm.check.gossip import GossipMonitor
from simswarm.check.monitor import Monitor
from tests.acceptance.table import Area, Row, areas
from tests.acceptance.watched import LIST, invariant_names, watched
from tests.paths import ROOT


def test_every_rule_is_listed_with_invariants_that_exist():
    _, wrong = watched(areas(), LIST.read_text(), invariant_names())
    assert wrong == []


def test_the_page_has_a_row_for_each_invariant_and_marks_those_of_simulations():
    monitor = Monitor(lambda: 0, lambda *_: None)
    monitor.add_invariants(GossipMonitor(lambda: 0, lambda: 0).invariants)
    expected = {
        invariant.name + " *" * (invariant in monitor.simulation_only_invariants)
        for invariant in monitor.invariants
    }
    page = (ROOT / "docs/contributing/invariants.md").read_text()
    assert set(re.findall(r"^\| ([^|]+) \| [A-Z]", page, re.MULTILINE)) == expected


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
