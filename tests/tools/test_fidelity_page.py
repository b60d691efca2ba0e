"""The page that compares simswarm with a real swarm."""

from __future__ import annotations

import re

from tools.fidelity import RECORDINGS, ROOT

PAGE = ROOT / "results" / "fidelity.md"


def test_the_page_has_a_row_and_a_section_for_every_recording():
    text = PAGE.read_text()
    names = sorted(path.name.removesuffix(".jsonl.gz") for path in RECORDINGS.iterdir())
    assert re.findall(r"^## (.+)", text, re.MULTILINE) == [*names, "Short partitions", "Sequences"]
    assert [name for name in names if f"\n| {name} | " not in text] == []


def test_every_difference_has_a_reason():
    assert "not explained yet" not in PAGE.read_text()
