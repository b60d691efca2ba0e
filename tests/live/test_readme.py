"""A live run prints what the README and the guide to live runs quote."""

from __future__ import annotations

import pytest

from tests.console_examples import check_example, check_output, find_examples
from tools.pictures import ROOT, write_examples


@pytest.mark.quotes
@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("machine")
def test_the_live_example_prints_what_the_readme_and_the_guide_quote(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    readme, guide = ROOT / "README.md", ROOT / "docs/how-to/live.md"
    write_examples(guide, tmp_path)
    scenario = (tmp_path / "outage.yaml").read_text()
    assert scenario in readme.read_text()
    (example,) = (example for example in find_examples(readme) if example.needs_docker)
    (guide_example,) = find_examples(guide)
    assert guide_example.command == example.command
    check_output(guide_example, check_example(example))
