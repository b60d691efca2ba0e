"""The table of opposites has a row for every invariant, and names only checks that exist."""

from __future__ import annotations

import re

import simswarm
from tests.oracles.checks import CHECKS
from tests.paths import ROOT

PAGE = ROOT / "tests" / "oracles" / "README.md"
SCENARIO = """\
simswarm: 1
name: listed
until: 1s
cluster: {managers: 1, workers: 0, gossip: on}
"""


def test_every_invariant_has_an_opposite_or_a_reason():
    invariants = [invariant.name for invariant in simswarm.run(SCENARIO).invariants]
    section = PAGE.read_text().partition("\n## Opposites\n")[2].partition("\n## ")[0]
    rows = re.findall(r"^\| (.+?) \| (.+) \|$", section, re.MULTILINE)[2:]
    assert sorted(name for name, _ in rows) == sorted(invariants)
    known = {*invariants, *(check.rule for check in CHECKS)}
    for name, opposite in rows:
        named = set(re.findall(r"\*\*(.+?)\*\*", opposite))
        assert named <= known - {name}, name
        assert named or opposite.startswith("None: "), name
