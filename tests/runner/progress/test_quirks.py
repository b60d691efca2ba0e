"""The documentation lists every quirk of Docker, and a check or the story refers to each."""

from __future__ import annotations

import re

from simswarm.runner.progress.quirks import Quirk
from tests.paths import ROOT

PAGE = ROOT / "docs" / "explanation" / "surprising-behavior.md"


def test_the_page_has_the_effect_and_the_source_of_every_quirk():
    text = re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", PAGE.read_text()).replace("\n  ", " ")
    items = re.findall(r"^- \*\*(.+?)\*\*: (.+) Source: (.+)\.$", text, re.MULTILINE)
    quirks = {quirk.label: quirk for quirk in Quirk}
    assert sorted(label for label, _, _ in items) == sorted(quirks)
    for label, description, source in items:
        assert description.startswith(quirks[label].effect)
        assert source == quirks[label].source


def test_every_scenario_that_the_page_names_exists():
    links = re.findall(r"\[`([^`]+)`\]\(([^)]+\.yaml)\)", PAGE.read_text())
    assert links
    for name, path in links:
        assert f"name: {name}" in (PAGE.parent / path).read_text().splitlines()


def test_every_quirk_is_exempted_by_a_check_or_named_by_the_story():
    modules = (ROOT / "tests" / "oracles").rglob("*.py")
    used = {name for path in modules for name in re.findall(r"\bQuirk\.(\w+)", path.read_text())}
    story = "".join(path.read_text() for path in (ROOT / "simswarm/report/story").glob("*.py"))
    labels = re.findall(r"known Docker behavior: ([a-z ]+)", story)
    used |= {label.upper().replace(" ", "_") for label in labels}
    assert used == {quirk.name for quirk in Quirk}
