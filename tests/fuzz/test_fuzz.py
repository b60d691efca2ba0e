"""Tests of the fuzzing harness: the seed corpus passes, and a planted bug is found."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.fuzz.targets import TARGETS
from tests.paths import ROOT

PLANTED = """
import sys
from pathlib import Path

import atheris

from tests.fuzz import __main__ as fuzzing, targets

parse = targets.parse

@atheris.instrument_func
def planted(line):
    if line.startswith("service create") and not line.isascii():
        raise LookupError("planted")
    return parse(line)

targets.parse = planted
sys.exit(fuzzing.fuzz("docker", 600, Path(sys.argv[1]), at_most=1))
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", ["scenario", "docker"])
def test_the_seed_corpus_causes_no_finding(name):
    target, beginnings = TARGETS[name]
    inputs = list(beginnings())
    assert len(inputs) > 100
    for data in inputs:
        target(data)


def test_a_planted_bug_is_found(tmp_path):
    pytest.importorskip("atheris", reason="needs the extra `fuzz`")
    words = (sys.executable, "-c", PLANTED, str(tmp_path))
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 1, (done.returncode, done.stderr[-2000:])
    assert "LookupError: planted" in done.stderr
    (finding,) = (tmp_path / "docker").glob("finding-*")
    assert not finding.read_bytes().isascii()
    assert all(data.isascii() for data in TARGETS["docker"][1]()), "it had to be made up"
