"""The page that compares simswarm with a real swarm."""

from __future__ import annotations

from types import SimpleNamespace

from simswarm.swarm.base.model_version import MODEL_VERSION
from tools.fidelity import RECORDINGS, ROOT, TABLE, earlier, row


def test_the_page_has_every_recording_with_its_row_and_section():
    parts = earlier(ROOT / "results" / "fidelity.md")
    assert [f"{name}.jsonl.gz" for name in parts] == sorted(
        one.name for one in RECORDINGS.iterdir()
    )
    for name, (line, section) in parts.items():
        assert line.startswith(f"| {name} | ")
        assert section.startswith(f"## {name}\n")
        assert "\n## " not in section


def test_each_row_names_the_engine_that_measured_it():
    page = ROOT / "results" / "fidelity.md"
    assert TABLE.startswith("| recording | model version | seeds |")
    assert TABLE in page.read_text()
    assert row("new", SimpleNamespace(rows=()), 20).startswith(f"| new | {MODEL_VERSION} | 20 |")
    for line, _ in earlier(page).values():
        assert line.count("|") == TABLE.splitlines()[0].count("|")
        assert 1 <= int(line.split(" | ")[1]) <= MODEL_VERSION
