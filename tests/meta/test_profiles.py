"""Ordinary property tests always draw the same examples, and a soak draws new ones."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.paths import ROOT

pytestmark = pytest.mark.slow

PROBE = """
{imports}
from hypothesis import given, settings, strategies as st

@given(st.integers())
@settings(max_examples=200, database=None)
def test_probe(number):
    print("drawn", number)
"""


def run_probe(directory, source, *options, is_soak=False):
    """Run a test file with the suite's configuration in a new process, and return its output."""
    probe = directory / "test_probe.py"
    probe.write_text(source)
    configuration = ["-c", ROOT / "pyproject.toml", "-p", "tests.conftest"]
    command = [sys.executable, "-m", "pytest", *configuration, "-s", *options, probe]
    environment = os.environ | {"SIMSWARM_LONG": "1" if is_soak else ""}
    done = subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, check=True
    )
    return done.stdout + done.stderr


def draw_examples(directory, imports="", *, is_soak=False):
    output = run_probe(directory, PROBE.format(imports=imports), is_soak=is_soak)
    examples = [line for line in output.splitlines() if line.startswith("drawn")]
    assert len(examples) == 200
    return examples


def test_two_soaks_draw_different_examples(tmp_path):
    assert draw_examples(tmp_path, is_soak=True) != draw_examples(tmp_path, is_soak=True)


def test_the_examples_of_a_test_do_not_depend_on_what_other_tests_import(tmp_path):
    assert draw_examples(tmp_path) == draw_examples(tmp_path, "import simswarm.runner.runner")


def test_a_test_that_hangs_prints_its_stack(tmp_path, pytestconfig):
    assert float(pytestconfig.getini("faulthandler_timeout")) > 0
    source = "import time\n\ndef test_hang():\n    time.sleep(1)\n"
    assert "in test_hang" in run_probe(tmp_path, source, "-o", "faulthandler_timeout=0.2")
