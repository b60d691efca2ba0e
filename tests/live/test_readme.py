"""The README's example of a live run prints what the README quotes."""

from __future__ import annotations

import pytest

from tests.console_examples import check_example, find_examples
from tools.pictures import ROOT, write_examples


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("machine")
def test_the_live_example_prints_what_the_readme_quotes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    readme = ROOT / "README.md"
    write_examples(readme, tmp_path)
    (example,) = (example for example in find_examples(readme.read_text()) if example.needs_docker)
    check_example(example)
