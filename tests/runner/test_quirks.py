"""The reference lists every quirk of Docker, and some check exempts each of them."""

from __future__ import annotations

import re
from pathlib import Path

from simswarm.runner.state.quirks import Quirk

ROOT = Path(__file__).parents[2]


def test_the_table_equals_the_enum():
    page = (ROOT / "docs" / "explanation" / "surprising-behavior.md").read_text()
    rows = re.findall(r"^\| (.+) \| (.+) \| (.+) \|$", page, re.MULTILINE)[2:]
    assert rows == [(quirk.label, quirk.effect, quirk.source) for quirk in Quirk]


def test_every_quirk_is_used_by_a_check():
    modules = (ROOT / "tests" / "oracles").rglob("*.py")
    used = {name for path in modules for name in re.findall(r"\bQuirk\.(\w+)", path.read_text())}
    assert used == {quirk.name for quirk in Quirk}
