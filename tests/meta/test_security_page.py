"""Every sentence of the security page that names a test names one that exists."""

from __future__ import annotations

import re

from tests.paths import ROOT

PAGE = ROOT / "docs/explanation/security.md"


def test_the_tests_that_back_the_page_exist():
    named = re.findall(r"`(tests/[\w/]+\.py)::(\w+)`", PAGE.read_text())
    assert len(named) >= 15
    missing = [
        f"{file}::{name}" for file, name in named if f"def {name}(" not in (ROOT / file).read_text()
    ]
    assert missing == []
