"""Frames between nodes and requests between containers use the same constants of Linux."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from simswarm.worlds import sim


def test_no_constant_of_the_network_is_defined_twice():
    root = Path(sim.__file__).parent
    text = "".join(
        one.read_text() for name in ("network", "traffic") for one in (root / name).glob("*.py")
    )
    names = Counter(re.findall(r"^([A-Z][A-Z_]+)(?::.*)? = ", text, re.MULTILINE))
    assert "SYN_TIMEOUT" in names
    assert [name for name, count in names.items() if count > 1] == []
