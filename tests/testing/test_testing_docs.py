"""Runs each snippet of docs/how-to/testing.md as a test file of its own."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from simswarm.testing import faults

pytest_plugins = ["pytester"]
PAGE = (Path(__file__).resolve().parents[2] / "docs/how-to/testing.md").read_text()
CODE = re.findall(r"^```python (\w+)\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
FILES = re.findall(r"^```yaml\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)


@pytest.mark.slow
def test_every_snippet_of_the_page_does_what_the_page_says(pytester):
    for number, (verdict, code) in enumerate(CODE):
        (pytester.path / f"test_{verdict}_{number}.py").write_text(code)
    for number, text in enumerate(FILES):
        (pytester.path / f"file{number}.swarm.yaml").write_text(text)
    result = pytester.runpytest_subprocess("-rA", "-W", "error", "--strict-markers")
    ended = re.findall(r"^(PASSED|FAILED) (\S+)", result.stdout.str(), re.MULTILINE)
    assert {name.split("::")[0] for _, name in ended} >= {
        *(f"test_{verdict}_{number}.py" for number, (verdict, _) in enumerate(CODE)),
        "file0.swarm.yaml",
    }
    for verdict, name in ended:
        assert (verdict == "FAILED") == name.startswith("test_fails"), name
    result.stdout.fnmatch_lines(
        [
            "falsifying scenario  .simswarm/failures/test_nobody_notices-*.swarm.yaml",
            "again                pytest test_fails_2.py::test_nobody_notices",
            "look                 simswarm replay .simswarm/failures/test_nobody_notices-*.swrun",
            "note                 the replay shows only the run, not the test's failed assertion*",
        ]
    )


def test_the_page_names_every_kind_of_fault():
    names = re.findall(r"^\| `faults\.(\w+)` \|", PAGE, re.MULTILINE)
    assert tuple(getattr(faults, name) for name in names) == faults.all
