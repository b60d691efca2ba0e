"""The page that compares simswarm with a real swarm."""

from __future__ import annotations

import json
import re

from tools.fidelity import RECORDINGS, ROOT

PAGE = ROOT / "results" / "fidelity.md"


def test_the_page_has_a_row_for_every_recording_and_a_section_for_each_that_differs():
    text = PAGE.read_text()
    names = sorted(path.name.removesuffix(".jsonl.gz") for path in RECORDINGS.iterdir())
    comparisons = json.loads(PAGE.with_suffix(".json").read_text())
    different = [name for name in names if not comparisons[name]["same"]]
    sections = re.findall(r"^## (.+)", text, re.MULTILINE)
    assert sections == [*different, "Short partitions", "Sequences"]
    assert [name for name in names if f"\n| {name} | " not in text] == []


def test_every_difference_has_a_reason():
    assert "not explained yet" not in PAGE.read_text()
